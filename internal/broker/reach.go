package broker

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/reach"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

var errCutOff = fmt.Errorf("%w: this node cannot reach another node that is serving clients", session.ErrNotReady)

func (b *Broker) configureReach() {
	limit := b.cfg.Duration("netsplit_disconnect_after")
	if limit > 0 { // by then, the leader has declared a member down that is cut off from it too
		limit = max(limit, b.cfg.Duration("netsplit_grace")+time.Second)
	}
	host := reachHost{settings: b.settings, sessions: b.sessions}
	b.reach.Configure(reach.Config{Self: b.id.node, Meta: b.meta, Port: b.port, Host: host, Log: b.log.With("part", "cluster"), Limit: limit})
}

// metadataGate applies the decisions of the reach.Monitor to the metadata.
type metadataGate struct {
	port  *peer.Port
	reach *reach.Monitor
}

func (g metadataGate) isCutOff() bool { return g.reach.Service() != reach.Open }

// dial is meta.Config.Dial. A node that has withdrawn must change nothing, although it could still call the leader.
func (g metadataGate) dial(ctx context.Context, node message.NodeID) (grpc.ClientConnInterface, error) {
	if g.reach.Service() == reach.Withdrawn {
		return nil, errCutOff
	}
	return g.port.Conn(ctx, node)
}

// reachHost implements reach.Host.
type reachHost struct {
	settings *liveSettings
	sessions *session.Manager
}

func (h reachHost) ServesAlone() bool {
	s := h.settings.load()
	return s.AllowRegister || s.AllowPublish || s.AllowSubscribe || s.AllowUnsubscribe
}

func (h reachHost) EvictClients() {
	h.sessions.EvictMovableClients("the node cannot reach other nodes of its cluster")
}

package broker

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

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
	b.reach.Configure(reach.Config{Self: b.id.node, Meta: b.meta, Port: b.port, Host: reachHost{b}, Log: b.log.With("part", "cluster"), Limit: limit})
}

func (b *Broker) isCutOff() bool { return b.reach.Service() != reach.Open }

// dialForMetadata is meta.Config.Dial. A node that has withdrawn must change nothing, although it could still call the leader.
func (b *Broker) dialForMetadata(ctx context.Context, node message.NodeID) (grpc.ClientConnInterface, error) {
	if b.reach.Service() == reach.Withdrawn {
		return nil, errCutOff
	}
	return b.port.Conn(ctx, node)
}

// reachHost implements reach.Host.
type reachHost struct{ b *Broker }

func (h reachHost) ServesAlone() bool {
	s := h.b.settings.load()
	return s.AllowRegister || s.AllowPublish || s.AllowSubscribe || s.AllowUnsubscribe
}

func (h reachHost) EvictClients() {
	h.b.sessions.EvictMovableClients("the node cannot reach other nodes of its cluster")
}

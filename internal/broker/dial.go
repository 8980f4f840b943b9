package broker

import (
	"errors"
	"net"

	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

// localDialer connects the MQTT clients within the process: bridges, built-in workers, mqadmin sub, and the program that embeds the broker.
type localDialer struct {
	cfg      *config.Config
	log      *logging.Logger
	name     string
	meta     *meta.Store
	sessions *session.Manager
	cluster  *cluster.Cluster
	cordon   *cordon
}

// dial opens an MQTT connection within this process, to which no plugin applies. onClosed is called when it has ended.
func (d *localDialer) dial(l *session.Listener, onClosed func()) net.Conn {
	hooks := hook.New(hook.Options{Logger: d.log.With("part", "hook")})
	_ = hooks.Attach(l.Type, hook.Permit{}) // it has hooks, and is the first
	near, far := bridge.Pipe()
	go d.sessions.Serve(far, &session.ListenerInfo{Listener: l, Chain: hooks.Default()}, onClosed) // ends with the connection
	return near
}

// checkReady implements worker.Host.CheckReady. A node that leaves its cluster waits for the end of all connections.
func (d *localDialer) checkReady() error {
	if d.cfg.IsWitness() {
		return newWitnessError(d.name)
	}
	if d.isCatchingUp() {
		return errors.New("the node is catching up with its cluster")
	}
	return d.cordon.checkNotSuspended()
}

// isCatchingUp reports whether the node waits for current metadata. During a netsplit none is on its way, and
// allow_register_during_netsplit decides whether a client runs.
func (d *localDialer) isCatchingUp() bool {
	s := d.meta.Status()
	return s.Provisional && s.NetsplitSince.IsZero() || !d.cluster.Failover.Phase().ServesClients()
}

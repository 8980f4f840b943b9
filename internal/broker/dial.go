package broker

import (
	"errors"
	"net"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

// dialInternal opens an MQTT connection within this process, to which no plugin applies. onClosed is called when it has ended.
func (b *Broker) dialInternal(l *session.Listener, onClosed func()) net.Conn {
	hooks := hook.New(hook.Options{Logger: b.log.With("part", "hook")})
	_ = hooks.Attach(l.Type, hook.Permit{}) // it has hooks, and is the first
	near, far := bridge.Pipe()
	go b.sessions.Serve(far, &session.ListenerInfo{Listener: l, Chain: hooks.Default()}, onClosed) // ends with the connection
	return near
}

// checkReadyForWorkers implements worker.Host.CheckReady. A node that leaves its cluster waits for the end of all connections.
func (b *Broker) checkReadyForWorkers() error {
	if b.cfg.IsWitness() {
		return newWitnessError(b.name)
	}
	if (bridgeHost{b}).IsCatchingUp() {
		return errors.New("the node is catching up with its cluster")
	}
	return b.cordon.checkNotSuspended()
}

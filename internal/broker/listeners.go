package broker

import (
	"errors"
	"net"
	"os"

	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
)

// openHooks creates the registry of plugins.
func (b *Broker) openHooks() {
	b.hooks = hook.New(hook.Options{
		Logger: b.log.With("part", "hook"), Metrics: b.metrics, ClientIDs: &clientIDCheck{b: b},
		OnPanic: func(plugin string, p hook.Point, value any, stack []byte) {
			b.log.Crash("plugin "+plugin+" in "+p.String(), value, stack)
		},
	})
	b.plugins = &pluginHost{cfg: b.cfg, live: b.live, log: b.log, metrics: b.metrics, name: b.name, hooks: b.hooks, files: b.files}
	b.chain = b.hooks.Default()
	b.notifier = hook.NewNotifier(b.chain, b.cfg.Int("max_plugin_events"), b.metrics)
}

// openListeners makes the manager of listeners; ListenerSet.start opens them once
// everything below serves.
func (b *Broker) openListeners() {
	conns := &connServer{log: b.log, sessions: b.sessions, hooks: b.hooks, chain: b.chain}
	b.listeners = listener.New(listener.Options{
		MaxClients: b.limits.clients, MaxRequests: b.limits.requests, MaxRefusals: b.limits.refusals,
		MaxHandshakes: b.cfg.Int("listener.max_tls_handshakes"), HandshakePatience: b.cfg.Duration("listener.max_tls_handshake_wait"),
		Listen: b.sys.Listen, Serve: conns.serveConn, Refuse: conns.refuseConn, Handler: b.newHTTPHandler, ReadFile: os.ReadFile,
		Finish: conns.finishListener,
		OnPanic: func(value any, stack []byte, info *listener.Info) {
			b.log.Crash("connection from "+info.Peer.String(), value, stack)
		},
		Events: b.events, Logger: b.log.With("part", "listener"), Metrics: b.metrics,
	})
	b.cordon = &cordon{cfg: b.cfg, log: b.log, sys: b.sys, name: b.name, meta: b.meta, listeners: b.listeners}
	b.listenerSet = &ListenerSet{cfg: b.cfg, live: b.live, log: b.log, name: b.name, listeners: b.listeners, hooks: b.hooks, cordon: b.cordon}
}

// listen opens a socket for clients. It replaces a unix socket that a killed broker has left, but
// not one that another process serves.
func listen(network, address string) (net.Listener, error) {
	if network == "unix" {
		c, err := net.Dial(network, address)
		if err == nil {
			c.Close() // in use: Listen says so
		} else if errors.Is(err, platform.ErrRefused) {
			os.Remove(address)
		}
	}
	return listenSocket(network, address)
}

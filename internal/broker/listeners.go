package broker

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/neterr"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/session"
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

// openListeners makes the manager of listeners; startListeners opens them once
// everything below serves.
func (b *Broker) openListeners() {
	b.listeners = listener.New(listener.Options{
		MaxClients: b.limits.clients, MaxRequests: b.limits.requests, MaxRefusals: b.limits.refusals,
		MaxHandshakes: b.cfg.Int("listener.max_tls_handshakes"), HandshakePatience: b.cfg.Duration("listener.max_tls_handshake_wait"),
		Listen: b.sys.Listen, Serve: b.serveConn, Refuse: b.refuseConn, Handler: b.newHTTPHandler, ReadFile: os.ReadFile,
		Finish: func(c *listener.Config) { b.sessions.FinishListener(b.sessionListeners.find(c)) },
		OnPanic: func(value any, stack []byte, info *listener.Info) {
			b.log.Crash("connection from "+info.Peer.String(), value, stack)
		},
		Events: b.events, Logger: b.log.With("part", "listener"), Metrics: b.metrics,
	})
}

// listen opens a socket for clients. It replaces a unix socket that a killed broker has left, but
// not one that another process serves.
func listen(network, address string) (net.Listener, error) {
	if network == "unix" {
		c, err := net.Dial(network, address)
		if err == nil {
			c.Close() // in use: Listen says so
		} else if errors.Is(err, neterr.Refused) {
			os.Remove(address)
		}
	}
	return listenSocket(network, address)
}

// startListeners opens the listeners of the settings that take clients, or those for machines.
func (b *Broker) startListeners(mqtt bool) error {
	for _, l := range b.cfg.Listeners() {
		if l.Cluster() || l.MQTT() != mqtt || mqtt && b.cfg.IsWitness() {
			continue
		}
		c := listenerConfig(b.cfg, l)
		if _, err := b.hooks.Chain(c.AuthPlugins, c.AuthzPlugins); err != nil {
			return fmt.Errorf("%s: %w", c.Key, err)
		}
		switch err := b.startListener(c); {
		case err != nil && l.IsOptional: // containers that share the network of their host also share this port
			b.log.Warn("the web console is off, because its port cannot be opened; set container.console_port to a free port, or to 0", "error", err)
		case err != nil:
			return err
		}
	}
	return nil
}

// startListener opens a listener of the settings. On a cordoned node an MQTT listener never opens, not even briefly.
func (b *Broker) startListener(c listener.Config) error {
	if !c.Type.MQTT() {
		return b.listeners.Start(c)
	}
	b.cordonMu.Lock()
	defer b.cordonMu.Unlock()
	if b.isSuspended {
		return b.listeners.AddSuspended(c)
	}
	return b.listeners.Start(c)
}

// serveConn serves one MQTT connection and calls ended when it is closed.
func (b *Broker) serveConn(conn net.Conn, info *listener.Info, ended func()) {
	l := b.describeConn(info)
	if l.Chain.IsIntercepted() {
		l.Transport = newTransport(conn, info)
	}
	b.sessions.Serve(conn, l, ended)
}

func (b *Broker) refuseConn(conn net.Conn, info *listener.Info) bool {
	return b.sessions.RefuseConnect(conn, b.describeConn(info))
}

// describeConn returns the listener and the transport details of a connection.
func (b *Broker) describeConn(info *listener.Info) *session.ListenerInfo {
	chain := b.chain
	if len(info.AuthPlugins)+len(info.AuthzPlugins) > 0 {
		var err error
		if chain, err = b.hooks.Chain(info.AuthPlugins, info.AuthzPlugins); err != nil {
			b.log.Error("a listener refuses all clients, because the plugins that are configured for it cannot be used",
				"listener", info.Key.String(), "error", err)
			chain = nil
		}
	}
	out := &session.ListenerInfo{
		Listener: b.sessionListeners.find(info.Config), Connection: hook.Connection{Peer: info.Peer}, Chain: chain, Identity: info.Identity,
		CheckCertificate: info.CheckCertificate,
	}
	if info.ForwardConnectionOpts {
		out.Endpoint = &hook.Endpoint{ListenerType: string(info.Type), Local: info.Local, Certificate: info.Certificate}
	}
	return out
}

// sessionListeners has the settings of listeners as package session wants them, once for all connections.
type sessionListeners struct {
	mu    sync.Mutex // guards byKey
	byKey map[listener.Key]sessionListener
}

type sessionListener struct {
	*session.Listener
	of *listener.Config // another one since the listener was started again
}

func (s *sessionListeners) find(c *listener.Config) *session.Listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.byKey[c.Key]
	if l.of != c {
		l = sessionListener{&session.Listener{
			Name: c.Name, Type: string(c.Type), Mountpoint: c.Mountpoint, AllowedVersions: c.AllowedProtocols, Anonymous: c.AllowAnonymousOverride,
			MaxConnectionLifetime: c.MaxConnectionLifetime, WebSocket: c.Type == listener.WS || c.Type == listener.WSS,
		}, c}
		if s.byKey == nil {
			s.byKey = map[listener.Key]sessionListener{}
		}
		s.byKey[c.Key] = l
	}
	return l.Listener
}

// FindAddress returns the address that a listener has bound, or "" if there is no such listener. key is that of its setting.
func (b *Broker) FindAddress(key string) string {
	for _, st := range b.listeners.List() {
		if st.Config.Key.String() == key {
			return formatAddress(st)
		}
	}
	return ""
}

func formatAddress(st listener.Status) string {
	if st.Port == 0 {
		return st.Address
	}
	return net.JoinHostPort(st.Address, strconv.Itoa(st.Port))
}

// mqttAddresses lists where clients connect.
func (b *Broker) mqttAddresses() string {
	var out []string
	for _, st := range b.listeners.List() {
		if st.Config.Type.MQTT() {
			out = append(out, formatAddress(st))
		}
	}
	if len(out) == 0 {
		return "no listener"
	}
	return strings.Join(out, ", ")
}

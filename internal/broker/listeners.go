package broker

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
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

// ListenerSet starts the listeners of the settings, of operators, and of the program that embeds the broker.
type ListenerSet struct {
	cfg       *config.Config
	live      *config.Live
	log       *logging.Logger
	name      string
	listeners *listener.Manager
	hooks     *hook.Registry
	cordon    *cordon
}

// Listeners returns the listeners of the node.
func (b *Broker) Listeners() *ListenerSet { return b.listenerSet }

// start opens the listeners of the settings that take clients, or those for machines.
func (s *ListenerSet) start(mqtt bool) error {
	for _, l := range s.cfg.Listeners() {
		if l.Cluster() || l.MQTT() != mqtt || mqtt && s.cfg.IsWitness() {
			continue
		}
		c := listenerConfig(s.cfg, l)
		if _, err := s.hooks.Chain(c.AuthPlugins, c.AuthzPlugins); err != nil {
			return fmt.Errorf("%s: %w", c.Key, err)
		}
		switch err := s.cordon.startListener(c); {
		case err != nil && l.IsOptional: // containers that share the network of their host also share this port
			s.log.Warn("the web console is off, because its port cannot be opened; set container.console_port to a free port, or to 0", "error", err)
		case err != nil:
			return err
		}
	}
	return nil
}

// configure checks a listener of an operator as one of the file.
func (s *ListenerSet) configure(kind, address string, options map[string]string) (listener.Config, error) {
	l, err := s.live.Config().RunListener(kind, address, options)
	if err != nil {
		return listener.Config{}, err
	}
	if l.MQTT() && s.cfg.IsWitness() {
		return listener.Config{}, newWitnessError(s.name)
	}
	c := listenerConfig(s.live.Config(), l)
	_, err = s.hooks.Chain(c.AuthPlugins, c.AuthzPlugins)
	return c, err
}

// FindAddress returns the address that a listener has bound, or "" if there is no such listener. key is that of its setting.
func (s *ListenerSet) FindAddress(key string) string {
	for _, st := range s.listeners.List() {
		if st.Config.Key.String() == key {
			return formatAddress(st)
		}
	}
	return ""
}

// mqttAddresses lists where clients connect.
func (s *ListenerSet) mqttAddresses() string {
	var out []string
	for _, st := range s.listeners.List() {
		if st.Config.Type.MQTT() {
			out = append(out, formatAddress(st))
		}
	}
	if len(out) == 0 {
		return "no listener"
	}
	return strings.Join(out, ", ")
}

// ExternalListener describes a listener whose socket belongs to the program.
type ExternalListener struct {
	listener.Key
	// Network and Address are only shown.
	Network, Address string
}

// AddExternal adds a listener for Adopt. It has the settings that apply to all listeners of its type.
func (s *ListenerSet) AddExternal(l ExternalListener) error {
	kind := listener.TCP
	if l.Type == listener.WS || l.Type == listener.WSS {
		kind = listener.WS // the certificates belong to the program
	}
	c, err := s.configure(string(kind), "127.0.0.1:0", map[string]string{"proxy_protocol": "off"})
	if err != nil {
		return err
	}
	c.Key, c.IsExternal = l.Key, true
	c.Network, c.Address = l.Network, l.Address
	c.Forwarded = nil
	return s.cordon.startListener(c)
}

// DeleteExternal removes a listener of AddExternal, and ends its connections.
func (s *ListenerSet) DeleteExternal(k listener.Key) error { return s.listeners.Delete(k) }

// Adopt is listener.Manager.Adopt.
func (s *ListenerSet) Adopt(k listener.Key, source string, c net.Conn) error {
	return s.listeners.Adopt(k, source, c)
}

func formatAddress(st listener.Status) string {
	if st.Port == 0 {
		return st.Address
	}
	return net.JoinHostPort(st.Address, strconv.Itoa(st.Port))
}

// connServer passes the connections that the listeners accept to the sessions.
type connServer struct {
	log      *logging.Logger
	sessions *session.Manager
	hooks    *hook.Registry
	chain    *hook.Chain
	// sessionListeners are those of MQTT that have had connections.
	sessionListeners sessionListeners
}

// finishListener ends the connections of a listener that was stopped.
func (s *connServer) finishListener(c *listener.Config) {
	s.sessions.FinishListener(s.sessionListeners.find(c))
}

// serveConn serves one MQTT connection and calls ended when it is closed.
func (s *connServer) serveConn(conn net.Conn, info *listener.Info, ended func()) {
	l := s.describeConn(info)
	if l.Chain.IsIntercepted() {
		l.Transport = newTransport(conn, info)
	}
	s.sessions.Serve(conn, l, ended)
}

func (s *connServer) refuseConn(conn net.Conn, info *listener.Info) bool {
	return s.sessions.RefuseConnect(conn, s.describeConn(info))
}

// describeConn returns the listener and the transport details of a connection.
func (s *connServer) describeConn(info *listener.Info) *session.ListenerInfo {
	chain := s.chain
	if len(info.AuthPlugins)+len(info.AuthzPlugins) > 0 {
		var err error
		if chain, err = s.hooks.Chain(info.AuthPlugins, info.AuthzPlugins); err != nil {
			s.log.Error("a listener refuses all clients, because the plugins that are configured for it cannot be used",
				"listener", info.Key.String(), "error", err)
			chain = nil
		}
	}
	out := &session.ListenerInfo{
		Listener: s.sessionListeners.find(info.Config), Connection: hook.Connection{Peer: info.Peer}, Chain: chain, Identity: info.Identity,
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

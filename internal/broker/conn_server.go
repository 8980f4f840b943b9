package broker

import (
	"net"
	"sync"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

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

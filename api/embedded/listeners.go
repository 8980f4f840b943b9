package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/listeners"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
)

// AddListener opens a listener, which accepts clients from Serve on. It has the settings that apply to all listeners of its
// type, such as listener.max_connections, and "mqadmin listener show" lists it.
func (s *Server) AddListener(l listeners.Listener) error {
	if s.node.wanted.Err() != nil {
		return ErrClosed
	}
	if _, exists := s.Listeners.Get(l.ID()); exists {
		return mqtt.ErrListenerIDExists
	}
	if err := l.Init(s.Log.With("listener", l.ID())); err != nil {
		return err
	}
	if err := s.external.add(l); err != nil {
		l.Close(func(string) {})
		return err
	}
	s.Listeners.Add(l)
	return nil
}

// AddListenersFromConfig calls AddListener for each element. It supports the types tcp, ws, unix, healthcheck and sysinfo.
func (s *Server) AddListenersFromConfig(configs []listeners.Config) error {
	for _, c := range configs {
		var l listeners.Listener
		switch strings.ToLower(c.Type) {
		case listeners.TypeTCP:
			l = listeners.NewTCP(c)
		case listeners.TypeWS:
			l = listeners.NewWebsocket(c)
		case listeners.TypeUnix:
			l = listeners.NewUnixSock(c)
		case listeners.TypeHealthCheck:
			l = listeners.NewHTTPHealthCheck(c)
		case listeners.TypeSysInfo:
			l = listeners.NewHTTPStats(c, s.Info)
		default:
			return fmt.Errorf("listener %s has the type %q; use tcp, ws, unix, healthcheck or sysinfo", c.ID, c.Type)
		}
		if err := s.AddListener(l); err != nil {
			return err
		}
	}
	return nil
}

// EstablishConnection serves MQTT on a connection, closes it, and returns at its end. The hooks get listener as the
// Net.Listener of the client. The error is that of OnDisconnect, or the reason for which the node has refused the connection.
func (s *Server) EstablishConnection(listener string, c net.Conn) error {
	s.tasks.running.Add(1)
	defer s.tasks.running.Add(-1)
	defer c.Close()
	if !s.plugin.isOpen.Load() {
		if err := cmp.Or(s.addOptionHooks(), s.hooks.findRefusal()); err != nil {
			return err
		}
	}
	r, err := s.awaitRun(context.Background())
	if err != nil {
		return err
	}
	key, err := s.external.findKey(listener)
	if err != nil {
		return err
	}
	accepted := &acceptedConn{Conn: c}
	if err := r.broker.Listeners().Adopt(key, listener, accepted); err != nil {
		return err
	}
	return accepted.awaitEnd(s.node.alive)
}

// checkPorts tries the addresses of those listeners of mochi that open their sockets only in Serve, which cannot return an error.
func checkPorts(list []listeners.Listener) error {
	var probes []net.Listener
	defer func() {
		for _, probe := range probes {
			probe.Close()
		}
	}()
	for _, l := range list {
		switch l.(type) {
		case *listeners.Websocket, *listeners.HTTPHealthCheck, *listeners.HTTPStats:
			probe, err := new(net.ListenConfig).Listen(context.Background(), "tcp", l.Address())
			if err != nil {
				return fmt.Errorf("listener %s: %w", l.ID(), err)
			}
			probes = append(probes, probe)
		}
	}
	return nil
}

func (s *Server) serveListeners() {
	for _, l := range s.external.list() {
		establish := s.EstablishConnection
		switch l.(type) {
		case *listeners.TCP, *listeners.Websocket, *listeners.UnixSock, *listeners.Net:
			establish = s.establishQuietly
		}
		s.tasks.spawn(func() { l.Serve(establish) })
	}
}

// establishQuietly hides the errors from mochi's listeners, which would only log each of them. The node counts and logs them itself.
func (s *Server) establishQuietly(listener string, c net.Conn) error {
	if err := s.EstablishConnection(listener, c); err != nil {
		s.Log.Debug("a connection was refused or has failed", "listener", listener, "error", err)
	}
	return nil
}

func (s *Server) closeListeners() { s.Listeners.CloseAll(func(string) {}) }

// directListener is the name in "mqadmin listener show" for the connections that belong to no listener of AddListener.
const directListener = "embedded"

// externalListeners keeps the listeners of the program registered with the current Broker.
type externalListeners struct {
	mu     sync.Mutex // guards the fields below
	all    []listeners.Listener
	byID   map[string]broker.ExternalListener // those for MQTT
	direct *broker.ExternalListener           // nil before its first connection
	broker *broker.Broker                     // nil between two runs
}

// describeListener returns false for a listener that does not serve MQTT.
func describeListener(l listeners.Listener) (_ broker.ExternalListener, isMQTT bool) {
	out := broker.ExternalListener{Key: listener.Key{Type: listener.TCP, Name: cmp.Or(l.ID(), "unnamed")}, Network: "tcp", Address: l.Address()}
	switch l.Protocol() {
	case "http", "https":
		return out, false
	case "ws":
		out.Type = listener.WS
	case "wss":
		out.Type = listener.WSS
	case "unix":
		out.Network = "unix"
	}
	return out, true
}

func (e *externalListeners) add(l listeners.Listener) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if described, isMQTT := describeListener(l); isMQTT {
		if _, wasAdded := e.byID[l.ID()]; wasAdded && e.broker != nil { // the program has deleted it from Server.Listeners
			_ = e.broker.Listeners().DeleteExternal(e.byID[l.ID()].Key) // an operator may have done that
		}
		if err := e.register(described); err != nil {
			return err
		}
		if e.byID == nil {
			e.byID = map[string]broker.ExternalListener{}
		}
		e.byID[l.ID()] = described
	}
	e.all = append(slices.DeleteFunc(e.all, func(former listeners.Listener) bool { return former.ID() == l.ID() }), l)
	return nil
}

// register does nothing between two runs. The caller has locked e.mu.
func (e *externalListeners) register(l broker.ExternalListener) error {
	if e.broker == nil {
		return nil
	}
	return e.broker.Listeners().AddExternal(l)
}

func (e *externalListeners) list() []listeners.Listener {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.all)
}

// findKey returns the listener whose limits apply to a connection.
func (e *externalListeners) findKey(id string) (listener.Key, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if l, ok := e.byID[id]; ok {
		return l.Key, nil
	}
	if e.direct == nil {
		l := broker.ExternalListener{Key: listener.Key{Type: listener.TCP, Name: directListener}, Network: "tcp"}
		if err := e.register(l); err != nil && !errors.Is(err, listener.ErrExists) {
			return listener.Key{}, err
		}
		e.direct = &l
	}
	return e.direct.Key, nil
}

// moveTo registers all listeners with a new Broker.
func (e *externalListeners) moveTo(b *broker.Broker) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.broker, e.direct = b, nil
	for _, l := range e.byID {
		if err := e.register(l); err != nil {
			return err
		}
	}
	return nil
}

func (e *externalListeners) leaveBroker() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.broker = nil
}

var errNoConnect = errors.New("the client has sent no acceptable CONNECT")

// acceptedConn connects a call of EstablishConnection with the state of its client. Hooks get the connection inside.
type acceptedConn struct {
	net.Conn
	state     *connection // nil if the node has called no hook
	readError error       // the first one

	mu           sync.Mutex // guards the fields below
	deadlines    int        // the number of calls of SetReadDeadline
	connectTimer *time.Timer
}

// SetReadDeadline sets its first deadline, which is the one for CONNECT, only when that has passed. Until then a shorter one
// of the program's listener applies, as in mochi.
func (c *acceptedConn) SetReadDeadline(at time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadlines++
	if c.connectTimer != nil {
		c.connectTimer.Stop()
		c.connectTimer = nil
	}
	if c.deadlines > 1 {
		return c.Conn.SetReadDeadline(at)
	}
	if !at.IsZero() {
		c.connectTimer = time.AfterFunc(time.Until(at), func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.deadlines == 1 {
				_ = c.Conn.SetReadDeadline(at) // it fails only for a closed connection
			}
		})
	}
	return nil
}

func (c *acceptedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && c.readError == nil {
		c.readError = err
	}
	return n, err
}

// NetConn lets the node find a TLS connection or a socket.
func (c *acceptedConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets the client read the last packets, if the connection supports it.
func (c *acceptedConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return errors.ErrUnsupported
}

// awaitEnd returns after OnDisconnect, which waits for the client's last messages to be stored.
func (c *acceptedConn) awaitEnd(ctx context.Context) error {
	if c.state == nil {
		return cmp.Or(c.readError, errNoConnect)
	}
	select {
	case <-c.state.reported.Done():
	case <-ctx.Done():
	}
	return c.state.endError
}

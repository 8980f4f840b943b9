package listener

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// entry is one listener. Its goroutines are the accept loop, ended by shut, and
// one per connection, ended by Serve; wg has them all.
type entry struct {
	cfg     Config
	o       *Options
	shared  *shared
	log     *slog.Logger
	secrets *secrets // nil without TLS
	wg      sync.WaitGroup
	stops   int // number of running calls of Manager.stop; guarded by Manager.mu

	handler http.Handler  // http and https
	slots   chan struct{} // one for each refusal that is being answered

	active, all, refusedHere, failedHere atomic.Int64
	count                                refusals
	notices                              quota // lines about refusals
	identified                           quota // refused clients whose CONNECT follows a handshake

	mu    sync.Mutex // guards the fields below
	st    State
	bound string // address of the last open
	acc   *acceptor
	web   *http.Server          // ws and wss
	conns map[net.Conn]struct{} // with those that are being refused
}

// tlsError is the gauge of a listener with certificates.
const tlsError = "listener_tls_error"

// label returns the label of the listener's metrics.
func (e *entry) label() metrics.Label {
	return metrics.Label{Name: "listener", Value: string(e.cfg.Type) + "." + e.cfg.Name}
}

// newEntry prepares a listener without opening it.
func newEntry(c Config, o *Options, sh *shared) (*entry, error) {
	if c.HandshakeTimeout == 0 {
		c.HandshakeTimeout = DefaultHandshakeTimeout
	}
	e := &entry{
		cfg: c, o: o, shared: sh, log: o.Logger.With("listener", c.Key.String()), st: Stopped, bound: c.Address,
		conns: map[net.Conn]struct{}{}, slots: make(chan struct{}, c.MaxRefusals),
		notices: quota{most: maxNotices, period: noticePeriod}, identified: quota{most: maxIdentified, period: identifyPeriod},
	}
	e.count = newRefusals(o.Metrics, e.label())
	if c.TLS != nil {
		var err error
		e.secrets, err = newSecrets(c.Key.String(), *c.TLS, o.ReadFile)
		if err != nil {
			return nil, err
		}
		o.Metrics.Gauge(tlsError, "The value is 1 while the certificate files of a listener cannot be loaded, and 0 otherwise.", func() int64 {
			if e.secrets.failed.Load() {
				return 1
			}
			return 0
		}, e.label())
	}
	if !c.Type.MQTT() {
		var err error
		e.handler, err = o.Handler(&e.cfg)
		if err != nil {
			return nil, err
		}
	}
	return e, nil
}

// open binds and serves; it does nothing for a running listener.
func (e *entry) open() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.st == Running {
		return nil
	}
	if e.cfg.IsExternal {
		e.st = Running
		return nil
	}
	ln, err := e.o.Listen(e.cfg.Network, e.cfg.Address)
	if err != nil {
		return &BindError{Key: e.cfg.Key, Network: e.cfg.Network, Address: e.cfg.Address, Err: err}
	}
	if e.isPlain() {
		ln = netio.Unpolled(ln)
	}
	acc := &acceptor{Listener: ln, e: e, done: make(chan struct{}), ended: make(chan struct{})}
	e.acc, e.bound = acc, ln.Addr().String()
	e.st = Running
	e.o.Events.Add(event.Event{Type: event.ListenerStarted, Address: e.bound, Reason: e.cfg.Key.String()})
	if e.cfg.Type.served() {
		srv := e.newServer()
		e.web = srv
		e.wg.Go(func() {
			defer close(acc.ended)
			_ = srv.Serve(e.webListener(acc)) // ends with the acceptor
		})
		return nil
	}
	e.wg.Go(func() {
		defer close(acc.ended)
		e.accept(acc)
	})
	return nil
}

// isPlain reports whether MQTT begins at once on the sockets of the listener.
func (e *entry) isPlain() bool {
	return !e.cfg.Type.served() && !e.cfg.ProxyProtocol && e.secrets == nil
}

// accept is the accept loop of listeners without HTTP. If a connection needs nothing before MQTT,
// the loop starts MQTT itself, as a goroutine with its stack would cost more than that.
func (e *entry) accept(acc *acceptor) {
	for {
		c, err := acc.Accept()
		if err != nil {
			return
		}
		if _, isSocket := c.(syscall.Conn); isSocket && e.isPlain() {
			e.establish(c)
		} else {
			go e.establish(c)
		}
	}
}

// webListener puts PROXY protocol and TLS over an acceptor for net/http, which
// runs both on the connection's goroutine.
func (e *entry) webListener(ln net.Listener) net.Listener {
	if e.cfg.ProxyProtocol {
		ln = &proxyproto.Listener{
			Listener: ln, ReadHeaderTimeout: e.cfg.HandshakeTimeout,
			ConnPolicy: func(proxyproto.ConnPolicyOptions) (proxyproto.Policy, error) {
				return proxyproto.REQUIRE, nil
			},
		}
	}
	if e.secrets != nil {
		ln = secureListener{ln, e}
	}
	return ln
}

// shut closes the listening socket, waits for the accept loop, and enters the state Suspended or Stopped. A stopped listener
// stays stopped. It unlocks the mutex before it waits: the loop may be about to admit a last connection.
func (e *entry) shut(next State) {
	e.mu.Lock()
	acc, web := e.acc, e.web
	e.acc, e.web = nil, nil
	if acc != nil {
		e.o.Events.Add(event.Event{Type: event.ListenerStopped, Address: e.bound, Reason: e.cfg.Key.String()})
	}
	e.mu.Unlock()
	if acc != nil {
		acc.stop()
		if web != nil {
			e.endRequests(web)
		}
		<-acc.ended
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.st != Stopped {
		e.st = next
	}
}

// closeSockets closes the sockets of all connections.
func (e *entry) closeSockets() {
	e.mu.Lock()
	sockets := slices.Collect(maps.Keys(e.conns))
	e.mu.Unlock()
	for _, c := range sockets {
		c.Close()
	}
}

// requestGrace is how long the requests of a stopped HTTP listener may go on.
const requestGrace = time.Second

// endRequests ends the connections of net/http. Upgraded ones belong to the broker.
func (e *entry) endRequests(srv *http.Server) {
	if !e.cfg.Type.MQTT() {
		ctx, cancel := context.WithTimeout(context.Background(), requestGrace)
		defer cancel()
		_ = srv.Shutdown(ctx) // unfinished requests are closed next
	}
	_ = srv.Close()
}

// state returns the current state.
func (e *entry) state() State {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.st
}

// status returns the row of the listener in listener show.
func (e *entry) status() Status {
	e.mu.Lock()
	st, bound := e.st, e.bound
	e.mu.Unlock()
	host, port := hostPort(e.cfg.Network, bound)
	if given, _ := hostPort(e.cfg.Network, e.cfg.Address); given != "" {
		host = given // the system writes 0.0.0.0 as ::
	}
	return Status{
		Config: e.cfg, State: st, Address: host, Port: port,
		Active: e.active.Load(), All: e.all.Load(), Refused: e.refusedHere.Load(), Failed: e.failedHere.Load(),
	}
}

// admit counts a new connection in, unless there are too many.
func (e *entry) admit(c net.Conn) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.admitLocked(c)
}

func (e *entry) admitLocked(c net.Conn) bool {
	isFull := e.cfg.MaxConnections > 0 && e.active.Load() >= int64(e.cfg.MaxConnections)
	if isFull || !e.shared.connections(e.cfg.Type).take() {
		e.count.refused.Inc()
		e.refusedHere.Add(1)
		if !isFull {
			e.count.byProcess.Inc()
		}
		return false
	}
	e.conns[c] = struct{}{}
	e.active.Add(1)
	e.all.Add(1)
	e.wg.Add(1)
	return true
}

// forget counts a connection out, once.
func (e *entry) forget(c net.Conn) {
	e.mu.Lock()
	_, known := e.conns[c]
	delete(e.conns, c)
	e.mu.Unlock()
	if known {
		e.shared.connections(e.cfg.Type).release()
		e.active.Add(-1)
		e.wg.Done()
	}
}

// establish brings a connection to where MQTT begins, and gives it to Serve.
func (e *entry) establish(c net.Conn) {
	ended := func() {
		c.Close()
		e.forget(c)
	}
	conn, info, err := e.prepare(c)
	if err != nil {
		e.reject(conn.RemoteAddr(), err)
		ended()
		return
	}
	e.serve(conn, info, ended)
}

// serve calls Serve and keeps its panic to this connection.
func (e *entry) serve(conn net.Conn, info *Info, ended func()) {
	defer func() {
		if v := recover(); v != nil {
			e.o.OnPanic(v, debug.Stack(), info)
			ended()
		}
	}()
	e.o.Serve(conn, info, ended)
}

package listener

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// acceptor is the listening socket as the accept loops see it: it keeps the
// limit, outlives temporary errors, and ends only when it is stopped.
type acceptor struct {
	net.Listener
	e     *entry
	done  chan struct{} // closed by stop
	ended chan struct{} // closed when the accept loop has returned
	once  sync.Once
	share netio.Share // of the accept loop
}

// Bounds of the pause after a failed accept, such as "too many open files".
const (
	minPause = 5 * time.Millisecond
	maxPause = time.Second
)

// Accept returns the next admitted connection, or net.ErrClosed.
func (a *acceptor) Accept() (net.Conn, error) {
	pause := minPause
	for {
		raw, err := a.Listener.Accept()
		if err == nil {
			if a.e.secrets != nil { // plain connections cost too little to be worth it
				a.share.Use(1)
			}
			a.e.buffers(raw)
			if c := a.counted(raw); a.e.admit(c) {
				return c, nil
			}
			if c := a.e.turnAway(raw); c != nil {
				return c, nil
			}
			pause = minPause
			continue
		}
		if a.stopped() || errors.Is(err, net.ErrClosed) {
			return nil, net.ErrClosed
		}
		a.e.log.Error("accepting a connection failed; trying again", "error", err, "pause", pause)
		select {
		case <-a.done:
			return nil, net.ErrClosed
		case <-time.After(pause):
		}
		pause = backoff.Next(pause, minPause, maxPause)
	}
}

// counted wraps connections that net/http has.
func (a *acceptor) counted(c net.Conn) net.Conn {
	if a.e.cfg.Type.served() {
		return &webConn{Conn: c, e: a.e}
	}
	return c
}

// stopped reports whether stop was called.
func (a *acceptor) stopped() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// stop makes Accept return.
func (a *acceptor) stop() {
	a.once.Do(func() {
		close(a.done)
		a.Listener.Close()
	})
}

// Close implements net.Listener for net/http.
func (a *acceptor) Close() error {
	a.stop()
	return nil
}

// webConn is a connection of net/http, which may close it
// without any handler having run, so the count hangs on Close.
type webConn struct {
	net.Conn
	e    *entry
	once sync.Once
	// refusal is why no WebSocket was made of it. Only the goroutine of net/http
	// that serves the connection uses it.
	refusal error
	spoke   atomic.Bool // the client has sent something
	// end ends a refused connection when the client is known; nil for accepted ones.
	end func()

	// raw is the socket of a WebSocket, or nil. While tries is set, Read does not wait for it.
	raw   syscall.RawConn
	tries bool

	inflow *netio.Inflow                       // nil until MQTT begins
	state  atomic.Pointer[tls.ConnectionState] // of https, from the first request on
}

// Read notes that the client has sent something.
func (c *webConn) Read(b []byte) (n int, err error) {
	if c.tries {
		n, err = netio.TryRead(c.raw, b)
	} else {
		n, err = c.Conn.Read(b)
	}
	c.inflow.Add(n)
	if n > 0 && !c.spoke.Load() {
		c.spoke.Store(true)
		if refusal := c.e.checkFirstByte(b[0]); refusal != nil {
			c.refusal = refusal
			return 0, refusal
		}
	}
	return n, err
}

// NetConn returns the connection below.
func (c *webConn) NetConn() net.Conn { return c.Conn }

// Close closes the connection and counts it out.
func (c *webConn) Close() error {
	c.once.Do(func() {
		if c.end != nil {
			c.end()
			return
		}
		c.Conn.Close()
		c.e.forget(c)
	})
	return nil
}

// shared has the common limits of all listeners of a Manager.
type shared struct {
	// clients, requests and refusals bound the open connections of MQTT
	// clients, those of http and https listeners, and those that are being
	// refused.
	clients, requests, refusals room
	handshakes                  *handshakes
	frameBuffers                sync.Pool // of *frameBuffer
}

func newShared(o *Options) *shared {
	return &shared{
		clients: room{most: int64(o.MaxClients)}, requests: room{most: int64(o.MaxRequests)}, refusals: room{most: int64(o.MaxRefusals)},
		handshakes: newHandshakes(o.MaxHandshakes, o.HandshakePatience, o.Metrics),
	}
}

// connections returns the room for the connections of a type of listener.
func (s *shared) connections(t Type) *room {
	if t.MQTT() {
		return &s.clients
	}
	return &s.requests
}

// room counts connections of several listeners against one limit, 0 for none.
type room struct {
	most int64
	used atomic.Int64
}

// take counts a connection in. It reports false if there are too many.
func (r *room) take() bool {
	if n := r.used.Add(1); r.most > 0 && n > r.most {
		r.used.Add(-1)
		return false
	}
	return true
}

// release counts a connection out.
func (r *room) release() { r.used.Add(-1) }

// refusals are the counters of connections that a listener did not serve.
type refusals struct{ refused, byProcess, unanswered, failed *metrics.Counter }

func newRefusals(r *metrics.Registry, of metrics.Label) refusals {
	return refusals{
		refused: r.Counter("listener_connections_refused", "Connections refused because of max_connections or the limit on open files.", of),
		byProcess: r.Counter("listener_connections_refused_by_file_limit",
			"Connections refused because the process had reached its limit on open files (ulimit -n).", of),
		unanswered: r.Counter("listener_refusals_unanswered", "Connections that the listener closed without a response, because "+
			"it was already busy refusing too many others (max_connection_refusals).", of),
		failed: r.Counter("listener_connections_failed", "Connections that failed before the MQTT handshake, because of an error "+
			"in the PROXY header, the TLS handshake or the WebSocket upgrade.", of),
	}
}

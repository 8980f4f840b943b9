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

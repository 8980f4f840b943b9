package embedded

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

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

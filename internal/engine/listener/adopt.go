package listener

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/netio"
)

// This file serves the connections that a program accepts for the broker that it embeds; see Config.IsExternal.

// ErrNotRunning is returned for a connection of a listener that is suspended or stopped.
var ErrNotRunning = errors.New("the listener accepts no new clients")

// Adopt serves a connection of an external listener with the limits of that listener. It closes the connection, and returns
// at its end. source is the program's own name for the listener.
func (m *Manager) Adopt(k Key, source string, nc net.Conn) error {
	defer nc.Close()
	var e *entry
	if err := m.with(k, "accepting a client of", func(found *entry) error { e = found; return nil }); err != nil {
		return err
	}
	c := &adoptedConn{Conn: nc, source: source, ignoresWriteDeadline: e.cfg.Type.web()}
	defer func() { _ = c.SetWriteDeadline(time.Time{}) }() // stops the timer
	info := &Info{Config: &e.cfg, Peer: addrPort(nc.RemoteAddr()), Local: addrPort(nc.LocalAddr())}
	e.mu.Lock()
	isRunning := e.st == Running
	isAdmitted := isRunning && e.admitLocked(c)
	e.mu.Unlock()
	switch {
	case !isRunning:
		return fmt.Errorf("%s: %w", k, ErrNotRunning)
	case !isAdmitted:
		e.refuseAdopted(c, info)
		return fmt.Errorf("%s: %w", k, errNoRoom)
	}
	ended := make(chan struct{})
	e.serve(c, info, func() {
		c.Close()
		e.forget(c)
		close(ended)
	})
	<-ended
	return nil
}

// refuseAdopted answers the CONNECT of a client for which there is no room.
func (e *entry) refuseAdopted(c net.Conn, info *Info) {
	if e.o.Refuse == nil || !e.takeSlot() {
		e.count.unanswered.Inc()
		return
	}
	defer e.beginRefusal(c)()
	if e.refuseKnown(c, info) {
		netio.Linger(c, maxRefusedRequest)
	}
}

// adoptedConn hides the type of a connection. So a goroutine always reads it, and notices when the program closes it.
type adoptedConn struct {
	net.Conn
	source string
	// ignoresWriteDeadline is set for WebSockets, whose library clears that deadline before each frame.
	ignoresWriteDeadline bool
	writeTimer           atomic.Pointer[time.Timer]
}

// NetConn returns the program's connection.
func (c *adoptedConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets netio.Linger work if the program's connection supports it.
func (c *adoptedConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return errors.ErrUnsupported
}

// SetWriteDeadline implements net.Conn. Without the timer, a client that does not read would keep its connection forever.
func (c *adoptedConn) SetWriteDeadline(at time.Time) error {
	var next *time.Timer
	if c.ignoresWriteDeadline && !at.IsZero() {
		next = time.AfterFunc(time.Until(at), func() { c.Close() })
	}
	if former := c.writeTimer.Swap(next); former != nil {
		former.Stop()
	}
	return c.Conn.SetWriteDeadline(at)
}

// FindAdopted returns the arguments of Adopt for a connection that Options.Serve has received. nc is nil for other connections.
func FindAdopted(c net.Conn) (nc net.Conn, source string) {
	if a, ok := c.(*adoptedConn); ok {
		return a.Conn, a.source
	}
	return nil, ""
}

// Expose returns one of this package's own connections for the code of a program. That is a *tls.Conn for an ssl listener,
// because programs assert that type. Its Close calls onClose, because nothing reads from an idle connection.
func Expose(c net.Conn, onClose func()) net.Conn {
	if secured, ok := c.(interface{ expose(func()) net.Conn }); ok {
		return secured.expose(onClose)
	}
	return exposedConn{c, onClose}
}

func (c *tlsConn) expose(onClose func()) net.Conn {
	c.below.onClose.Store(&onClose)
	return c.Conn
}

type exposedConn struct {
	net.Conn
	onClose func()
}

// Close leaves the socket to the owner of the connection.
func (c exposedConn) Close() error {
	c.onClose()
	return nil
}

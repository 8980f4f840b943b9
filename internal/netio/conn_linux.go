package netio

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
)

// Conn is a TCP connection that is added to Go's poller when a goroutine has to wait in Read or Write. Most MQTT
// connections never need that: their first packet has arrived when they are accepted, they are idle in a Poll, and
// the system accepts their data at once. So each of them saves three system calls and the memory of the poller.
type Conn struct {
	peer   netip.AddrPort
	local  *net.TCPAddr           // nil if the listener accepts connections to any address
	polled atomic.Pointer[polled] // nil until a goroutine waits

	mu sync.Mutex // guards the fields below; locked during system calls while polled is nil
	fd int32      // -1 when closed
	// readUntil and writeUntil are deadlines; 0 is none. polled has them once it is set.
	readUntil, writeUntil monotonic.Instant
}

// polled is a socket in Go's poller.
type polled struct {
	*os.File
	raw syscall.RawConn
}

var (
	_ net.Conn = (*Conn)(nil)
	_ unpolled = (*Conn)(nil)
)

func (*Conn) isUnpolled() {}

// rawConn gives access to the descriptor of a Conn.
type rawConn struct{ *Conn }

// SyscallConn implements syscall.Conn.
func (c *Conn) SyscallConn() (syscall.RawConn, error) { return rawConn{c}, nil }

// Control implements syscall.RawConn.
func (r rawConn) Control(fn func(fd uintptr)) error {
	p, err := r.attempt(nil, func(fd uintptr) bool {
		fn(fd)
		return true
	})
	if p != nil {
		err = r.errorOf(p.raw.Control(fn))
	}
	return err
}

// Read implements syscall.RawConn.
func (r rawConn) Read(fn func(fd uintptr) (done bool)) error {
	p, err := r.attempt(&r.readUntil, fn)
	if p != nil {
		err = r.errorOf(p.raw.Read(fn))
	}
	return err
}

// Write implements syscall.RawConn.
func (r rawConn) Write(fn func(fd uintptr) (done bool)) error {
	p, err := r.attempt(&r.writeUntil, fn)
	if p != nil {
		err = r.errorOf(p.raw.Write(fn))
	}
	return err
}

// attempt calls fn once, unless Go's poller has the socket already. If fn has to be called again, attempt passes
// the socket to the poller. p is nil when nothing is left to do.
func (c *Conn) attempt(until *monotonic.Instant, fn func(fd uintptr) (done bool)) (p *polled, err error) {
	if p, err = c.lockUnpolled(until); p != nil || err != nil {
		return p, err
	}
	defer c.mu.Unlock()
	if fn(uintptr(c.fd)) {
		return nil, nil
	}
	return c.poll()
}

// lockUnpolled locks c.mu for a system call. If Go's poller has the socket, it returns that and locks nothing; nor
// does it after an error.
func (c *Conn) lockUnpolled(until *monotonic.Instant) (p *polled, err error) {
	if p = c.polled.Load(); p != nil {
		return p, nil
	}
	c.mu.Lock()
	switch p = c.polled.Load(); {
	case p != nil:
	case c.fd < 0:
		err = net.ErrClosed
	case until != nil && *until != 0 && monotonic.Now() >= *until:
		err = os.ErrDeadlineExceeded
	default:
		return nil, nil
	}
	c.mu.Unlock()
	return p, err
}

// poll passes the socket to Go's poller. The caller has locked c.mu.
func (c *Conn) poll() (*polled, error) {
	p := &polled{File: os.NewFile(uintptr(c.fd), "tcp")} // has the poller wait, as the socket does not block
	var err error
	if p.raw, err = p.File.SyscallConn(); err != nil {
		return nil, err
	}
	c.polled.Store(p) // Close then closes the file, and with it the socket
	if c.readUntil != 0 {
		err = p.SetReadDeadline(c.readUntil.Time())
	}
	if c.writeUntil != 0 {
		err = errors.Join(err, p.SetWriteDeadline(c.writeUntil.Time()))
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

// errorOf returns the error of a polled socket as package net would.
func (c *Conn) errorOf(err error) error {
	switch {
	case err == nil, err == io.EOF: //nolint:errorlint // os.File returns it bare
		return err
	case errors.Is(err, os.ErrDeadlineExceeded):
		return os.ErrDeadlineExceeded
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fd < 0 {
		return net.ErrClosed
	}
	return err
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (n int, err error) {
	if len(b) == 0 {
		return 0, nil
	}
	p, err := c.lockUnpolled(&c.readUntil)
	if p == nil && err == nil {
		n, e := readFD(uintptr(c.fd), b)
		done, ended := resultOf(n, e)
		if !done {
			p, err = c.poll()
		}
		c.mu.Unlock()
		if done {
			return n, ended
		}
	}
	if err != nil {
		return 0, err
	}
	n, err = p.Read(b)
	return n, c.errorOf(err)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (n int, err error) {
	if len(b) == 0 {
		return 0, nil
	}
	p, err := c.lockUnpolled(&c.writeUntil)
	if p == nil && err == nil {
		var e syscall.Errno
		switch n, e = writeFD(uintptr(c.fd), b); {
		case e != 0 && e != syscall.EAGAIN:
			err = os.NewSyscallError("write", e)
		case n < len(b):
			p, err = c.poll()
		}
		c.mu.Unlock()
	}
	if err != nil || n == len(b) {
		return n, err
	}
	rest, err := p.Write(b[n:])
	return n + rest, c.errorOf(err)
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.mu.Lock()
	fd, p := int(c.fd), c.polled.Load()
	c.fd = -1
	c.mu.Unlock()
	switch {
	case fd < 0:
		return net.ErrClosed
	case p != nil:
		return p.Close()
	}
	return os.NewSyscallError("close", unix.Close(fd))
}

// CloseWrite ends the data for the peer.
func (c *Conn) CloseWrite() error {
	return c.call("shutdown", func(fd int) error { return unix.Shutdown(fd, unix.SHUT_WR) })
}

// SetReadBuffer sets the size of the system's buffer for received data.
func (c *Conn) SetReadBuffer(bytes int) error {
	return c.call("setsockopt", func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, bytes) })
}

// SetWriteBuffer sets the size of the system's buffer for data that the peer has not acknowledged.
func (c *Conn) SetWriteBuffer(bytes int) error {
	return c.call("setsockopt", func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, bytes) })
}

// call makes a system call that does not wait.
func (c *Conn) call(name string, fn func(fd int) error) error {
	var err error
	if failed := (rawConn{c}).Control(func(fd uintptr) { err = fn(int(fd)) }); failed != nil {
		return failed
	}
	return os.NewSyscallError(name, err)
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	return c.setDeadline(t, &c.readUntil, (*os.File).SetReadDeadline)
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	return c.setDeadline(t, &c.writeUntil, (*os.File).SetWriteDeadline)
}

func (c *Conn) setDeadline(t time.Time, until *monotonic.Instant, set func(*os.File, time.Time) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fd < 0 {
		return net.ErrClosed
	}
	if p := c.polled.Load(); p != nil {
		return set(p.File, t)
	}
	*until = monotonic.Of(t)
	return nil
}

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.peer) }

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr {
	if c.local != nil {
		return c.local
	}
	var at netip.AddrPort
	_ = c.call("getsockname", func(fd int) error { // a closed connection has no address
		sa, err := unix.Getsockname(fd)
		at = addrPortOf(sa)
		return err
	})
	return net.TCPAddrFromAddrPort(at)
}

func addrPortOf(sa unix.Sockaddr) netip.AddrPort {
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port))
	case *unix.SockaddrInet6:
		a := netip.AddrFrom16(sa.Addr).Unmap()
		if sa.ZoneId != 0 && a.Is6() {
			if i, err := net.InterfaceByIndex(int(sa.ZoneId)); err == nil {
				a = a.WithZone(i.Name)
			}
		}
		return netip.AddrPortFrom(a, uint16(sa.Port))
	}
	return netip.AddrPort{}
}

package netio

import (
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// tcpListener accepts each connection as a Conn.
type tcpListener struct {
	*polled
	address *net.TCPAddr
}

// Unpolled returns a listener that replaces ln and accepts each TCP connection as a Conn. It returns ln itself if
// that is not a TCP socket, or if raw system calls are switched off.
func Unpolled(ln net.Listener) net.Listener {
	if rawCallsOff.Load() {
		return ln
	}
	tcp, ok := ln.(*net.TCPListener)
	if !ok {
		return ln
	}
	address, ok := tcp.Addr().(*net.TCPAddr)
	file, err := tcp.File() // the same socket; that of a TCPListener can only be accepted from by package net
	if !ok || err != nil {
		return ln
	}
	raw, err := file.SyscallConn()
	if err != nil {
		file.Close()
		return ln
	}
	_ = tcp.Close()
	_ = raw.Control(func(fd uintptr) { setOptions(int(fd)) }) // without them connections still work
	return &tcpListener{&polled{file, raw}, address}
}

// setOptions sets the options that package net sets on each connection. Accepted connections inherit them
// from their listener. Without probes the connection of a client that has no keep-alive would stay for
// ever after the client has lost its network.
func setOptions(fd int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 15)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 15)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 9)
}

// Addr implements net.Listener.
func (l *tcpListener) Addr() net.Addr { return l.address }

// Accept implements net.Listener.
func (l *tcpListener) Accept() (net.Conn, error) {
	c := &Conn{}
	var e syscall.Errno
	closed := l.raw.Read(func(listener uintptr) (done bool) {
		for {
			if c.fd, c.peer, e = acceptFD(listener); e != unix.EINTR && e != unix.ECONNABORTED {
				return e != unix.EAGAIN
			}
		}
	})
	if closed != nil {
		return nil, fmt.Errorf("accepting a connection: %w", net.ErrClosed)
	}
	if e != 0 {
		return nil, os.NewSyscallError("accept", e)
	}
	if !l.address.IP.IsUnspecified() {
		c.local = l.address
	}
	return c, nil
}

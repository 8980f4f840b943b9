package netio

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tcpListener accepts each connection as a Conn.
type tcpListener struct {
	*polled
	address *net.TCPAddr
}

// Unpolled returns a listener in place of ln whose TCP connections are each a Conn. It returns ln itself if that is
// not a TCP socket, and where the system has no Conn.
func Unpolled(ln net.Listener) net.Listener {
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

// acceptFD makes one attempt to accept a connection, as readFD does to read. unix.Accept4 would make a second system
// call, for the protocol of the address.
func acceptFD(listener uintptr) (fd int32, peer netip.AddrPort, e syscall.Errno) {
	var sa unix.RawSockaddrInet6 // has room for an address of IPv4, whose port is at the same place
	size := uint32(unix.SizeofSockaddrInet6)
	r, _, e := syscall.RawSyscall6(unix.SYS_ACCEPT4, listener, uintptr(unsafe.Pointer(&sa)), uintptr(unsafe.Pointer(&size)),
		unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0)
	if e != 0 {
		return -1, peer, e
	}
	port := binary.BigEndian.Uint16((*[2]byte)(unsafe.Pointer(&sa.Port))[:])
	if sa.Family == unix.AF_INET {
		return int32(r), netip.AddrPortFrom(netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(&sa)).Addr), port), 0
	}
	return int32(r), addrPortOf(&unix.SockaddrInet6{Addr: sa.Addr, Port: int(port), ZoneId: sa.Scope_id}), 0
}

package netio

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// PeerClosed reports whether the other side has closed the connection, without reading its data. It
// finds the socket below TLS, and returns false for connections without one.
func PeerClosed(nc net.Conn) bool {
	for below := nc; below != nil; {
		nc = below
		switch outer := nc.(type) {
		case interface{ NetConn() net.Conn }: // TLS, WebSocket
			below = outer.NetConn()
		case interface{ Raw() net.Conn }: // PROXY protocol
			below = outer.Raw()
		default:
			below = nil
		}
	}
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return true // closed here
	}
	gone := false
	err = raw.Control(func(fd uintptr) {
		list := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		n, err := unix.Poll(list, 0)
		gone = err == nil && n > 0
	})
	return gone || err != nil
}

//go:build linux || darwin

package netio

import (
	"net"
	"syscall"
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
	err = raw.Control(func(fd uintptr) { gone = hasHungUp(int(fd)) })
	return gone || err != nil
}

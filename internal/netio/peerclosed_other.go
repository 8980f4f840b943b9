//go:build !linux && !darwin

package netio

import "net"

// PeerClosed reports whether the other side has closed the connection. Only Linux and macOS provide it.
func PeerClosed(net.Conn) bool { return false }

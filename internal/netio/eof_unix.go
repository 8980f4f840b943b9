//go:build unix

package netio

import (
	"net"

	"golang.org/x/sys/unix"
)

// AtEOF reports, without waiting and without reading, whether the other side
// of a plain socket has closed and nothing of it is unread.
func AtEOF(nc net.Conn) bool {
	raw := Raw(nc)
	if raw == nil {
		return false
	}
	ended := false
	err := raw.Control(func(fd uintptr) {
		n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		ended = n == 0 && err == nil || err != nil && err != unix.EAGAIN && err != unix.EINTR //nolint:errorlint // system calls return it bare
	})
	return ended || err != nil
}

package netio

import (
	"errors"

	"golang.org/x/sys/unix"
)

// tcpEstablished is TCPS_ESTABLISHED of netinet/tcp_fsm.h.
const tcpEstablished = 4

// hasHungUp reads the TCP state, because macOS has no POLLRDHUP. On a Unix socket, unread data hides the end.
func hasHungUp(fd int) bool {
	if info, err := unix.GetsockoptTCPConnectionInfo(fd, unix.IPPROTO_TCP, unix.TCP_CONNECTION_INFO); err == nil {
		return info.State != tcpEstablished
	}
	n, _, err := unix.Recvfrom(fd, make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
	return n == 0 && err == nil || errors.Is(err, unix.ECONNRESET)
}

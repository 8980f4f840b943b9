//go:build !linux && !darwin && !windows

package admin

import (
	"errors"
	"net"
	"os"
)

// peerCredentials returns the broker's user, as this system does not provide the caller's: only
// that user can open the socket.
func peerCredentials(c net.Conn) (uid int, gids []int, err error) {
	if _, ok := c.(*net.UnixConn); !ok {
		return 0, nil, errors.New("not a unix socket")
	}
	return os.Getuid(), nil, nil
}

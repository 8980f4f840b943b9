//go:build !unix

package netio

import (
	"net"
	"syscall"
)

// attempts: Raw gives no way to a socket, so that readFD and writeFD are not called.
const attempts = false

func readFD(uintptr, []byte) (int, syscall.Errno) { return 0, syscall.EINVAL }

func writeFD(uintptr, []byte) (int, syscall.Errno) { return 0, syscall.EINVAL }

// AtEOF always returns false, as this system does not provide it.
func AtEOF(net.Conn) bool { return false }

//go:build unix

package netio

import (
	"errors"
	"syscall"
)

// attempts says that this system can read and write a socket without waiting.
const attempts = true

// attempt calls syscall.Read or syscall.Write once on a non-blocking socket.
func attempt(call func(int, []byte) (int, error), fd uintptr, b []byte) (int, syscall.Errno) {
	for {
		n, err := call(int(fd), b)
		e, _ := errors.AsType[syscall.Errno](err)
		switch {
		case err == nil:
			return n, 0
		case e != syscall.EINTR:
			return 0, e
		}
	}
}

//go:build linux && !race

package netio

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const attempts = true

// readFD makes one attempt to read a non-blocking socket; EAGAIN means that there is no data. Unlike
// syscall.Read it does not notify the scheduler. That would double the cost, and at low rates wake
// the runtime's monitor thread for each packet. The calls for sockets bypass the kernel's layer of
// files. b must not be empty.
func readFD(fd uintptr, b []byte) (int, syscall.Errno) {
	for {
		n, _, e := syscall.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), 0, 0, 0)
		switch e {
		case 0:
			return int(n), 0
		case syscall.EINTR:
		default:
			return 0, e
		}
	}
}

// writeFD makes one attempt to write, as readFD does.
func writeFD(fd uintptr, b []byte) (int, syscall.Errno) {
	for {
		n, _, e := syscall.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), unix.MSG_NOSIGNAL, 0, 0)
		switch e {
		case 0:
			return int(n), 0
		case syscall.EINTR:
		default:
			return 0, e
		}
	}
}

//go:build unix && !linux

package netio

import "syscall"

// readFD makes one attempt to read a non-blocking socket. EAGAIN means that there is no data.
func readFD(fd uintptr, b []byte) (int, syscall.Errno) { return attempt(syscall.Read, fd, b) }

// writeFD makes one attempt to write to a non-blocking socket.
func writeFD(fd uintptr, b []byte) (int, syscall.Errno) { return attempt(syscall.Write, fd, b) }

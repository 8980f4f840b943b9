//go:build !windows

package platform

import "syscall"

// The errors of sockets. Package syscall has constants such as ECONNREFUSED on Windows too, but Windows never returns them.
const (
	ErrRefused          = syscall.ECONNREFUSED
	ErrReset            = syscall.ECONNRESET
	ErrAddressInUse     = syscall.EADDRINUSE
	ErrAddressNotOnHost = syscall.EADDRNOTAVAIL
	ErrMessageTooLong   = syscall.EMSGSIZE
)

//go:build !windows

package neterr

import "syscall"

// The errors of this system.
const (
	Refused          = syscall.ECONNREFUSED
	Reset            = syscall.ECONNRESET
	AddressInUse     = syscall.EADDRINUSE
	AddressNotOnHost = syscall.EADDRNOTAVAIL
	MessageTooLong   = syscall.EMSGSIZE
)

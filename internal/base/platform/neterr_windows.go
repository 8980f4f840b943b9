package platform

import "golang.org/x/sys/windows"

// The errors of sockets. Package syscall has constants such as ECONNREFUSED on Windows too, but Windows never returns them.
const (
	ErrRefused          = windows.WSAECONNREFUSED
	ErrReset            = windows.WSAECONNRESET
	ErrAddressInUse     = windows.WSAEADDRINUSE
	ErrAddressNotOnHost = windows.WSAEADDRNOTAVAIL
	ErrMessageTooLong   = windows.WSAEMSGSIZE
)

package neterr

import "golang.org/x/sys/windows"

// The errors of this system.
const (
	Refused          = windows.WSAECONNREFUSED
	Reset            = windows.WSAECONNRESET
	AddressInUse     = windows.WSAEADDRINUSE
	AddressNotOnHost = windows.WSAEADDRNOTAVAIL
	MessageTooLong   = windows.WSAEMSGSIZE
)

package transport

import "golang.org/x/sys/windows"

// These are the errors of sockets, for errors.Is. Winsock has its own numbers for them.
const (
	ErrRefused            = windows.WSAECONNREFUSED
	ErrReset              = windows.WSAECONNRESET
	ErrBrokenPipe         = windows.WSAECONNABORTED
	ErrAddressInUse       = windows.WSAEADDRINUSE
	ErrNoLocalAddress     = windows.WSAEADDRNOTAVAIL
	ErrHostUnreachable    = windows.WSAEHOSTUNREACH
	ErrNetworkUnreachable = windows.WSAENETUNREACH
)

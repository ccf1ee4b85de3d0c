//go:build !windows

package transport

import "syscall"

// These are the errors of sockets, for errors.Is. The constants of package syscall never match on Windows.
const (
	ErrRefused            = syscall.ECONNREFUSED
	ErrReset              = syscall.ECONNRESET
	ErrBrokenPipe         = syscall.EPIPE
	ErrAddressInUse       = syscall.EADDRINUSE
	ErrNoLocalAddress     = syscall.EADDRNOTAVAIL
	ErrHostUnreachable    = syscall.EHOSTUNREACH
	ErrNetworkUnreachable = syscall.ENETUNREACH
)

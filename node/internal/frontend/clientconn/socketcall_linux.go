//go:build !race

package clientconn

import (
	"syscall"
	"unsafe"
)

// callSocket makes a non-blocking read or write system call without notifying the Go scheduler.
// That saves a tenth of the CPU time of a small request.
func callSocket(number, fd uintptr, p []byte) (int, error) {
	for {
		n, _, err := syscall.RawSyscall(number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
		switch err {
		case 0:
			return int(n), nil
		case syscall.EINTR:
			continue
		}
		return 0, err
	}
}

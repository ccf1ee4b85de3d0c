//go:build race

package clientconn

import "syscall"

// callSocket reads or writes through the wrappers in package syscall. They inform the race detector
// that a write happens before the read that receives its data.
func callSocket(number, fd uintptr, p []byte) (int, error) {
	if number == syscall.SYS_READ {
		return syscall.Read(int(fd), p)
	}
	return syscall.Write(int(fd), p)
}

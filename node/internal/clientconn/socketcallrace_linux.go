//go:build race

package clientconn

import "syscall"

// callSocket reads or writes by functions that tell the race detector: what a program does before it
// sends happens before what another one does that has received it.
func callSocket(number, fd uintptr, p []byte) (int, error) {
	if number == syscall.SYS_READ {
		return syscall.Read(int(fd), p)
	}
	return syscall.Write(int(fd), p)
}

//go:build unix

package clientconn

import "syscall"

// openFiles returns the process's file descriptor limit. The Go runtime raises the soft limit to
// the hard limit at startup.
func openFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 1024 // the lowest common default
	}
	return int(min(uint64(limit.Cur), 1<<30))
}

//go:build unix

package clientconn

import "syscall"

// openFiles returns how many files and connections this process may open. The Go runtime has raised
// the soft limit to the hard one at the start.
func openFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 1024 // every system grants that
	}
	return int(min(uint64(limit.Cur), 1<<30))
}

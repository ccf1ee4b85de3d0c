//go:build unix && !linux

package tuning

import "syscall"

// disableCoreDumps disables core dumps of this process.
func disableCoreDumps() {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_CORE, &limit) == nil {
		limit.Cur = 0
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &limit) // a process may always lower its own limit
	}
}

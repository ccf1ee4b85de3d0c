//go:build unix

package cluster

import (
	"syscall"
	"time"
)

// Throttle lets a process run only for the given time in every 100 ms, until stop is called. That resembles the CPU
// limit of a container, but needs no control group.
func Throttle(pid int, runs time.Duration) (stop func()) {
	return Repeat(runs, func() {
		// The signals fail only if the process has exited.
		_ = syscall.Kill(pid, syscall.SIGSTOP)
		time.Sleep(100*time.Millisecond - runs)
		_ = syscall.Kill(pid, syscall.SIGCONT)
	})
}

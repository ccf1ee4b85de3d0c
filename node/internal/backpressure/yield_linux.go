package backpressure

import "syscall"

// yieldThread lets the other threads that wait for this core run.
func yieldThread() {
	_, _, _ = syscall.RawSyscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) // it always succeeds
}

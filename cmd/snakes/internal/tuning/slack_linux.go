package tuning

import (
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TimerSlack is how long the kernel may delay a node's timers.
const TimerSlack = time.Millisecond

// RaiseTimerSlack re-executes the program with the timer slack set to TimerSlack. If that fails, it
// returns and the process continues unchanged.
//
// The Go runtime's monitor thread (sysmon in runtime/proc.go) polls for slow system calls every 20
// µs. With the default slack of 50 µs, it wakes thousands of times a second and uses a fifth of a
// busy node's CPU time. A thread inherits its slack from its creator, and sysmon starts before
// main. The slack does survive execve(2), however; see prctl(2).
//
// With a single CPU, RaiseTimerSlack does nothing. There, sysmon must not be late, because it lets
// other goroutines run while one waits for the disk.
//
// It must be called first in main, because signals that were already received would be lost.
func RaiseTimerSlack() {
	if runtime.GOMAXPROCS(0) == 1 {
		return
	}
	runtime.LockOSThread() // the slack belongs to the thread
	defer runtime.UnlockOSThread()
	if !setTimerSlack() {
		return
	}
	var files syscall.Rlimit
	path, err := findExecutable()
	if err == nil {
		err = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files)
	}
	if err == nil {
		// Exec returns only if it fails, and has then reset the file limit that Go raised.
		_ = syscall.Exec(path, os.Args, os.Environ())
		_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files)
	}
}

// setTimerSlack raises the slack of this thread to TimerSlack, and reports whether it did. It
// returns false if the slack is already that high: then this is the second execution.
func setTimerSlack() bool {
	before, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || before == 0 || time.Duration(before) >= TimerSlack { // real-time threads have 0
		return false
	}
	// The following call checks the result.
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(TimerSlack), 0, 0, 0)
	now, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	// If the slack had not changed, the program would re-execute itself forever.
	return err == nil && time.Duration(now) == TimerSlack
}

// findExecutable returns the path of this program. If the program was started through a link, it
// returns that of the link, because the kernel names the process after the last part of the path.
func findExecutable() (string, error) {
	started, _ := exec.LookPath(os.Args[0]) // the caller may have set any name
	startedInfo, err := os.Stat(started)
	if err == nil {
		if info, err := os.Stat("/proc/self/exe"); err == nil && os.SameFile(info, startedInfo) {
			return started, nil
		}
	}
	return os.Executable()
}

package main

import (
	"os"
	"os/exec"
	"syscall"
)

// configureChild prepares cmd before it is started, and returns a function that sends it signals.
//
// The kernel kills cmd if this process dies, because nothing would renew its lock; see
// PR_SET_PDEATHSIG in prctl(2). The descendants of cmd keep running. With ownGroup, send also
// signals the descendants, but cmd cannot read from a terminal.
func configureChild(cmd *exec.Cmd, ownGroup bool) (send func(os.Signal)) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: ownGroup}
	return func(s os.Signal) {
		pid := cmd.Process.Pid
		if ownGroup {
			pid = -pid
		}
		_ = syscall.Kill(pid, s.(syscall.Signal)) // fails if cmd has exited
	}
}

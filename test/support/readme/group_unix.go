//go:build unix

package readme

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// ownGroup puts the process and its children into a new process group.
func ownGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
}

// killGroup kills the process group. It succeeds if the group has already exited.
func killGroup(p *os.Process) error {
	if err := syscall.Kill(-p.Pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

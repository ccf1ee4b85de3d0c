package cluster

import (
	"os/exec"
	"syscall"
)

// Spawn starts cmd on the node's machine, whether or not the node runs. Cancelling the context of
// cmd, which must have one, kills the process and its children. The caller must call cmd.Wait.
// Spawn is safe for concurrent use.
func (n *Node) Spawn(cmd *exec.Cmd) error {
	killWithTest(cmd)
	cmd.SysProcAttr.Setpgid = true
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return runOnStarter(func() error { return n.namespace.do(cmd.Start) })
}

package job

import (
	"errors"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// direct is a runner that signals only the commands themselves.
type direct struct {
	hasTerminal bool
	commands    sync.Map // its keys are the *os.Process of the running commands
}

func (d *direct) start(cmd *exec.Cmd) (wait func() error, err error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	d.commands.Store(cmd.Process, nil)
	return func() error {
		defer d.commands.Delete(cmd.Process)
		err := cmd.Wait()
		if e, ok := errors.AsType[*exec.ExitError](err); ok {
			return resultOf(e.Sys().(syscall.WaitStatus))
		}
		return err
	}, nil
}

// forward kills the commands on systems without signals.
func (d *direct) forward(s os.Signal) {
	if isKeyboardSignal(s) && d.hasTerminal {
		return
	}
	for key := range d.commands.Range {
		if p := key.(*os.Process); p.Signal(s) != nil {
			_ = p.Kill() // fails if the command has exited
		}
	}
}

func (d *direct) kill() { d.forward(os.Kill) }

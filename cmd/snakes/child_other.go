//go:build !linux

package main

import (
	"os"
	"os/exec"
)

// configureChild returns a function that sends signals to cmd once it is started. On systems
// without signals it kills cmd.
func configureChild(cmd *exec.Cmd, _ bool) (send func(os.Signal)) {
	return func(s os.Signal) {
		if cmd.Process.Signal(s) != nil {
			_ = cmd.Process.Kill() // fails if cmd has exited
		}
	}
}

//go:build !linux

package cluster

import (
	"os"
	"os/exec"
)

// killWithTest does nothing on this system, where only the test's cleanup kills processes.
func killWithTest(*exec.Cmd) {}

// awaitFrozen does not wait on this system, so the process may keep running for a moment.
func awaitFrozen(*os.Process) error { return nil }

//go:build !unix

package readme

import (
	"os"
	"os/exec"
)

// ownGroup does nothing on systems without process groups.
func ownGroup(*exec.Cmd) {}

// killGroup kills only the process.
func killGroup(p *os.Process) error { return p.Kill() }

//go:build e2e

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/internal/tuning"
	"github.com/protocol7/snakes/test/support/cluster"
)

// A node re-executes itself to set its timer slack. Tools such as pgrep must still find the process
// under its original name, which here is that of a symbolic link.
func TestANodeHasTimerSlackAndKeepsItsName(t *testing.T) {
	self, err := os.Executable()
	cluster.Must(t, err)
	link := filepath.Join(t.TempDir(), "snakes")
	cluster.Must(t, os.Symlink(self, link))
	cmd := exec.Command(link, "-p", "0", "-d", t.TempDir())
	cmd.Env = append(os.Environ(), "GOMAXPROCS=2") // even on a machine with one CPU
	// testscript reduces os.Args[0] to its base name, and may have put a copy of this program in PATH.
	cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(link))
	log, err := cmd.StderrPipe()
	cluster.Must(t, err)
	cluster.Must(t, cmd.Start())
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // the signal stops it
	}()
	_, err = log.Read(make([]byte, 1)) // the first line comes after the second start
	cluster.Must(t, err)
	dir := fmt.Sprintf("/proc/%d/", cmd.Process.Pid)
	if name, err := os.ReadFile(dir + "comm"); err != nil || string(name) != "snakes\n" {
		t.Errorf("the process is called %q, %v, want snakes", name, err)
	}
	want := fmt.Sprint(tuning.TimerSlack.Nanoseconds())
	slack, err := os.ReadFile(dir + "timerslack_ns")
	if errors.Is(err, syscall.EPERM) {
		cluster.SkipMissing(t, "only processes with CAP_SYS_NICE can read the slack of others")
	}
	if got := strings.TrimSpace(string(slack)); err != nil || got != want {
		t.Errorf("got a slack of %q ns, %v, want %s", got, err, want)
	}
}

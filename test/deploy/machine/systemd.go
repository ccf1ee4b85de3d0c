package machine

import (
	"bytes"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

//go:embed boot.sh
var bootScript string

//go:embed init.sh
var initScript string

// bootTime is how long a machine may take to boot. It takes a second.
const bootTime = time.Minute

// Machine is a copy of this machine on which systemd runs, without any service but the journal and
// D-Bus.
type Machine struct {
	t    testing.TB
	init int // process id of systemd, as this machine sees it
}

// Boot returns a copy of this machine on which systemd has started. The copy, its processes and its
// control groups are removed after the test. mounts maps paths on the copy to files and directories
// of the host.
func Boot(t testing.TB, mounts map[string]string) *Machine {
	t.Helper()
	needCopies(t, "systemctl", "dbus-daemon", "nsenter")
	dir := newCopyDir(t)
	cmd := exec.Command("unshare", "--mount", "--", "bash", "-c", bootScript, "bash", dir)
	cmd.Env = append(os.Environ(), "COPY="+copyScript, "INIT="+initScript, "MOUNTS="+mountLines(mounts), "PATH="+path)
	var problems bytes.Buffer
	cmd.Stderr = &problems
	input, err := cmd.StdinPipe()
	cluster.Must(t, err)
	output, err := cmd.StdoutPipe()
	cluster.Must(t, err)
	cluster.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = input.Close() // this stops the machine, and fails if it has already stopped
		if err := cmd.Wait(); err != nil {
			t.Errorf("stop a machine: %v\n%s", err, problems.String())
		}
	})
	m := &Machine{t: t}
	if _, err := fmt.Fscanln(output, &m.init); err != nil {
		t.Fatalf("boot a machine: %v", err)
	}
	cluster.Await(t, bootTime, "systemd", func() error {
		state, err := m.Try("systemctl is-system-running --wait")
		if state == "running" {
			return nil
		}
		return fmt.Errorf("it is %q: %w", state, err)
	})
	return m
}

// Enter returns a command line that runs its further arguments on m, as root.
func (m *Machine) Enter() []string {
	return []string{"nsenter", "-t", strconv.Itoa(m.init), "-m", "-p", "-n", "-u", "-i", "-C", "-r", "-w", "--"}
}

// Try runs a line of bash on m and returns its output without surrounding whitespace.
func (m *Machine) Try(line string) (string, error) {
	args := append(m.Enter(), "bash", "-c", line)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = []string{
		"PATH=" + path,
		"HOME=/root",
		"LC_ALL=C",
		"DEBIAN_FRONTEND=noninteractive",
		"SYSTEMD_COLORS=0",
		"SYSTEMD_PAGER=",
	}
	output, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

// Run is Try for a line that must succeed: it fails the test otherwise.
func (m *Machine) Run(line string) string {
	m.t.Helper()
	output, err := m.Try(line)
	if err != nil {
		m.t.Fatalf("$ %s\n%v\n%s", line, err, output)
	}
	return output
}

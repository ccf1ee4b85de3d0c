//go:build system

package machine

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// Commands on a simulated machine must not affect the host, where other tests are running.
func TestAMachineLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	var m *Machine
	var group string
	t.Run("boots", func(t *testing.T) {
		m = Boot(t, map[string]string{"/srv/here": t.TempDir()})
		group = findGroup(t, m)
		m.Run("systemd-run --wait true && journalctl --no-pager | grep -q systemd")
		if _, err := m.Try("echo 1 > /proc/sys/vm/panic_on_oom"); err == nil {
			t.Error("a setting of the kernel can be changed")
		}
		const ttl = "/proc/sys/net/ipv4/ip_default_ttl"
		m.Run("echo 77 > " + ttl)
		if got, err := os.ReadFile(ttl); err != nil || string(got) == "77\n" {
			t.Errorf("a network setting of the copy has reached this machine: %q, %v", got, err)
		}
		m.Run("touch /srv/here/shared /etc/own; rm -r /srv/here/shared")
	})
	if m == nil {
		t.Skip("there is no machine, as the log of the part says")
	}
	if _, err := os.Stat("/etc/own"); err == nil {
		t.Error("a file of the copy is on this machine")
	}
	if _, err := os.Stat(filepath.Join("/proc", strconv.Itoa(m.init))); err == nil {
		t.Error("its systemd still runs")
	}
	if _, err := os.Stat(group); err == nil {
		t.Errorf("its control group is left: %s", group)
	}
}

// findGroup returns the directory of the control group of m. The groups of other tests' machines
// are its siblings, and are empty while those machines boot or shut down.
func findGroup(t *testing.T, m *Machine) string {
	t.Helper()
	groups, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(m.init), "cgroup"))
	cluster.Must(t, err)
	if name := regexp.MustCompile(`snakes-test-\d+`).Find(groups); name != nil {
		for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
			dir := filepath.Join(root, string(name))
			if _, err := os.Stat(dir); err == nil {
				return dir
			}
		}
	}
	t.Fatalf("the machine has no control group of its own:\n%s", groups)
	return ""
}

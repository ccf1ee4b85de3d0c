//go:build system

package systemd

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// mostExposed is the highest acceptable exposure score of the unit, on systemd's scale of 0 to 10.
const mostExposed = 2.0

// unit writes the unit for operators into a directory, with the path of the program on this
// machine, and returns its path.
func unit(t *testing.T, without ...string) string {
	t.Helper()
	text, err := os.ReadFile("../../../deploy/systemd/snakes.service")
	must(t, err)
	const program = "ExecStart=/usr/bin/snakes\n"
	if strings.Count(string(text), program) != 1 {
		t.Fatalf("want %q once", program)
	}
	changed := strings.Replace(string(text), program, "ExecStart="+cluster.Binary(t)+"\n", 1)
	for _, name := range without {
		line := regexp.MustCompile(`(?m)^` + name + `=.*\n`)
		if !line.MatchString(changed) {
			t.Fatalf("the unit has no %s", name)
		}
		changed = line.ReplaceAllString(changed, "")
	}
	path := filepath.Join(t.TempDir(), "snakes.service")
	must(t, os.WriteFile(path, []byte(changed), 0o644))
	return path
}

// analyze runs systemd-analyze and returns its output.
func analyze(t *testing.T, args ...string) (string, error) {
	t.Helper()
	cluster.NeedPrograms(t, "systemd-analyze")
	cmd := exec.Command("systemd-analyze", args...)
	cmd.Env = append(os.Environ(), "SYSTEMD_COLORS=0", "SYSTEMD_PAGER=", "LC_ALL=C.UTF-8")
	output, err := cmd.CombinedOutput()
	return string(output), err
}

func exposure(t *testing.T, path string) float64 {
	t.Helper()
	output, err := analyze(t, "security", "--offline=true", "--threshold=100", "--no-pager", path)
	if err != nil {
		t.Fatalf("systemd-analyze security: %v\n%s", err, output)
	}
	found := regexp.MustCompile(`Overall exposure level for \S+: ([0-9.]+) `).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("systemd-analyze security told no level:\n%s", output)
	}
	level, err := strconv.ParseFloat(found[1], 64)
	must(t, err)
	return level
}

func TestUnitExposesLittle(t *testing.T) {
	if got := exposure(t, unit(t)); got > mostExposed {
		t.Errorf("got an exposure of %v, want %v at most; systemd-analyze security --offline=true deploy/systemd/snakes.service tells why", got, mostExposed)
	}
	if got := exposure(t, unit(t, "CapabilityBoundingSet", "SystemCallFilter", "User")); got <= mostExposed {
		t.Errorf("got an exposure of %v for a unit that may do anything: this test sees nothing", got)
	}
}

func TestUnitHasNoMistakes(t *testing.T) {
	if output, err := analyze(t, "verify", "--man=no", unit(t)); err != nil || strings.TrimSpace(output) != "" {
		t.Errorf("systemd-analyze verify: %v\n%s", err, output)
	}
	wrong := unit(t)
	text, err := os.ReadFile(wrong)
	must(t, err)
	must(t, os.WriteFile(wrong, []byte(strings.Replace(string(text), "WatchdogSec=", "WatchDogSec=", 1)), 0o644))
	if output, _ := analyze(t, "verify", "--man=no", wrong); !strings.Contains(output, "WatchDogSec") {
		t.Errorf("got %q for a directive that does not exist: this test sees nothing", output)
	}
}

// A DNS server that starts after this machine must not exhaust the unit's start limit. In
// systemd.unit(5), 0 means no limit.
func TestUnitIsStartedHoweverOftenItEnded(t *testing.T) {
	text, err := os.ReadFile(unit(t))
	must(t, err)
	if got := regexp.MustCompile(`(?m)^StartLimit.*$`).FindAllString(string(text), -1); !slices.Equal(got, []string{"StartLimitIntervalSec=0"}) {
		t.Errorf("got %q, want no limit", got)
	}
}

// The unit's timeouts must match those of the node.
func TestUnitWaitsLongerThanTheNodeTakes(t *testing.T) {
	text, err := os.ReadFile(unit(t))
	must(t, err)
	for _, line := range []string{"Type=notify", "Restart=on-failure", "RestartPreventExitStatus=2", "Environment=SNAKES_NO_REJOIN=true", "ExecReload=/bin/kill -HUP $MAINPID"} {
		if !strings.Contains(string(text), "\n"+line+"\n") {
			t.Errorf("the unit has no %s", line)
		}
	}
	var seconds int
	found := regexp.MustCompile(`(?m)^TimeoutStopSec=.*$`).FindString(string(text))
	if _, err := fmt.Sscanf(found, "TimeoutStopSec=%ds", &seconds); err != nil || seconds < 20 {
		t.Errorf("got %q, want 20s or more: a node takes --drain-timeout, 10s, to stop", found)
	}
}

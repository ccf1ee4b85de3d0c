package node

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/health/machinetime"
)

// The kernel decides whether the clock counts as synchronised, so the test accepts either state.
func TestTheClockIsRemarkedOnOnlyWhileValuesExpire(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Name: "a"})
	for _, step := range []struct {
		method, path string
		expires      bool
	}{
		{"PUT", "/stays", false},
		{"PUT", "/ends?ttl=1h", true},
		{"DELETE", "/ends", false},
	} {
		if got := n.Ask(t, step.method, step.path, ""); !strings.HasPrefix(got, "20") {
			t.Fatalf("%s %s: got %s", step.method, step.path, got)
		}
		if got := n.hasExpiringValues(); got != step.expires {
			t.Errorf("after %s %s: got values that expire: %v, want %v", step.method, step.path, got, step.expires)
		}
		await(t, "a remark only if values expire by a clock that is not synchronised", func() bool {
			isRemarked := strings.Contains(n.Ask(t, "GET", "/-/ready", ""), "[!] this machine's clock is not synchronised")
			return isRemarked == (step.expires && machinetime.IsUnsynchronised())
		})
	}
}

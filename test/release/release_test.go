//go:build system

package release

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/cluster"
)

// .ci/run runs this before the upgrade tests, which then find the compiled packages in the build
// cache and do not compile while clusters run.
func TestEarlierReleasesBuild(t *testing.T) {
	for _, commit := range []string{First, Third, Fourth} {
		program, _, err := Build(t.Context(), commit, t.TempDir())
		if errors.Is(err, ErrNoHistory) {
			cluster.SkipMissing(t, "this test builds earlier releases: %v; git fetch --unshallow --tags", err)
		}
		cluster.Must(t, err)
		if out, err := exec.Command(program, "version").CombinedOutput(); err != nil || !strings.Contains(string(out), "before") {
			t.Errorf("%s: got version %q, %v; want \"before\"", commit, out, err)
		}
	}
}

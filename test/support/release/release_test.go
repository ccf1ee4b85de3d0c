//go:build system

package release

import (
	"debug/buildinfo"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// .ci/run runs these tests before the upgrade tests, which then find the compiled packages in the
// build cache and do not compile while clusters run.
func TestThePreviousReleaseBuilds(t *testing.T) { testBuilds(t, Previous()) }

func TestTheLastReleaseWithOrdinaryDatabasesBuilds(t *testing.T) {
	testBuilds(t, slices.DeleteFunc(All(), func(r Release) bool { return r.Version != LastOrdinary })...)
}

func TestOlderReleasesBuild(t *testing.T) { testBuilds(t, Older()...) }

func testBuilds(t *testing.T, releases ...Release) {
	for _, r := range releases {
		t.Run(r.Version, func(t *testing.T) {
			program, _, err := Build(t.Context(), r.Version, t.TempDir())
			if errors.Is(err, ErrNoHistory) {
				cluster.SkipMissing(t, "this test builds earlier releases: %v; git fetch --unshallow --tags", err)
			}
			cluster.Must(t, err)
			out, err := exec.Command(program, "version").CombinedOutput()
			if err != nil || !strings.Contains(string(out), r.Version) {
				t.Errorf("got version %q, %v; want %s", out, err, r.Version)
			}
			module, err := runGit(t.Context(), ".", "show", r.Commit+":go.mod")
			cluster.Must(t, err)
			named := regexp.MustCompile(`(?m)^(?:go |toolchain go)(\S+)$`).FindAllStringSubmatch(module, -1)
			info, err := buildinfo.ReadFile(program)
			cluster.Must(t, err)
			if want := "go" + named[len(named)-1][1]; info.GoVersion != want {
				t.Errorf("the release was built with %s, want %s", info.GoVersion, want)
			}
		})
	}
}

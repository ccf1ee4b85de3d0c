//go:build system

package faults

import (
	"errors"
	"fmt"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
	"github.com/protocol7/snakes/test/support/histories"
	"github.com/protocol7/snakes/test/support/release"
)

// A cluster in the middle of a rolling upgrade gives the full guarantees, so the
// checker makes no exceptions for it.
func TestMixingWithThePreviousReleaseKeepsAllGuarantees(t *testing.T) {
	t.Parallel()
	version := release.Previous().Version
	previous := buildPrevious(t)
	for _, old := range []int{1, 2} {
		t.Run(fmt.Sprintf("%d on %s", old, version), func(t *testing.T) {
			t.Parallel()
			f := faultNamed(t, "short pauses")
			f.prepare = func(s *testbed, _ string) {
				for i := range old {
					s.Node(i).Binary = previous
				}
			}
			s := newTestbed(t, f, cluster.Options{})
			contents.CreateDatabase(t, s.Node(0), 0)
			for i := range max(3, *rounds) {
				r := s.runRound(f, *seed+uint64(i))
				if len(r.violations) > 0 {
					t.Fatalf("seed %d, history in %s:\n  %s", r.seed, saveHistory(t, f, r), histories.Summary(r.violations))
				}
			}
		})
	}
}

func TestStoredTokensUnderFaultsBesideAnOldNode(t *testing.T) {
	t.Parallel()
	testStoredTokens(t, buildPrevious(t))
}

func TestScansBesideThePreviousReleaseAreComplete(t *testing.T) {
	t.Parallel()
	testScans(t, buildPrevious(t))
}

// buildPrevious returns the binary of the previous release.
func buildPrevious(t *testing.T) string {
	binary, _, err := release.Build(t.Context(), release.Previous().Version, t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	return binary
}

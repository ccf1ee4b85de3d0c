//go:build system

package faults

import (
	"errors"
	"testing"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/release"
)

// TestMixedReleasesAreAsConsistentAsTheEarlierOne runs the same checker on a cluster of release
// 1.1.0 and on clusters that mix it with this release, under short pauses.
//
// The checker demands what 1.1.0 achieves by itself: linearizability, except that a plain write may
// take effect twice. Nodes of 1.1.0 can apply an update to a stale value if it races with a plain
// write. So they coordinate updates only on counters, and plain writes and reads on all other keys.
// Nodes of this release coordinate everything.
func TestMixedReleasesAreAsConsistentAsTheEarlierOne(t *testing.T) {
	t.Parallel()
	earlier, _, err := release.Build(t.Context(), "1.1.0", t.TempDir())
	if errors.Is(err, release.ErrNoHistory) {
		cluster.SkipMissing(t, "%v", err)
	}
	cluster.Must(t, err)
	for name, old := range map[string]int{"all run 1.1.0": 3, "two run 1.1.0": 2, "one runs 1.1.0": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := faultNamed(t, "short pauses")
			f.prepare = func(s *testbed, _ string) {
				for i := range old {
					s.Node(i).Binary = earlier
				}
			}
			s := newTestbed(t, f, cluster.Options{})
			s.legacy = true
			s.plain = "mmmd"
			s.mixed = "qn"
			for i := range old {
				s.nodes[i].Legacy = true
			}
			for i := range max(3, *rounds) {
				r := s.runRound(f, *seed+uint64(i))
				t.Logf("seed %d: %d operations, %d keys with a write that took effect twice, %d undecided",
					r.seed, r.operations, len(r.twice), r.undecided)
				if len(r.violations) > 0 {
					t.Fatalf("seed %d, history in %s:\n  %s", r.seed, saveHistory(t, f, r), history.Summary(r.violations))
				}
			}

			// 'snakes check' recognizes such a cluster, and does not report its known exception.
			s.redis = false
			result, err := s.runCheck(f, *seed, 2)
			if err != nil || len(result.Violations) > 0 || result.LegacyRounds == 0 {
				t.Errorf("snakes check: %v, %+v\n%s", err, result.Counts, history.Summary(result.Violations))
			}
		})
	}
}

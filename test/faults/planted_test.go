//go:build system

package faults

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

// build builds snakes with the patch and returns the path of the binary.
func (p patch) build(t *testing.T) string {
	t.Helper()
	if p == (patch{}) {
		return cluster.Binary(t)
	}
	source, text := p.apply(t, moduleRoot(t))
	return cluster.BuildWithOverlay(t, map[string]string{source: text})
}

// tally separates the violations that count as a detection from all others.
type tally struct {
	anomalies []history.Anomaly       // the anomalies that count
	found     []history.Violation     // the violations that count
	counted   map[history.Anomaly]int // their number by anomaly
	ignored   map[history.Anomaly]int // the number of other violations
}

func newTally(anomalies []history.Anomaly) *tally {
	return &tally{anomalies: anomalies, counted: map[history.Anomaly]int{}, ignored: map[history.Anomaly]int{}}
}

// ignore records v, and reports whether the search must continue in spite of it.
func (y *tally) ignore(v history.Violation) bool {
	if slices.Contains(y.anomalies, v.Anomaly) {
		y.found = append(y.found, v)
		y.counted[v.Anomaly]++
		return false
	}
	y.ignored[v.Anomaly]++
	return true
}

// A checker injects the faults in turn, at most limit times. It passes each violation to y, and
// stops when one of them counts.
type checker func(t *testing.T, s *testbed, faults []fault, limit int, y *tally)

// searchInRounds is the checker that TestFaults uses.
func searchInRounds(_ *testing.T, s *testbed, faults []fault, limit int, y *tally) {
	for i := 0; i < limit && len(y.found) == 0; i++ {
		for _, v := range s.runRound(faults[i%len(faults)], *seed+uint64(i)).violations {
			y.ignore(v)
		}
	}
}

// searchWithCheck is the checker of 'snakes check'. Only its own findings count, not those of the
// code that injects the faults.
func searchWithCheck(t *testing.T, s *testbed, faults []fault, limit int, y *tally) {
	result, _, err := s.runCheckIgnoring(faults, *seed, limit, y.ignore)
	cluster.Must(t, err)
	if !result.Recovered {
		y.ignore(history.Violationf(histories.LastingPartition, "no majority is available after the last fault"))
	}
}

// findEachBug requires that search detects each bug by one of the anomalies that the bug causes.
func findEachBug(t *testing.T, search checker) {
	t.Logf("-seed %d", *seed)
	for _, b := range bugs {
		t.Run(strings.ReplaceAll(b.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			f := faultNamed(t, b.fault)
			f.mount = b.mount
			f.args = slices.Concat(f.args, b.args)
			f.interval = b.interval
			f.load = cmp.Or(b.load, f.load)
			f.plain = cmp.Or(b.plain, f.plain)
			f.mixed = cmp.Or(b.mixed, f.mixed)
			s := newTestbed(t, f, cluster.Options{Binary: b.patch.build(t)})
			s.database = b.database
			y := newTally(b.causes)
			search(t, s, []fault{f}, b.within, y)
			if len(y.found) == 0 {
				t.Fatalf("none of %q was found in %d rounds; ignored: %v", b.causes, s.rounds, y.ignored)
			}
			t.Logf("found in round %d: %v; ignored: %v\n%s",
				s.rounds, y.counted, y.ignored, histories.Summary(y.found[:1]))
		})
	}
}

// controlFaults covers the types of fault that expose the planted bugs.
var controlFaults = []string{
	"short pauses", "delay and jitter", "frozen node", "kill -9 of one", "one node partitioned", "power cut of all",
}

// passEachControl requires that search finds nothing in a control that would count as the detection
// of a bug.
func passEachControl(t *testing.T, search checker) {
	t.Logf("-seed %d", *seed)
	var anomalies []history.Anomaly
	for _, b := range bugs {
		anomalies = append(anomalies, b.causes...)
	}
	for _, c := range controls {
		t.Run(strings.ReplaceAll(c.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			var faults []fault
			for _, name := range controlFaults {
				f := faultNamed(t, name)
				f.interval = wideInterval
				faults = append(faults, f)
			}
			setup := faults[len(faults)-1] // it has disks
			setup.network = cluster.Relayed
			s := newTestbed(t, setup, cluster.Options{Binary: c.patch.build(t)})
			y := newTally(anomalies)
			search(t, s, faults, max(len(faults), *rounds), y)
			if len(y.found) > 0 {
				t.Errorf("round %d would count as a detection:\n  %s", s.rounds, histories.Summary(y.found))
			}
			if c.failsRequests && y.ignored[history.FailedRequest] == 0 {
				t.Error("no failed request was reported, so the control had no effect")
			}
			t.Logf("%d rounds; ignored: %v", s.rounds, y.ignored)
		})
	}
}

// TestEachPlantedBugIsFound tests the checker of TestFaults. A checker that misses a planted bug
// would miss a real one too.
func TestEachPlantedBugIsFound(t *testing.T) { findEachBug(t, searchInRounds) }

// TestCheckFindsEachPlantedBug tests 'snakes check' with the same bugs.
func TestCheckFindsEachPlantedBug(t *testing.T) { findEachBug(t, searchWithCheck) }

// Only 'snakes check' takes locks through the lock routes.
func TestPlantedBugInTheLockRoutesIsFound(t *testing.T) {
	t.Parallel()
	ignoresTTL := patch{file: "node/internal/service/lockstate/claim.go", old: "freeAt.Add(time.Duration(s.Holder.TTL))", new: "o.since"}
	f := faultNamed(t, "short pauses")
	y := newTally([]history.Anomaly{history.BrokenLock})
	searchWithCheck(t, newTestbed(t, f, cluster.Options{Binary: ignoresTTL.build(t)}), []fault{f}, 10, y)
	if len(y.found) == 0 {
		t.Errorf("no broken lock was found; ignored: %v", y.ignored)
	}
}

func TestNoControlCountsAsAPlantedBug(t *testing.T) { passEachControl(t, searchInRounds) }

func TestCheckCountsNoControlAsAPlantedBug(t *testing.T) { passEachControl(t, searchWithCheck) }

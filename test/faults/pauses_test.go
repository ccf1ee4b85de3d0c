//go:build system

package faults

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
)

var pausedBinary = flag.String("paused-binary", "", "the `executable` for TestCheckFindsNothingWrongAfterPauses")

// The pauses outlast the TTL of the check's renewed keys, but not the lease of pub/sub. The test runs for
// longer than the check waits for an event. It fails on release 1.3.0.
func TestCheckFindsNothingWrongAfterPauses(t *testing.T) {
	t.Parallel()
	f := faultNamed(t, "frozen node")
	f.hold = between(2800*time.Millisecond, 3*time.Second)
	f.load = 100
	s := newTestbed(t, f, cluster.Options{Binary: *pausedBinary})
	_, err := s.nodes[0].Do("CONFIG", "SET", "notify-keyspace-events", "Kgx")
	cluster.Must(t, err)
	// Without a quiet period, a later pause would disconnect the subscribers before their events are overdue.
	quiet := f
	quiet.hold = between(35*time.Second, 35*time.Second)
	quiet.inject = func(*testbed, *rand.Rand) activeFault { return activeFault{heal: func() {}} }
	var faults []fault
	for range max(8, *rounds) {
		faults = append(faults, f)
	}
	y := newTally([]history.Anomaly{
		history.BrokenRename, history.BrokenLock, history.EarlyExpiry, history.FalseEvent, history.LostEvent,
	})
	result, _, err := s.runCheckIgnoring(append(faults, quiet), *seed, len(faults)+1, func(v history.Violation) bool {
		y.ignore(v)
		return true
	})
	if err != nil || len(y.found) > 0 {
		t.Errorf("%v, %v\n%s", err, y.counted, history.Summary(y.found))
	}
	t.Logf("%d operations; ignored: %v", result.Operations, y.ignored)
}

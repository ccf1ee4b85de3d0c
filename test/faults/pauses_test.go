//go:build system

package faults

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

var pausedBinary = flag.String("paused-binary", "", "the `executable` for the checks after pauses")

// pauseRepeatedly freezes one node several times in a row, so that consecutive clock samples are equally stale.
// It stops early if that has shifted the node's time. While the node then takes new samples, slow scripts make
// each renewal of a lock wait for its turn.
func pauseRepeatedly(s *testbed, random *rand.Rand) activeFault {
	victim := random.IntN(len(s.nodes))
	endpoint := s.nodes[victim]
	for i := 0; i < 12 && !isTimeBehind(endpoint); i++ {
		s.Node(victim).Freeze()
		time.Sleep(1500 * time.Millisecond) // the fault: requests from peers become stale
		s.Node(victim).Thaw()
		time.Sleep(100 * time.Millisecond) // long enough to process them, but rarely a fresh one
	}
	var isHealed atomic.Bool
	var clients sync.WaitGroup
	for range 6 {
		clients.Go(func() {
			for !isHealed.Load() {
				_, _ = endpoint.Do("EVAL", "local n = 0 for i = 1, 200000 do n = n + i end", "0") // only adds load
			}
		})
	}
	return activeFault{heal: func() {
		isHealed.Store(true)
		clients.Wait()
	}}
}

// isTimeBehind reports whether a node's wall time is more than half a second behind that of this process.
func isTimeBehind(e history.Endpoint) bool {
	const script = "local t = redis.call('time') return t[1] * 1000 + t[2] / 1000 < tonumber(ARGV[1])"
	limit := time.Now().Add(-500 * time.Millisecond)
	reply, err := e.Do("EVAL", script, "0", strconv.FormatInt(limit.UnixMilli(), 10))
	return err == nil && string(reply) == "1"
}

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
	s.checkPauses(t, append(slices.Repeat([]fault{f}, max(8, *rounds)), quiet))
}

// On release 1.3.0, this test finds a lock with two holders, given enough rounds and a machine that is not overloaded.
func TestCheckFindsNothingWrongAfterRepeatedPauses(t *testing.T) {
	t.Parallel()
	f := fault{name: "repeated pauses", hold: between(3*time.Second, 3*time.Second), load: 100, inject: pauseRepeatedly}
	s := newTestbed(t, f, cluster.Options{Binary: *pausedBinary})
	s.checkPauses(t, slices.Repeat([]fault{f}, max(2, *rounds)))
}

// checkPauses runs the check through all faults, and reports the violations that involve time or several keys.
func (s *testbed) checkPauses(t *testing.T, faults []fault) {
	y := newTally([]history.Anomaly{
		history.BrokenRename, history.BrokenLock, history.EarlyExpiry, history.FalseEvent, history.LostEvent,
	})
	result, _, err := s.runCheckIgnoring(faults, *seed, len(faults), func(v history.Violation) bool {
		y.ignore(v)
		return true
	})
	if err != nil || len(y.found) > 0 {
		t.Errorf("%v, %v\n%s", err, y.counted, histories.Summary(y.found))
	}
	t.Logf("%d operations; ignored: %v", result.Operations, y.ignored)
}

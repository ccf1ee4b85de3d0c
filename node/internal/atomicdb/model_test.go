package atomicdb_test

// The model runs this package and package replication on three to five nodes, in memory and on simulated time.
// Messages are lost, repeated and delayed. Nodes crash, pause between the steps of the protocol, are
// partitioned, have wrong clocks, join and are replaced. A seed selects the faults but not the schedule of the
// goroutines, so reproducing a violation can take many runs.

import (
	"flag"
	"testing"
	"testing/synctest"

	"github.com/protocol7/snakes/test/seed"
)

var runs = flag.Int("runs", 1, "number of runs of each scenario of the model")

func simulate(t *testing.T, seed uint64, scenario func(*world), b bug, counts map[string]int) (found map[anomaly]string) {
	synctest.Test(t, func(*testing.T) {
		w := newWorld(seed, b, counts)
		scenario(w)
		w.close()
		found = w.violations
	})
	return found
}

func TestModel(t *testing.T) { runModel(t, *runs) }

func runModel(t *testing.T, runs int) {
	for _, s := range []struct {
		name     string
		scenario func(*world)
		// needs is an event without which the runs would prove nothing.
		needs string
	}{
		{"transactions", runTransactions, "unknown outcomes"},
		{"expiry", runExpiry, "expired reads"},
		{"queue", runQueue, "delivered jobs"},
		{"lifecycle", runLifecycle, "drops"},
		{"late write-back", runLateWriteBack, "collected tombstones"},
		{"fast clocks", runFastClocks, "transactions"},
		{"hidden learner", runHiddenLearner, "creations"},
		{"unknown learner", runUnknownLearner, "writes"},
	} {
		t.Run(s.name, func(t *testing.T) {
			counts := make(map[string]int)
			for n := range seed.Series(runs + 20) {
				for a, detail := range simulate(t, n, s.scenario, "", counts) {
					t.Errorf("seed %d: %s: %s", n, a, detail)
				}
				counts["runs"]++
				if counts["runs"] >= runs && counts[s.needs] > 0 {
					t.Log(counts)
					return
				}
			}
			t.Errorf("there were no %s: %v", s.needs, counts)
		})
	}
}

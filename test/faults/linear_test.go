//go:build system

package faults

import (
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

// TestWhichSettingsAreLinearizable verifies on a slow network that exactly those settings are
// linearizable that node/docs/reference/guarantees.md lists. It prints a counterexample for each other
// setting.
func TestWhichSettingsAreLinearizable(t *testing.T) {
	const least, most = 3, 40 // rounds
	f := faultNamed(t, "delay and jitter")
	t.Logf("-seed %d", *seed)
	s := newTestbed(t, f, cluster.Options{})
	s.plain = "a"
	s.mixed = "aqod"
	examples := map[string]string{}
	for i := 0; i < least || i < most && (examples["a"] == "" || examples["o"] == ""); i++ {
		r := s.runRound(f, *seed+uint64(i)) // this checks the linearizable settings
		if len(r.violations) > 0 {
			t.Fatalf("seed %d: %s", r.seed, histories.Summary(r.violations))
		}
		for letter := range history.Settings {
			found := history.OrderOf(r.history.Operations, letter, linearLimit)
			if examples[letter] == "" && len(found.Wrong) > 0 {
				examples[letter] = found.Wrong[0].Message
			}
		}
	}
	for letter, setting := range history.Settings {
		example := examples[letter]
		t.Logf("%v: linearizable %t\n%s", setting, example == "", example)
		if (example == "") != setting.Quorate {
			t.Errorf("%v: linearizable %t in %d rounds, want %t", setting, example == "", most, setting.Quorate)
		}
	}
}

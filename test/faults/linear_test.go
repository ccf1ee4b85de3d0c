//go:build system

package faults

import (
	"testing"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
)

// TestWhichSettingsAreLinearizable over a network in which packets take their time: those that
// node/docs/guarantees.md says, and no others. Of the others it prints an example.
func TestWhichSettingsAreLinearizable(t *testing.T) {
	const least, most = 3, 40 // rounds
	f := faultNamed(t, "delay and jitter")
	t.Logf("-seed %d", *seed)
	s := newSubject(t, f, cluster.Options{})
	s.plain, s.mixed = "a", "aqod"
	examples := map[string]string{}
	for i := 0; i < least || i < most && (examples["a"] == "" || examples["o"] == ""); i++ {
		r := s.runRound(f, *seed+uint64(i)) // which looks for an order with default levels and quorum
		if len(r.wrong) > 0 {
			t.Fatalf("seed %d: %s", r.seed, history.Summary(r.wrong))
		}
		for letter := range history.Settings {
			if found := history.OrderOf(r.history.Operations, letter, linearLimit); examples[letter] == "" && len(found.Wrong) > 0 {
				examples[letter] = found.Wrong[0]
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

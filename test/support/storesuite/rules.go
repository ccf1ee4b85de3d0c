package storesuite

import (
	"errors"
	"fmt"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// step is one operation in the form "verb key version", and the expected result. The result is the
// version of the current record, 0 if there is none, or the reason for a rejection.
type step struct{ change, want string }

// recordSteps show that the highest version wins, in any order.
var recordSteps = []step{
	{"put a 3", "3"},
	{"put a 3", "3"},
	{"put a 1", "3"},
	{"delete a 2", "3"},
	{"put a 5", "5"},
	{"delete a 7", "7"},
	{"put a 6", "7"},
	{"put a 8", "8"},
	{"delete never 9", "9"},
}

// promiseSteps show which records and ballots a promise rejects.
var promiseSteps = []step{
	{"promise none 5", "0"},
	{"put none 3", "below 5, not seen"},
	{"put a 1", "1"},
	{"promise a 4", "1"},
	{"promise a 1", "below 4"},
	{"promise a 3", "below 4"},
	{"promise a 4", "below 4"},
	{"put a 3", "below 4, not seen"},
	{"put a 1", "1"},
	{"put a 4", "4"},
	{"delete a 6", "6"},
	{"put a 2", "below 6"},
	{"put a 5", "6"},
	{"promise a 7", "6"},
	{"drop a 6", "true"},
	{"put a 6", "below 7"}, // the promise stays
	{"promise b 5", "0"},
	{"adopt b 3", "3"},
	{"adopt b 2", "3"},
	{"promise a%2 9", "bad key"},
}

// dropSteps show that only a tombstone is dropped, and only at its version.
var dropSteps = []step{
	{"put value 1", "1"},
	{"delete a 2", "2"},
	{"delete b 3", "3"},
	{"drop value 1", "false"},
	{"drop never 1", "false"},
	{"drop a 1", "false"},
	{"drop a 3", "false"},
	{"drop a 2", "true"},
	{"drop a 2", "false"},
	{"put b 5", "5"},
	{"drop b 3", "false"},
	{"put a 6", "6"},
}

// lossSteps assume that discarding any record is a conflict, except the one at version 9.
var lossSteps = []step{
	{"put a 4", "4"},
	{"put a 5", "would lose 4, not seen"},
	{"delete a 6", "would lose 4, not seen"},
	{"put a 3", "would lose 3, not seen"},
	{"delete a 2", "would lose 2, not seen"},
	{"put a 4", "4"},
	{"delete gone 4", "4"},
	{"put gone 3", "would lose 3, not seen"},
	{"put gone 5", "would lose 4, not seen"},
	{"delete gone 2", "4"},
	{"delete gone 6", "6"},
	{"put free 9", "9"},
	{"put free 10", "10"},
}

// damageSteps show that a corrupt record is unknown, not absent, until the same or a newer version
// is applied.
var damageSteps = []step{
	{"put a 2", "2"},
	{"put b 3", "3"},
	{"delete c 4", "4"},
	{"damage a", "damaged"},
	{"put a 1", "2"},
	{"promise a 9", "damaged"},
	{"put a 2", "2"},
	{"damage a", "damaged"},
	{"put a 5", "5"},
	{"damage c", "damaged"},
	{"delete c 4", "4"},
	{"damage a", "damaged"},
	{"damage c", "damaged"},
	{"drop a 5", "false"},
	{"drop c 4", "true"},
	{"put a 5", "5"},
}

// testSteps returns a test that applies steps to the store and to a storetest.Memory. After each step, both
// must have the same contents.
func (s Suite) testSteps(steps []step) func(*testing.T, replication.Store) {
	return func(t *testing.T, store replication.Store) {
		model := new(storetest.Memory)
		for _, step := range steps {
			for _, each := range []replication.Store{model, store} {
				if got := s.runStep(t, each, step.change); got != step.want {
					t.Errorf("%s in a %T: got %q, want %q", step.change, each, got, step.want)
				}
			}
			wantSame(t, model, store, "after "+step.change)
		}
	}
}

// runStep executes one operation and returns its result in the format of step.want.
func (s Suite) runStep(t *testing.T, store replication.Store, change string) string {
	var verb, key string
	var n int
	_, _ = fmt.Sscan(change, &verb, &key, &n) // damage needs no number
	record := put(key, n, fmt.Sprint("value ", n))
	var o replication.Outcome
	switch verb {
	case "damage":
		if m, ok := store.(*storetest.Memory); ok {
			m.Damage(key)
		} else {
			s.Damage(t, store, key)
		}
		_, err := store.Get(key) // the read detects the corruption
		return describe(replication.Meta{}, err)
	case "promise":
		return describe(promiseOne(store, key, at(n)))
	case "drop":
		dropped, err := store.Drop(key, at(n))
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(dropped)
	case "adopt":
		o = store.Adopt(record)
	case "delete":
		o = store.Apply([]replication.Record{tombstone(key, n)})[0]
	default:
		o = store.Apply([]replication.Record{record})[0]
	}
	if !store.Seen().Has(record.Version.Dot) {
		return describe(o.Current, o.Err) + ", not seen"
	}
	return describe(o.Current, o.Err)
}

// describe formats the result of an operation like step.want.
func describe(current replication.Meta, err error) string {
	if fenced, ok := errors.AsType[*replication.FencedError](err); ok {
		return fmt.Sprint("below ", fenced.Highest.Counter)
	}
	if loss, ok := errors.AsType[*replication.ConflictError](err); ok {
		return fmt.Sprint("would lose ", loss.Loser.Counter)
	}
	switch {
	case errors.Is(err, replication.ErrDamaged):
		return "damaged"
	case errors.Is(err, replication.ErrBadKey):
		return "bad key"
	case errors.Is(err, replication.ErrNotFound):
		return "not found"
	case err != nil:
		return err.Error()
	}
	return fmt.Sprint(current.Version.Counter)
}

// testLosses checks that a store consults the conflict callback before it discards a value, or a
// tombstone that loses to a value.
func (s Suite) testLosses(t *testing.T, store replication.Store) {
	store.RefuseConflicts(func(loser, _ version.Version) bool { return loser != at(9) })
	for _, step := range lossSteps {
		if got := s.runStep(t, store, step.change); got != step.want {
			t.Errorf("%s: got %q, want %q", step.change, got, step.want)
		}
	}
}

// testRepeatedRecord applies a batch in which a record loses without a conflict and then appears
// again. Its dot is seen by then, so it must not be reported as a conflict with a later winner.
func testRepeatedRecord(t *testing.T, store replication.Store) {
	store.RefuseConflicts(func(loser, winner version.Version) bool {
		return loser == at(1) && winner == at(3) || loser == at(4) && winner == at(6)
	})
	superseded := put("a", 1, "first")
	newest := put("a", 3, "third")
	apply(t, store, put("a", 2, "second"))
	apply(t, store, superseded, newest, superseded)
	wantRecord(t, store, newest)

	// The same holds for a record that the batch first stores and then replaces.
	replaced := put("b", 4, "first")
	newest = put("b", 6, "third")
	apply(t, store, replaced, put("b", 5, "second"), newest, replaced)
	wantRecord(t, store, newest)
}

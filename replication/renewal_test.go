package replication_test

import (
	"errors"
	"testing"

	"github.com/protocol7/snakes/replication"
)

// withRenewalInFlight runs a test on three full disks. An update that adds no data has reached only a,
// and c was full before the key was created, so no version is on a majority.
func withRenewalInFlight(t *testing.T, test func(t *testing.T, cl cluster)) {
	withFillableDisks(t, setup{}, func(t *testing.T, cl cluster, fill func()) {
		cl.put(t, "ab", record("foo", "old", at(-9)))
		cl.put(t, "a", record("foo", "new", at(-8)))
		fill()
		test(t, cl)
	})
}

func TestAReadRepairsFullDisksIfThatAddsNoData(t *testing.T) {
	withRenewalInFlight(t, func(t *testing.T, cl cluster) {
		wantRead(t, cl["a"], replication.LevelQuorum, "new")
		cl.wantHeld(t, "foo", "new", "ab")
	})
}

func TestAFailedConditionCommitsTheCurrentRecordOnFullDisks(t *testing.T) {
	withRenewalInFlight(t, func(t *testing.T, cl cluster) {
		// The condition holds for the record of b, so that a read cannot decide it.
		isOld := func(current replication.Meta) bool { return current.Version == at(-9) }
		cl["b"].members.live("c", false)
		_, err := cl["b"].PutIf(t.Context(), "foo", []byte("own"), "", replication.LevelDefault, isOld)
		if !errors.As(err, new(*replication.ConditionError)) {
			t.Errorf("got %v, want a ConditionError", err)
		}
		cl.wantHeld(t, "foo", "new", "ab")
	})
}

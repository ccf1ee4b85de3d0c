package replication_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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

func TestReadRepairsFullDisksIfThatAddsNoData(t *testing.T) {
	withRenewalInFlight(t, func(t *testing.T, cl cluster) {
		wantRead(t, cl["a"], replication.LevelQuorum, "new")
		cl.wantHeld(t, "foo", "new", "ab")
	})
}

func TestFailedConditionCommitsTheCurrentRecordOnFullDisks(t *testing.T) {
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

// Without the discount for renewals, the second round would be split into three.
func TestLargeRenewalsAreMarkedAndShareARound(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const sessions = 30
		a := cl["a"]
		cl.spoil("bc", takes(time.Millisecond))
		var renewals []func()
		for i := range sessions {
			key := fmt.Sprint("k", i)
			cl.put(t, "abc", record(key, strings.Repeat("v", 100<<10), at(-9)))
			renewals = append(renewals, func() {
				renew := func(r replication.Record) (replication.Record, bool) {
					r.Ends = time.Now().Add(time.Hour).UnixMilli()
					return r, true
				}
				if _, err := a.Update(t.Context(), key, replication.LevelDefault, renew); err != nil {
					t.Error(err)
				}
			})
		}
		var marked atomic.Int64
		cl["b"].store.BeforeApply = func(records []replication.Record) {
			for _, r := range records {
				if r.IsRenewal() && r.Base.Version == at(-9) {
					marked.Add(1)
				}
			}
		}
		inOneRound(renewals[0], renewals[1:]...)
		synctest.Wait()
		if marked.Load() != sessions || a.countCalls("write") != 4 {
			t.Errorf("got %d renewals in the calls %v, want %d in two rounds", marked.Load(), a.peers.calls.all(), sessions)
		}
	})
}

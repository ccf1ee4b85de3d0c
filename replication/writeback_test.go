package replication_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// A store syncs separately for each call that has the same key.
func TestConcurrentWriteBacksOfOneKeyShareABatch(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const writes = 30
		a := cl["a"]
		cl.spoil("bc", takes(time.Millisecond))
		a.store.BeforeApply = func([]replication.Record) { time.Sleep(time.Millisecond) } // the sync
		now := time.Now().UnixNano()
		var all []func()
		for i := range int64(writes) {
			all = append(all, func() {
				records := []replication.Record{{Key: "9/k"}}
				records[0].Version.Timestamp = version.WriteBackAt(now-i, 0)
				_, newer, err := a.WriteBack(replication.EnsureDeadline(t.Context()), records, replication.LevelQuorum)
				if err != nil || (len(newer) > 0) != (i > 0) { // the first one is the newest
					t.Errorf("write-back %d: got the newer records %v and the error %v", i, newer, err)
				}
			})
		}
		inOneRound(all[0], all[1:]...)
		synctest.Wait()
		if got := a.countCalls("write"); got != 4 {
			t.Errorf("got %d calls, want two batches for each peer", got)
		}
	})
}

// The queue has the size of that of a node with 128 MB. Without the third member, a rejection would fail the write.
func TestBatchesOfSmallWriteBacksFitIntoASmallQueue(t *testing.T) {
	inCluster(t, "abc", setup{ownBytes: 4 << 20}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.spoil("c", refuses)
		a.store.BeforeApply = func([]replication.Record) { time.Sleep(time.Millisecond) } // the sync
		var all []func()
		for batch := range 5 {
			records := make([]replication.Record, 1000)
			for i := range records {
				records[i].Key = fmt.Sprintf("9/%d-%d", batch, i)
				records[i].Version.Timestamp = version.WriteBackAt(time.Now().UnixNano(), 0)
			}
			all = append(all, func() {
				if _, _, err := a.WriteBack(replication.EnsureDeadline(t.Context()), records, replication.LevelQuorum); err != nil {
					t.Errorf("batch %d: %v", batch, err)
				}
			})
		}
		inOneRound(all[0], all[1:]...)
	})
}

func largeWriteBack(key string) replication.Record {
	r := replication.Record{Key: key, Value: make([]byte, 1<<20)}
	r.Version.Timestamp = version.WriteBackAt(time.Now().UnixNano(), 0)
	return r
}

func TestAWriteBackOfAFewLargeValuesIsOneCall(t *testing.T) {
	for values, want := range map[int]int{3: 1, 4: 4} {
		inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
			var records []replication.Record
			for i := range values {
				records = append(records, largeWriteBack(fmt.Sprint("9/", i)))
			}
			_, _, err := cl["a"].WriteBack(replication.EnsureDeadline(t.Context()), records, replication.LevelQuorum)
			if got := cl["a"].countCalls("write"); got != want || err != nil {
				t.Errorf("%d values: got %d calls and the error %v, want %d", values, got, err, want)
			}
		})
	}
}

func TestAWriteBackKeepsTheBaseThatItsCallerHasSet(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		renewal := largeWriteBack("9/k")
		base := renewal
		base.Version = at(-1)
		cl["a"].peers.write = func(id string, records []replication.Record) []replication.Outcome {
			if !records[0].IsRenewal() {
				t.Error("the peer gets the whole value")
			}
			return cl[id].Replica.Write(records)
		}
		records := []replication.Record{renewal.WithBase(base)}
		if _, _, err := cl["a"].WriteBack(replication.EnsureDeadline(t.Context()), records, replication.LevelQuorum); err != nil {
			t.Error(err)
		}
	})
}

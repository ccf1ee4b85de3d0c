package replication_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/test/support/seed"
)

// Newer writes survive, whatever the clocks show and whichever node continues the deletion.
func TestDeletePrefixSparesLaterWrites(t *testing.T) {
	inBubble := bubble(t, deletesWhatWasThere)
	for seed := range seed.Series(30) {
		if err := inBubble(seed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func deletesWhatWasThere(t *testing.T, seed uint64) error {
	const keys = 300
	dice := rand.New(rand.NewPCG(seed, 0))
	anyNode := func() string { return string("abc"[dice.IntN(3)]) }
	cl := newCluster(t, "abc", setup{skew: map[string]time.Duration{"a": 250 * time.Millisecond, "b": -250 * time.Millisecond}})
	defer cl.close()
	key := func(i int) string { return fmt.Sprintf("k%03d", i) }
	for i := range keys {
		if _, err := cl[anyNode()].Put(t.Context(), key(i), []byte("old"), "", replication.LevelDefault); err != nil {
			return err
		}
	}
	if _, err := cl["a"].Put(t.Context(), "other", []byte("old"), "", replication.LevelDefault); err != nil {
		return err
	}
	done, _, err := cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "k", Limit: 1})
	if err != nil || done.Keys != 1 || done.Done {
		return fmt.Errorf("with limit 1: %+v, %w", done, err)
	}
	for id := range cl {
		cl.spoil(id, takes(time.Duration(dice.IntN(5))*time.Millisecond))
	}
	written := make(map[int]bool)
	var clients sync.WaitGroup
	failed := make(chan error, keys)
	// Write each key once, because a conditional write that is overtaken may have an unknown
	// outcome.
	for _, i := range dice.Perm(keys)[:100] {
		node, after := anyNode(), time.Duration(dice.IntN(60))*time.Millisecond
		conditional := dice.IntN(4) == 0
		written[i] = true
		clients.Go(func() {
			time.Sleep(after)
			var err error
			if conditional {
				_, err = cl[node].PutIf(t.Context(), key(i), []byte("new"), "", replication.LevelDefault, func(replication.Meta) bool { return true })
			} else {
				_, err = cl[node].Put(t.Context(), key(i), []byte("new"), "", replication.LevelDefault)
			}
			failed <- err
		})
	}
	for !done.Done {
		done, _, err = cl[anyNode()].DeletePrefix(t.Context(), replication.PrefixDeletion{
			Prefix: "k", After: done.After, Began: exactly{done.Began}, Time: 10 * time.Millisecond,
		})
		if err != nil {
			return err
		}
	}
	clients.Wait()
	close(failed)
	for err := range failed {
		if err != nil {
			return err
		}
	}
	for i := range keys {
		want := "gone"
		if written[i] {
			want = "new"
		}
		if got := cl.shows(t, anyNode(), key(i), replication.LevelDefault); got != want {
			return fmt.Errorf("%s is %s, want %s", key(i), got, want)
		}
	}
	if got := cl.shows(t, "a", "other", replication.LevelDefault); got != "old" {
		return fmt.Errorf("a key without the prefix is %s", got)
	}
	return nil
}

// The deletion covers writes that the coordinator has not pulled yet.
func TestDeletePrefixCoversWritesThatItsNodeMissed(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		written(t, cl["b"], record("k", "v", at(1)))
		time.AfterFunc(time.Second, func() { cl.sync(t, "b", "a") })
		if done, _, err := cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{}); err != nil || done.Keys != 1 {
			t.Errorf("got %+v, %v, want one key deleted", done, err)
		}
	})
}

// A call can stop at its limit, on a failure or on an unreadable marker.
func TestDeletePrefixStopsAtItsLimitAndOnErrors(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for i := range 250 {
			cl.putFor(t, "a", fmt.Sprintf("k%03d", i), "v", time.Hour)
		}
		done, receipt, err := cl["b"].DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "k1", Limit: 70})
		if err != nil || done.Keys != 70 || done.Done || done.After != "k169" || receipt.Acks < 2 {
			t.Errorf("with a limit: got %+v, %+v, %v", done, receipt, err)
		}
		began := time.Now()
		done, _, err = cl["c"].DeletePrefix(t.Context(), replication.PrefixDeletion{})
		if err != nil || done.Keys != 180 || !done.Done {
			t.Errorf("without a limit: got %+v, %v", done, err)
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("it has waited for %v, without any client to leave time to", took)
		}
		if _, _, err = cl["c"].DeletePrefix(t.Context(), replication.PrefixDeletion{Began: exactly{}}); !errors.Is(err, replication.ErrUnknownMarker) {
			t.Errorf("a marker that nobody can read: got %v", err)
		}
		cl.putFor(t, "a", "k", "v", time.Hour)
		cl.spoil("bc", refuses)
		_, _, err = cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{Began: exactly{new(seen.Set)}})
		// The number of replies depends on whether both peers have failed before the list is retried.
		if missed, ok := errors.AsType[*replication.QuorumError](err); !ok || missed.Need != 2 || missed.Alive != 1 || missed.Written != "" {
			t.Errorf("without a majority: got %v, want a quorum error before any write", err)
		}
		cl.wantHeld(t, "k", "v", "abc")
	})
}

// A failed delete can leave its tombstone on a minority. A later bulk delete must not skip that key,
// because a read that misses the tombstone would still return the value.
func TestBulkDeleteCompletesAFailedDelete(t *testing.T) {
	for _, holders := range []string{"abc", "ac"} {
		runInCluster(t, "a value on "+holders, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.put(t, holders, record("k", "v", at(1)))
			cl.put(t, "a", tombstone("k", at(2)))
			time.Sleep(time.Minute)
			cl.spoil("c", refuses)
			if _, _, err := cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{}); err != nil {
				t.Fatal(err)
			}
			cl.wantHeld(t, "k", "gone", "ab")
		})
	}
}

// After a power cut, each node rejects versions below its horizon, which includes those of the tombstones.
func TestDeletePrefixWorksBelowAHorizon(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const keys = 150
		cl.spoil("abc", takes(100*time.Millisecond)) // one key at a time would exceed the timeout
		for n := range keys {
			cl.put(t, "abc", record(fmt.Sprint("old", n), "v", at(n%50+1)))
		}
		time.Sleep(time.Minute)
		cl.promise(t, "abc")
		for _, n := range cl {
			n.store.LosePromises(time.Millisecond)
		}
		done, _, err := cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "old"})
		if err != nil || !done.Done || done.Keys != keys {
			t.Fatalf("got %+v, %v, want %d deleted keys", done, err, keys)
		}
		for n := range keys {
			if got := cl.shows(t, "b", fmt.Sprint("old", n), replication.LevelQuorum); got != "gone" {
				t.Fatalf("key %d: got %s, want it deleted", n, got)
			}
		}
	})
}

// Clients ask for one key first, to get a marker quickly.
func TestDeletePrefixCountsUnconfirmedTombstonesAgainstItsLimit(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for n := range 5 {
			cl.put(t, "a", tombstone(fmt.Sprint("k", n), at(n+1)))
		}
		done, _, err := cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{Limit: 1})
		if err != nil || done.Done || done.Keys != 0 || done.After != "k0" {
			t.Errorf("got %+v, %v, want no deleted key and a continuation after k0", done, err)
		}
	})
}

// Each read that confirms a missed delete holds the old value until the node has stored the tombstone.
func TestDeletePrefixConfirmsTheDeletesOfLargeValuesInSteps(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const keys = 20
		value := strings.Repeat("v", 1<<20)
		for i := range keys {
			key := fmt.Sprint("k", i)
			cl.put(t, "abc", record(key, value, at(2*i+1)))
			cl.put(t, "bc", tombstone(key, at(2*i+2)))
		}
		a := cl["a"]
		var repaired atomic.Int64
		a.store.BeforeApply = func(records []replication.Record) {
			time.Sleep(time.Millisecond) // until the concurrent reads have started, on the fake clock
			if pending := int64(a.countCalls("lookup"))/2 - repaired.Load(); pending > 4 {
				t.Errorf("%d reads hold a value, want at most 4", pending)
			}
			repaired.Add(int64(len(records)))
		}
		done, _, err := a.DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "k"})
		if err != nil || !done.Done || repaired.Load() != keys {
			t.Errorf("got %+v and the error %v after %d repairs, want %d repairs", done, err, repaired.Load(), keys)
		}
	})
}

func TestDeletePrefixYieldsOnlyToOtherClients(t *testing.T) {
	for name, row := range map[string]struct {
		latency    time.Duration // of each call to a peer; a batch takes two round trips
		hasClients bool
		batches    []int
		pause      time.Duration
	}{
		"alone":            {time.Millisecond, false, []int{100, 200, 400, 800, 999, 501}, 0},
		"beside clients":   {time.Millisecond, true, slices.Repeat([]int{100}, 30), 6 * time.Millisecond},
		"over a long link": {10 * time.Millisecond, true, slices.Repeat([]int{100}, 30), 20 * time.Millisecond},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			const keys = 3000
			a := cl["a"]
			records := make([]replication.Record, keys)
			for i := range records {
				records[i] = record(fmt.Sprintf("k%04d", i), "v", at(i+1))
			}
			for _, n := range cl {
				n.store.Apply(records)
			}
			cl.spoil("bc", takes(row.latency))
			var batches []int
			a.store.BeforeApply = func(tombstones []replication.Record) {
				batches = append(batches, len(tombstones))
				if row.hasClients {
					_, _, _ = a.Get(t.Context(), "other", replication.LevelOne)
				}
			}
			began := time.Now()
			done, _, err := a.DeletePrefix(t.Context(), replication.PrefixDeletion{Began: exactly{a.store.Seen()}})
			if err != nil || done.Keys != keys || !slices.Equal(batches, row.batches) {
				t.Fatalf("got %+v and %v after the batches %v, want %v", done, err, batches, row.batches)
			}
			wantTook(t, began, time.Duration(len(batches))*(2*row.latency+row.pause)-row.pause)
		})
	}
}

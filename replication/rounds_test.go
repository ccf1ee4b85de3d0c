package replication_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func (n *node) countCalls(kind string) (count int) {
	for _, call := range n.peers.calls.all() {
		if strings.HasPrefix(call, kind+" ") {
			count++
		}
	}
	return count
}

func TestConcurrentReadsShareOneRequestToEachPeer(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.spoil("bc", takes(2*time.Millisecond))
		var reads sync.WaitGroup
		for i := range 50 {
			key := fmt.Sprint("k", i)
			cl.put(t, "abc", record(key, key, at(-9)))
			reads.Go(func() {
				if got, receipt, err := a.Get(t.Context(), key, replication.LevelDefault); string(got.Value) != key || receipt.Acks != 3 {
					t.Errorf("%s: got %q from %d replicas and %v, want its value from 3", key, got.Value, receipt.Acks, err)
				}
			})
			synctest.Wait()
		}
		reads.Wait()
		if got := len(a.peers.calls.all()); got != 4 {
			t.Errorf("got the calls %v, want two for the first read and two for all others", a.peers.calls.all())
		}
	})
}

// The peers have answered the first round, but their replies are delayed. A write then completes without
// this node, and a second read starts.
func TestReadDoesNotJoinARoundThatWasSent(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.put(t, "abc", record("k", "old", at(-9)))
		a.peers.lost = func(context.Context, string, string) error {
			time.Sleep(2 * time.Millisecond)
			return nil
		}
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { _, _, _ = a.Get(t.Context(), "k", replication.LevelQuorum) })
		time.Sleep(time.Millisecond)
		cl.put(t, "bc", record("k", "new", at(-8)))
		if got, _, err := a.Get(t.Context(), "k", replication.LevelQuorum); string(got.Value) != "new" {
			t.Errorf("got %q and %v, want the new value", got.Value, err)
		}
	})
}

// The client that opens a round may disconnect before the round's goroutine starts.
func TestCancelledReadLeavesItsRoundIntact(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("k", "v", at(-9)))
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		for range 20 {
			_, _, _ = cl["a"].Get(cancelled, "k", replication.LevelDefault) // it may win the race and succeed
			if got, _, err := cl["a"].Get(t.Context(), "k", replication.LevelDefault); string(got.Value) != "v" {
				t.Fatalf("read after a cancelled one: got %q and %v, want the value", got.Value, err)
			}
		}
	})
}

func TestQuorumReadsAskTheNearestPeer(t *testing.T) {
	for near, far := range map[string]string{"b": "c", "c": "b"} {
		runInCluster(t, near, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.peers.set(near, takes(time.Millisecond))
			a.peers.set(far, takes(40*time.Millisecond))
			cl.put(t, "abc", record("k", "v", at(-9)))
			ctx, stop := context.WithCancel(t.Context())
			var exchanges sync.WaitGroup
			exchanges.Go(func() { a.Monitor.Run(ctx) }) // this node coordinates no writes
			defer exchanges.Wait()
			defer stop()
			time.Sleep(5 * time.Second)
			for range 4 {
				began := time.Now()
				if _, _, err := a.Get(t.Context(), "k", replication.LevelQuorum); err != nil {
					t.Fatal(err)
				}
				wantTook(t, began, time.Millisecond)
			}
		})
	}
}

func TestUpdatePreparesAtTheNearestMajority(t *testing.T) {
	for near, far := range map[string]string{"b": "c", "c": "b"} {
		runInCluster(t, near, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.peers.set(near, takes(time.Millisecond))
			a.peers.set(far, takes(40*time.Millisecond))
			a.mustPut(t, "k", "", replication.LevelAll) // measures both peers
			cl.appendTo(t, "a", "1")
			if slices.Contains(a.peers.calls.all(), "fence "+far) {
				t.Error("the distant peer was asked for a promise")
			}

			a.peers.set(near, takes(time.Second))
			began := time.Now()
			if _, err := a.PutIf(t.Context(), "other", nil, "", replication.LevelQuorum, absent); err != nil {
				t.Fatal(err)
			}
			wantTook(t, began, (50+2*40)*time.Millisecond) // a hedged request, and two round trips
		})
	}
}

func TestUpdateAsksAllPeersOnceTheNearestAreLate(t *testing.T) {
	inCluster(t, "abcde", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].peers.set("bc", takes(2*time.Second))
		began := time.Now()
		if _, err := cl["a"].PutIf(t.Context(), "k", nil, "", replication.LevelQuorum, absent); err != nil {
			t.Fatal(err)
		}
		wantTook(t, began, 50*time.Millisecond)
	})
}

func TestUpdateLeasesASharedKeyOnAllMembers(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["b"].mustPut(t, "k", "", replication.LevelAll)
		cl.appendTo(t, "a", "1")
		synctest.Wait()
		if calls := cl["a"].peers.calls.all(); !slices.Contains(calls, "fence b") || !slices.Contains(calls, "fence c") {
			t.Errorf("got calls %v, want promises of both peers", calls)
		}
	})
}

// The update finds the record on a and c, and learns from b's promise that b lacks it.
func TestFailedConditionCountsOnlyTheReplicasWithTheRecord(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "ac", record("k", "v", at(-9)))
		cl.spoil("c", takes(time.Millisecond))
		isFirst := true
		receipt, err := cl["a"].PutIf(t.Context(), "k", nil, "", 2, func(replication.Meta) (holds bool) {
			holds, isFirst = isFirst, false // the first call decides whether a round is needed
			return holds
		})
		if !errors.As(err, new(*replication.ConditionError)) || receipt.Acks != 2 {
			t.Errorf("got %d acknowledgements and %v, want 2 and a failed condition", receipt.Acks, err)
		}
	})
}

func TestUpdatesOfDifferentKeysShareTheirBatches(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.spoil("bc", takes(2*time.Millisecond))
		var updates sync.WaitGroup
		for i := range 50 {
			updates.Go(func() {
				if _, err := a.PutIf(t.Context(), fmt.Sprint("k", i), nil, "", replication.LevelDefault, func(replication.Meta) bool { return true }); err != nil {
					t.Error(err)
				}
			})
		}
		updates.Wait()
		if got := a.countCalls("write"); got > 6 {
			t.Errorf("got %d calls with records, want at most three to each peer", got)
		}
	})
}

// slowPromises is a store whose promises take 10 ms.
type slowPromises struct{ replication.Store }

func (s slowPromises) PromiseAll(requests []replication.PromiseRequest) []replication.Outcome {
	time.Sleep(10 * time.Millisecond)
	return s.Store.PromiseAll(requests)
}

// The peers complete an update while its prepare message still waits for the coordinator's own store.
func TestQueuedPrepareLeavesNoLeaseBehind(t *testing.T) {
	with := setup{store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
		if id == "a" {
			return slowPromises{s}
		}
		return s
	}}
	inCluster(t, "abc", with, func(t *testing.T, cl cluster) {
		a := cl["a"]
		for _, key := range []string{"other", "k"} { // the first one keeps the store busy
			cl.put(t, "bc", record(key, "v", at(-9)))
			isAbsent := func(current replication.Meta) bool { return current.Version.IsZero() }
			if _, err := a.PutIf(t.Context(), key, nil, "", replication.LevelQuorum, isAbsent); err == nil {
				t.Fatal("the condition held")
			}
		}
		time.Sleep(50 * time.Millisecond)
		rival := at(60)
		rival.Origin = a.origin + 1
		if _, err := a.Replica.HandlePromise(replication.PromiseRequest{Key: "k", Version: rival}); err != nil {
			t.Errorf("got %v, want a promise for another coordinator", err)
		}
	})
}

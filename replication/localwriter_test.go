package replication_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Otherwise a hanging disk would keep in memory every write that the peers have already
// acknowledged.
func TestLocalWriteQueueIsBounded(t *testing.T) {
	inCluster(t, "abc", setup{ownBytes: 10 << 20}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		hang := make(chan struct{})
		release := sync.OnceFunc(func() { close(hang) })
		defer release()
		var given atomic.Int64
		a.store.BeforeApply = func(records []replication.Record) { given.Add(int64(len(records))); <-hang }
		for range 100 {
			if _, err := a.Put(t.Context(), "foo", make([]byte, 1<<20), "", replication.LevelDefault); err != nil {
				t.Fatal(err)
			}
		}
		release()
		synctest.Wait()
		if got := given.Load(); got < 8 || got > 10 {
			t.Errorf("the disk was given %d writes of 1 MiB while it hung and after it, want as many as 10 MiB have room for", got)
		}
	})
}

func TestOneHugeWriteAndSmallOnesDoNotRejectEachOther(t *testing.T) {
	inCluster(t, "a", setup{ownBytes: 2 << 20}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.store.BeforeApply = func([]replication.Record) { time.Sleep(time.Hour) }
		put := func(size int, want replication.Written) {
			t.Helper()
			_, err := a.Put(t.Context(), "foo", make([]byte, size), "", replication.LevelDefault)
			wantWritten(t, err, want)
		}
		put(1, replication.WrittenUnknown) // it waits for the disk
		put(5<<20, replication.WrittenUnknown)
		put(1, replication.WrittenUnknown)
		put(5<<20, replication.WrittenNo)
	})
}

func TestWriteRejectedByAFullLocalQueueWroteNothing(t *testing.T) {
	inCluster(t, "a", setup{ownBytes: 2 << 20}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.store.BeforeApply = func([]replication.Record) { time.Sleep(time.Hour) }
		for _, want := range []replication.Written{replication.WrittenUnknown, replication.WrittenNo} {
			_, err := a.Put(t.Context(), "foo", make([]byte, 3<<20), "", replication.LevelDefault)
			wantWritten(t, err, want)
		}
	})
}

// While all disks are overloaded, slow writes are not a peer's fault. Otherwise all nodes would
// report each other as failed.
func TestSlowPeersAreNotReportedWhileTheLocalDiskIsAsSlow(t *testing.T) {
	for name, tc := range map[string]struct {
		own    time.Duration
		blamed bool
	}{"the own disk is quick": {0, true}, "the own disk is as slow": {2 * time.Second, false}} {
		runInCluster(t, name, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			if tc.own > 0 {
				a.store.BeforeApply = func([]replication.Record) { time.Sleep(tc.own) }
			}
			cl.spoil("bc", takes(2*time.Second))
			a.mustPut(t, "foo", "", replication.LevelQuorum)
			if got := a.members.failures.all(); len(got) > 0 != tc.blamed {
				t.Errorf("got failures %q, want some: %t", got, tc.blamed)
			}
		})
	}
}

// Transferring a value of 64 MiB takes longer than the usual timeouts.
func TestLargeValuesGetLongerTimeouts(t *testing.T) {
	inCluster(t, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.store.BeforeApply = func([]replication.Record) { time.Sleep(6 * time.Second) }
		cl.spoil("bc", takes(6*time.Second))
		receipt, err := a.Put(t.Context(), "foo", make([]byte, 64<<20), "", replication.LevelDefault)
		if err != nil {
			t.Fatalf("64 MiB in 6 s: %v", err)
		}
		wantReceipt(t, receipt, "3/3")
		if _, err := a.Put(t.Context(), "foo", make([]byte, 1<<20), "", replication.LevelDefault); err == nil {
			t.Error("1 MiB in 6 s passed")
		}
		if got := replication.TransferTime(64 << 20); got < 7*time.Second || got > 8*time.Second {
			t.Errorf("64 MiB have %v more", got)
		}
	})
}

// One sync for all of them costs hardly more than for one.
func TestLocalWritesAreBatchedWhileTheDiskIsBusy(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		var turns []int
		a.store.BeforeApply = func(records []replication.Record) {
			turns = append(turns, len(records))
			time.Sleep(10 * time.Millisecond)
		}
		var running sync.WaitGroup
		put := func(writes int) {
			for range writes {
				running.Go(func() {
					if _, err := a.Put(t.Context(), fmt.Sprint("key", rand.Uint64()), []byte("bar"), "", replication.LevelAll); err != nil {
						t.Error(err)
					}
				})
				synctest.Wait()
			}
		}
		put(201)
		time.Sleep(25 * time.Millisecond) // the disk has 200 of them, which are small all the same
		put(5)
		running.Wait()
		if want := []int{1, 200, 5}; !slices.Equal(turns, want) {
			t.Errorf("the disk was given %v writes at a time, want %v", turns, want)
		}
	})
}

// A batch may wait for a key that another node writes.
func TestSlowWriteDoesNotDelayOtherWrites(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.store.BeforeApply = func(records []replication.Record) {
			if records[0].Key == "slow" {
				time.Sleep(500 * time.Millisecond)
			}
		}
		var running sync.WaitGroup
		put := func(key string, within time.Duration) {
			running.Go(func() {
				began := time.Now()
				if _, err := a.Put(t.Context(), key, nil, "", replication.LevelAll); err != nil {
					t.Error(err)
				}
				if took := time.Since(began); took > within {
					t.Errorf("%s took %v, want %v at most", key, took, within)
				}
			})
			synctest.Wait()
		}
		put("slow", 500*time.Millisecond)
		put("quick", 20*time.Millisecond)
		put("second", 20*time.Millisecond)
		running.Wait()
	})
}

// picky is a store that rejects the record of one key.
type picky struct {
	replication.Store
	key string
}

func (p picky) Apply(records []replication.Record) []replication.Outcome {
	outcomes := p.Store.Apply(records)
	for i, r := range records {
		if r.Key == p.key {
			outcomes[i] = replication.Outcome{Err: replication.ErrDiskFull}
		}
	}
	return outcomes
}

func TestLocalDiskErrorFailsOnlyOneWriteOfABatch(t *testing.T) {
	inCluster(t, "a", setup{store: func(_ string, s replication.Store, _ *version.Clock) replication.Store { return picky{s, "2"} }}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.store.BeforeApply = func([]replication.Record) { time.Sleep(10 * time.Millisecond) }
		var running sync.WaitGroup
		for i := range 5 {
			running.Go(func() {
				_, err := a.Put(t.Context(), strconv.Itoa(i), []byte("bar"), "", replication.LevelAll)
				if errors.Is(err, replication.ErrDiskFull) != (i == 2) || err != nil && i != 2 {
					t.Errorf("write %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
		running.Wait()
	})
}

// A newly started node delays its acknowledgements, but does not delay concurrent writes behind
// them.
func TestWritesToAStartingNodeWaitConcurrently(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.Replica.SyncState.Enter(newMembers("a", "ab").View())
		began := time.Now()
		var running sync.WaitGroup
		for i := range 3 {
			running.Go(func() {
				if _, err := a.Put(t.Context(), strconv.Itoa(i), nil, "", replication.LevelAll); !errors.Is(err, replication.ErrNotReady) {
					t.Errorf("got %v, want that nobody has confirmed what it has", err)
				}
			})
			synctest.Wait()
		}
		running.Wait()
		if took := time.Since(began); took < replication.DefaultSilence/4 || took > replication.DefaultSilence*3/4 {
			t.Errorf("three writes at the same time took %v, want half of %v as for one", took, replication.DefaultSilence)
		}
	})
}

// putting starts a Put for each key in order, and returns a function that waits for them.
func putting(t *testing.T, n *node, level replication.Level, keys ...string) *sync.WaitGroup {
	running := new(sync.WaitGroup)
	for _, key := range keys {
		running.Go(func() {
			if _, err := n.Put(t.Context(), key, nil, "", level); err != nil {
				t.Errorf("%s: %v", key, err)
			}
		})
		synctest.Wait()
	}
	return running
}

func TestQueuedWritesAreSentToAllPeersInOneBatch(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		given := make(map[string]*list[int])
		for id, n := range cl {
			sizes := new(list[int])
			given[id] = sizes
			n.store.BeforeApply = func(records []replication.Record) {
				sizes.add(len(records))
				time.Sleep(5 * time.Millisecond)
			}
		}
		putting(t, cl["a"], replication.LevelAll, "first", "second", "third", "fourth").Wait()
		for id, sizes := range given {
			if got, want := sizes.all(), []int{1, 3}; !slices.Equal(got, want) {
				t.Errorf("node %s was given %v writes at a time, want %v", id, got, want)
			}
		}
	})
}

func TestNextWritesWaitForTheReplicasThatTheLastOnesNeed(t *testing.T) {
	for name, tc := range map[string]struct {
		own, b, c time.Duration // how long these replicas take
		level     replication.Level
		want      time.Duration // until the second write leaves; the first client does not come back
	}{
		"the own disk is last":             {own: 4, b: 1, c: 1, level: replication.LevelAll, want: 4 + 4},
		"a peer is last":                   {own: 2, b: 1, c: 3, level: replication.LevelAll, want: 3 + 3},
		"a quorum needs no third":          {own: 2, b: 1, c: 500, level: replication.LevelQuorum, want: 2 + 2},
		"one replica is enough":            {own: 2, b: 500, c: 500, level: replication.LevelOne, want: 2 + 2},
		"a peer is slow":                   {own: 2, b: 1, c: 500, level: replication.LevelAll, want: 8},
		"the own disk is slow, and a peer": {own: 12, b: 1, c: 500, level: replication.LevelAll, want: 20},
		"the own disk is slow, no peer is": {own: 500, b: 1, c: 1, level: replication.LevelAll, want: 20},
	} {
		runInCluster(t, name, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
			a, began := cl["a"], time.Now()
			var left time.Duration
			a.store.BeforeApply = func(records []replication.Record) {
				if records[0].Key == "second" {
					left = time.Since(began)
				}
				time.Sleep(tc.own * time.Millisecond)
			}
			cl.spoil("b", takes(tc.b*time.Millisecond))
			cl.spoil("c", takes(tc.c*time.Millisecond))
			putting(t, a, tc.level, "first", "second").Wait()
			if want := tc.want * time.Millisecond; left != want {
				t.Errorf("the second write left after %v, want %v", left, want)
			}
		})
	}
}

// Half of the clients would otherwise be in every other batch.
func TestBatchWaitsBrieflyForReturningClients(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		sizes := make([]int, 0, 10)
		cl["a"].store.BeforeApply = func(records []replication.Record) {
			sizes = append(sizes, len(records))
			time.Sleep(5 * time.Millisecond)
		}
		var running sync.WaitGroup
		for i := range 4 {
			running.Go(func() {
				for range 3 {
					cl["a"].mustPut(t, strconv.Itoa(i), "bar", replication.LevelAll)
					time.Sleep(time.Duration(1+i) * time.Millisecond)
				}
			})
			synctest.Wait()
		}
		running.Wait()
		if want := []int{1, 4, 4, 3}; !slices.Equal(sizes, want) {
			t.Errorf("the disk was given %v writes at a time, want %v", sizes, want)
		}
	})
}

// Other conditional writes of its key wait for it, and promises expire.
func TestConditionalWriteDoesNotWaitForABatch(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a, began := cl["a"], time.Now()
		a.store.BeforeApply = func([]replication.Record) { time.Sleep(5 * time.Millisecond) }
		cl.spoil("c", takes(500*time.Millisecond))
		others := putting(t, a, replication.LevelAll, "first", "second")
		_, err := a.PutIf(t.Context(), "third", nil, "", replication.LevelQuorum, func(replication.Meta) bool { return true })
		if took := time.Since(began); err != nil || took != 5*time.Millisecond {
			t.Errorf("got %v after %v, want success after 5 ms", err, took)
		}
		others.Wait()
	})
}

func TestPeerErrorFailsOnlyOneWriteOfABatch(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.store.BeforeApply = func([]replication.Record) { time.Sleep(5 * time.Millisecond) }
		a.peers.write = func(id string, records []replication.Record) []replication.Outcome {
			outcomes := cl[id].answers().Write(records)
			for i, r := range records {
				if r.Key == "2" && id == "b" {
					outcomes[i] = replication.Outcome{Err: replication.ErrReadOnly}
				}
			}
			return outcomes
		}
		var running sync.WaitGroup
		for i := range 5 {
			running.Go(func() {
				_, err := a.Put(t.Context(), strconv.Itoa(i), []byte("bar"), "", replication.LevelAll)
				if missed, failed := errors.AsType[*replication.QuorumError](err); failed != (i == 2) || err != nil && len(missed.Causes) != 1 {
					t.Errorf("write %d: got %v, want only that b refuses write 2", i, err)
				}
			})
			synctest.Wait()
		}
		running.Wait()
	})
}

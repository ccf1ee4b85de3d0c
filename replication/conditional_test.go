package replication_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

func absent(current replication.Meta) bool { return current.Version.IsZero() || current.Deleted }

func is(v version.Version) func(replication.Meta) bool {
	return func(current replication.Meta) bool { return current.Version == v && !current.Deleted }
}

// putIf puts value by node id, and returns the version and whether the condition held.
func (cl cluster) putIf(t testing.TB, id, value string, holds func(replication.Meta) bool) (version.Version, bool) {
	t.Helper()
	return cl.putIfAt(t, replication.LevelDefault, id, value, holds)
}

func (cl cluster) putIfAt(t testing.TB, level replication.Level, id, value string, holds func(replication.Meta) bool) (version.Version, bool) {
	t.Helper()
	receipt, err := cl[id].PutIf(t.Context(), "k", []byte(value), "", level, holds)
	refused, isRefused := errors.AsType[*replication.ConditionError](err)
	if err != nil && !isRefused {
		t.Fatalf("put %s by %s: %v", value, id, err)
	}
	if isRefused && refused.Current.Version != receipt.Version {
		t.Errorf("refused with %v, and a receipt for %v", refused.Current, receipt.Version)
	}
	return receipt.Version, !isRefused
}

func TestConditionalWriteSucceedsOnlyIfItsConditionHolds(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		first, held := cl.putIf(t, "a", "1", absent)
		if !held {
			t.Fatal("the first write of a key was refused")
		}
		if now, held := cl.putIf(t, "b", "2", absent); held || now != first {
			t.Errorf("another first write: got %v, held %t", now, held)
		}
		second, held := cl.putIf(t, "b", "2", is(first))
		if !held {
			t.Error("a write of what was read was refused")
		}
		if now, held := cl.putIf(t, "c", "3", is(first)); held || now != second {
			t.Errorf("a write of what has changed: got %v, held %t", now, held)
		}
		cl.wantHeld(t, "k", "2", "abc")
		if _, err := cl["c"].DeleteIf(t.Context(), "k", replication.LevelDefault, is(second)); err != nil {
			t.Error(err)
		}
		if _, held := cl.putIf(t, "a", "4", absent); !held {
			t.Error("the first write of a deleted key was refused")
		}
	})
}

// This holds even if the coordinator has an older record.
func TestConditionIsCheckedAgainstAMajority(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("k", "old", at(-9)))
		cl.put(t, "bc", record("k", "new", at(-8)))
		if _, held := cl.putIf(t, "a", "next", is(at(-9))); held {
			t.Error("written over something newer")
		}
		if now, held := cl.putIf(t, "a", "next", is(at(-8))); !held || now.Counter != 1 {
			t.Errorf("held %t with %v, want it written, and no gap left by the first try", held, now)
		}
	})
}

// A record that made a condition fail is kept even if only one node had it, because a client has
// observed it.
func TestFailedConditionCommitsTheObservedRecord(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("k", "old", at(-9)))
		cl.put(t, "b", record("k", "new", at(-8)))
		cl["a"].members.live("c", false)
		if _, held := cl.putIf(t, "a", "next", is(at(-9))); held {
			t.Error("written over something newer")
		}
		cl.wantHeld(t, "k", "new", "ab")
	})
}

// This holds even if a member with the record is busy with another conditional write.
func TestFailedConditionKeepsTheCommittedVersion(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "bc", record("k", "v", at(-9)))
		other := replication.PromiseRequest{Key: "k", Version: at(-8)}
		if _, err := cl["b"].Replica.HandlePromise(other); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(3*time.Millisecond, func() {
			other.Releases = true
			_, _ = cl["b"].Replica.HandlePromise(other) // it always succeeds
		})
		if now, held := cl.putIf(t, "a", "next", absent); held || now != at(-9) {
			t.Errorf("held %t, and now there is %v, want %v", held, now, at(-9))
		}
	})
}

// No client gets an unknown outcome, even if a replica already has a newer record.
func TestConcurrentConditionalWritesSucceedAtLevelAll(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("abc", takes(time.Millisecond))
		var clients sync.WaitGroup
		for n := range 60 {
			clients.Go(func() {
				_, err := cl[string("abc"[n%3])].PutIf(t.Context(), "k", fmt.Append(nil, n), "", replication.LevelAll, func(replication.Meta) bool { return true })
				if err != nil {
					t.Errorf("client %d: %v", n, err)
				}
			})
		}
		clients.Wait()
	})
}

// Exactly one concurrent create succeeds, and all other clients learn which.
func TestExactlyOneConcurrentCreateSucceeds(t *testing.T) {
	for _, level := range []replication.Level{replication.LevelDefault, replication.LevelAll} {
		t.Run(level.String(), func(t *testing.T) { oneOfManyFirstWritesPasses(t, level) })
	}
}

func oneOfManyFirstWritesPasses(t *testing.T, level replication.Level) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("a", takes(2*time.Millisecond))
		cl.spoil("b", takes(3*time.Millisecond))
		cl.spoil("c", takes(5*time.Millisecond))
		var mu sync.Mutex // guards the two below
		passed, told := 0, make(map[version.Version]int)
		var clients sync.WaitGroup
		for n := range 60 {
			clients.Go(func() {
				v, held := cl.putIfAt(t, level, string("abc"[n%3]), fmt.Sprint(n), absent)
				mu.Lock()
				defer mu.Unlock()
				told[v]++
				if held {
					passed++
				}
			})
		}
		clients.Wait()
		if passed != 1 || len(told) != 1 {
			t.Errorf("%d passed, and were told of %v", passed, told)
		}
	})
}

func TestCompareAndSwapLosesNoIncrement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, increments = 6, 50
		cl := newCluster(t, "abc", setup{skew: map[string]time.Duration{"b": 200 * time.Millisecond, "c": -200 * time.Millisecond}})
		cl.spoil("abc", takes(time.Millisecond))
		cl.putIf(t, "a", "0", absent)
		began := time.Now()
		var running sync.WaitGroup
		for n := range clients {
			running.Go(func() {
				id := string("abc"[n%3])
				for done := 0; done < increments; {
					record, receipt, err := cl[id].Get(t.Context(), "k", replication.LevelDefault)
					if err != nil {
						t.Error(err)
						return
					}
					var count int
					fmt.Sscan(string(record.Value), &count)
					if _, held := cl.putIf(t, id, fmt.Sprint(count+1), is(receipt.Version)); held {
						done++
					}
				}
			})
		}
		running.Wait()
		t.Logf("took %v", time.Since(began))
		cl.wantHeld(t, "k", fmt.Sprint(clients*increments), "abc")
	})
}

// The conditional write that holds the promise has then seen all earlier writes.
func TestPlainWriteIsStampedAboveAPromise(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.promise(t, "abc")
		receipt, err := cl["a"].Put(t.Context(), "k", []byte("v"), "", replication.LevelDefault)
		if err != nil || receipt.Version.Compare(at(60)) < 0 {
			t.Errorf("got %v, %v, want a version above %v", receipt.Version, err, at(60))
		}
		wantReceipt(t, receipt, "3/3")
		cl["a"].Close()
		if got := cl["a"].store.Seen(); !got.Has(version.Dot{Origin: 1, Counter: 1}) {
			t.Errorf("the first version has left a gap: %v", got)
		}
	})
}

// The write must be stamped above each promise that is made in the meantime.
func TestPlainWriteIsStampedAboveEachNewPromise(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for _, id := range []string{"b", "c"} {
			store, rounds := cl[id].store, 0
			store.BeforeApply = func([]replication.Record) {
				if rounds++; rounds <= 2 {
					if _, err := store.Promise("k", at(60*rounds)); err != nil {
						t.Error(err)
					}
				}
			}
		}
		receipt := cl["a"].mustPut(t, "k", "v", replication.LevelDefault)
		if receipt.Version.Compare(at(120)) < 0 {
			t.Errorf("acknowledged at %v, below what was promised", receipt.Version)
		}
		cl.wantHeld(t, "k", "v", "abc")
	})
}

// Members that have not promised may have accepted an older record.
func TestPromisesMustComeFromAMajorityOfTheFinalRoster(t *testing.T) {
	inCluster(t, "abcde", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.rosters("abc")
		a.peers.answered = func(what, _ string) {
			if what == "write" {
				a.members.rosters("ade")
			}
		}
		cl.putIf(t, "a", "v", absent)
		if a.count("fence d")+a.count("fence e") == 0 {
			t.Error("no new member was asked for a promise")
		}
	})
}

// Sending it again would undo another client's write.
func TestPlainWriteIsNotResentOnceAMajorityHasIt(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.promise(t, "c")
		receipt, err := cl["a"].Put(t.Context(), "k", []byte("v"), "", replication.LevelDefault)
		if err != nil || receipt.Version.Compare(at(60)) > 0 {
			t.Errorf("got %v, %v, want a version below %v", receipt.Version, err, at(60))
		}
		wantReceipt(t, receipt, "2/3 missing node-c")
	})
}

// fencedOff returns three nodes. Only one has a record, and the other two have promised a higher
// ballot.
func fencedOff(t *testing.T) cluster {
	t.Helper()
	cl := newCluster(t, "abc", setup{})
	cl.put(t, "a", record("k", "v", at(1)))
	cl.promise(t, "bc")
	return cl
}

// A record that only one node has is returned and kept.
func TestReadCommitsARecordAbovePromises(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := fencedOff(t)
		got, receipt, err := cl["a"].Get(t.Context(), "k", replication.LevelAll)
		if err != nil || string(got.Value) != "v" || got.Version != receipt.Version || got.Version.Compare(at(60)) < 0 {
			t.Errorf("got %q at %v, %v", got.Value, got.Version, err)
		}
		cl.wantHeld(t, "k", "v", "abc")
	})
}

// At any read level, the rewritten record requires a majority and is not an early write.
func TestReadNeedsAMajorityToRewriteARecord(t *testing.T) {
	inCluster(t, "abcde", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("k", "v", at(1)))
		cl.promise(t, "bcde")
		_, receipt, err := cl["a"].Get(t.Context(), "k", 2)
		if err != nil {
			t.Fatal(err)
		}
		wantReceipt(t, receipt, "3/5")
	})
}

// Close waits for such a read like for any other request.
func TestCloseWaitsForAReadThatHasToAgree(t *testing.T) {
	for after := range 40 {
		synctest.Test(t, func(t *testing.T) {
			cl := fencedOff(t)
			cl.spoil("bc", takes(5*time.Millisecond))
			var ended atomic.Bool
			var reading sync.WaitGroup
			reading.Go(func() {
				_, _, _ = cl["a"].Get(t.Context(), "k", replication.LevelAll) // whatever it finds
				ended.Store(true)
			})
			synctest.Sleep(time.Duration(after) * time.Millisecond)
			cl["a"].Close()
			synctest.Wait()
			if !ended.Load() {
				t.Errorf("closed after %d ms, while a read was under way", after)
			}
			reading.Wait()
		})
	}
}

// A pulled record below a promise is committed through consensus instead of being applied directly.
func TestPullCommitsARecordAbovePromises(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := fencedOff(t)
		cl["c"].store.Revert(record("k", "older", at(0)))
		_, stop := cl["b"].catchUp()
		time.Sleep(5 * time.Second)
		stop()
		cl.wantHeld(t, "k", "v", "abc")
		if held, err := cl["b"].store.Lookup("k"); err != nil || held.Version.Compare(at(60)) < 0 {
			t.Errorf("b has %v, %v, below what it promised", held.Version, err)
		}
		if missing := cl["a"].store.Seen().Missing(cl["b"].store.Seen()); missing > 0 {
			t.Errorf("the pull was not completed: %d writes are missing", missing)
		}
	})
}

// A committed record keeps its version despite promises, because its client may use that version in
// a condition.
func TestPullKeepsACommittedVersionDespitePromises(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "ac", record("k", "v", at(1)))
		cl.promise(t, "b")
		_, stop := cl["b"].catchUp()
		time.Sleep(5 * time.Second)
		stop()
		for _, id := range []string{"a", "b", "c"} {
			if held, err := cl[id].store.Lookup("k"); err != nil || held.Version != at(1) {
				t.Errorf("%s has %v, %v, want %v", id, held.Version, err, at(1))
			}
		}
	})
}

// slowAdopt is a store whose Adopt takes as long as a sync.
type slowAdopt struct{ replication.Store }

func (s slowAdopt) Adopt(r replication.Record) replication.Outcome {
	time.Sleep(20 * time.Millisecond)
	return s.Store.Adopt(r)
}

// After a crash, a horizon rejects every record that the node has missed. One at a time, these records
// would take 20 seconds.
func TestRecordsBelowAHorizonArePulledConcurrently(t *testing.T) {
	slow := func(_ string, s replication.Store, _ *version.Clock) replication.Store { return slowAdopt{s} }
	inCluster(t, "abc", setup{store: slow}, func(t *testing.T, cl cluster) {
		const records = 1000
		for n := range records {
			cl.put(t, "ac", record(fmt.Sprint("k", n), "v", at(n+1)))
		}
		if _, err := cl["b"].store.Promise("other", at(records+1)); err != nil {
			t.Fatal(err)
		}
		cl["b"].store.LosePromises(time.Millisecond)
		cl["b"].syncer(t)
		time.Sleep(5 * time.Second)
		for n := range records {
			if held, err := cl["b"].store.Lookup(fmt.Sprint("k", n)); err != nil || held.Version != at(n+1) {
				t.Fatalf("record %d: got %v, %v, want %v", n, held.Version, err, at(n+1))
			}
		}
	})
}

func TestExpiryBelowAHorizonLeavesNoGapsInTheSeenSet(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		for n := range 20 {
			if _, err := a.PutWithTTL(t.Context(), time.Second, fmt.Sprint("k", n), nil, "", replication.LevelDefault, nil); err != nil {
				t.Fatal(err)
			}
		}
		cl.appendTo(t, "a", "promised")
		a.store.LosePromises(time.Millisecond)
		a.syncer(t)
		time.Sleep(10 * time.Second)
		last, seen := a.mustPut(t, "last", "v", replication.LevelDefault).Version.Dot, a.store.Seen()
		if keys := a.store.Len(); keys != 2 {
			t.Errorf("%d keys are left, want 2", keys)
		}
		for dot := last; dot.Counter > 0; dot.Counter-- {
			if !seen.Has(dot) {
				t.Fatalf("dot %d is missing in %v", dot.Counter, seen)
			}
		}
	})
}

// After a crash, a horizon rejects the tombstone of every older value. One at a time, these tombstones
// would take more than 20 seconds.
func TestValuesBelowAHorizonExpireConcurrently(t *testing.T) {
	slow := func(_ string, s replication.Store, _ *version.Clock) replication.Store { return slowStore{s} }
	inCluster(t, "a", setup{store: slow}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		for n := range 200 {
			if _, err := a.PutWithTTL(t.Context(), time.Minute, fmt.Sprint("k", n), nil, "", replication.LevelDefault, nil); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		cl.appendTo(t, "a", "promised")
		a.store.LosePromises(time.Millisecond)
		a.syncer(t)
		time.Sleep(5 * time.Second)
		if backlog := a.ExpiryBacklog(); backlog != 0 {
			t.Errorf("got a backlog of %d values, want none", backlog)
		}
	})
}

// At level one, such a node acknowledges only records that its disk has stored.
func TestNodeWithLostPromisesAcknowledgesOnlyStoredWrites(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.spoil("bc", refuses)
		_, stop := a.catchUp() // it has compared its data with no other node
		defer stop()
		time.Sleep(time.Second)
		if _, err := a.Put(t.Context(), "k", []byte("v"), "", replication.LevelOne); err != nil {
			t.Errorf("a write at level one: %v", err)
		}
		a.store.FailWrites(replication.ErrReadOnly)
		if _, err := a.Put(t.Context(), "k", []byte("w"), "", replication.LevelOne); err == nil {
			t.Error("a write that the disk refused was acknowledged")
		}
	})
}

// This holds even though the node has stored the record.
func TestNodeWithLostPromisesDoesNotCountTowardAQuorum(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["b"].Replica.SyncState.Enter(cl["b"].members.View())
		cl.spoil("c", refuses)
		_, err := cl["a"].Put(t.Context(), "k", []byte("v"), "", replication.LevelQuorum)
		wantWritten(t, err, replication.WrittenUnknown)
	})
}

// A large write stays in flight for longer, so it can be older than a promise that a node has lost
// even after smaller writes have finished.
func TestNodeWithLostPromisesRejectsLargeWritesForLonger(t *testing.T) {
	inCluster(t, "abc", setup{blank: "c"}, func(t *testing.T, cl cluster) {
		c := cl["c"]
		if err := c.state.SaveState("life", []byte("1")); err != nil { // its data was given up
			t.Fatal(err)
		}
		c.Close()
		c.start(t)
		s, stop := c.catchUp()
		defer stop()
		large := record("large", strings.Repeat("v", 17<<20), at(1)) // which takes 2 s longer
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if s.Synced() {
				break
			}
		}
		if got := c.Replica.Write([]replication.Record{record("small", "v", at(1))}); got[0].Err != nil {
			t.Errorf("a small write once the node is synced: %v", got[0].Err)
		}
		if got := c.Replica.Write([]replication.Record{large}); !errors.Is(got[0].Err, replication.ErrNotReady) {
			t.Errorf("a large one: got %v, want that it does not count yet", got[0].Err)
		}
		time.Sleep(replication.TransferTime(len(large.Value)))
		if got := c.Replica.Write([]replication.Record{large}); got[0].Err != nil {
			t.Errorf("a large one later: %v", got[0].Err)
		}
	})
}

// The second delivery is rejected because of a newer record, but the first may have succeeded.
func TestConditionalWriteDeliveredTwiceHasAnUnknownOutcome(t *testing.T) {
	for name, promotes := range map[string]bool{"by the network": false, "at learners that were promoted": true} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			if promotes {
				a.members.rosters("a")
			}
			a.store.BeforeApply = func([]replication.Record) {
				a.store.BeforeApply = nil
				if _, err := a.store.Promise("k", at(60)); err != nil {
					t.Error(err)
				}
			}
			a.peers.write = func(id string, records []replication.Record) []replication.Outcome {
				replica := cl[id].answers()
				first := replica.Write(records)
				_, _ = cl[id].store.Promise("k", at(60)) // when it is asked again, it has promised that already
				replica.Write([]replication.Record{record("k", "newer", at(60))})
				if promotes {
					a.members.rosters("abc")
					return first
				}
				outcomes := replica.Write(records)
				outcomes[0].Twice = true
				return outcomes
			}
			// The condition holds again, but is not asked again: the write could take effect twice.
			_, err := a.PutIf(t.Context(), "k", []byte("v"), "", replication.LevelDefault, func(replication.Meta) bool { return true })
			wantWritten(t, err, replication.WrittenUnknown)
		})
	}
}

func TestRestoreCommitsARecordAbovePromises(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.promise(t, "abc")
		restore, err := cl["a"].Restore(t.Context(), replication.RestoreOptions{})
		if err == nil {
			err = restore.Apply(t.Context(), []replication.Record{record("k", "v", at(1))})
		}
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // a majority ends it
		cl.wantHeld(t, "k", "v", "abc")
	})
}

func TestConditionalWriteNeedsAMajority(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		_, err := cl["a"].PutIf(t.Context(), "k", nil, "", replication.LevelOne, absent)
		if !errors.Is(err, replication.ErrBadLevel) {
			t.Errorf("at level one: got %v", err)
		}
		cl.spoil("bc", refuses)
		_, err = cl["a"].PutIf(t.Context(), "k", nil, "", replication.LevelDefault, absent)
		if missed := wantMissed(t, err, "need 2, alive 1, known 3, acks 1, written no"); !missed.Conditional {
			t.Error("it does not say that a lower level is of no use")
		}
		cl.wantHeld(t, "k", "nothing", "abc")
	})
}

// A node that has lost its promises waits for this long before it counts.
func TestConditionalWriteStopsSendingAtItsTimeout(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].peers.lost = func(ctx context.Context, what, id string) error {
			if what == "write" && id == "c" {
				return freezes(ctx)
			}
			return nil
		}
		began := time.Now()
		cl.putIf(t, "a", "v", absent)
		cl["a"].Close()
		wantTook(t, began, replication.DefaultTimeout)
	})
}

// The write's own next round finds it, or its outcome is unknown.
func TestConditionalWriteOnAMinorityIsFoundOrReportedAsUnknown(t *testing.T) {
	for _, refusing := range []string{"bc", "abc"} {
		t.Run(refusing, func(t *testing.T) { testFewTook(t, refusing) })
	}
}

func testFewTook(t *testing.T, refusing string) {
	synctest.Test(t, func(t *testing.T) {
		// The replica that gets the first record has just promised something above it.
		above := make(map[string]bool)
		var mu sync.Mutex // guards above
		cl := newCluster(t, "abc", setup{store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
			s.(*storetest.Memory).BeforeApply = func(records []replication.Record) {
				mu.Lock()
				defer mu.Unlock()
				if strings.Contains(refusing, id) && !above[id] {
					above[id] = true
					v := records[0].Version
					v.Wall += 1000
					if err := s.PromiseAll([]replication.PromiseRequest{{Key: "k", Version: v}})[0].Err; err != nil {
						t.Error(err)
					}
				}
			}
			return s
		}})
		receipt, err := cl["a"].PutIf(context.Background(), "k", []byte("v"), "", replication.LevelDefault, absent)
		if err != nil {
			t.Fatal(err)
		}
		cl.wantHeld(t, "k", "v", "abc")
		if r, err := cl["b"].store.Get("k"); err != nil || r.Version != receipt.Version {
			t.Errorf("got %v, %v, and a receipt for %v", r.Version, err, receipt.Version)
		}
		cl["a"].Close()
		if got := cl["a"].store.Seen(); !got.Has(version.Dot{Origin: 1, Counter: 1}) {
			t.Errorf("the first round has left a gap: %v", got)
		}
	})
}

// This applies if the coordinator has the early write.
func TestConditionalWriteOverAnEarlyWriteNeedsOneRound(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for _, id := range []string{"a", "b"} {
			receipt := cl["a"].mustPut(t, "k", "early", replication.LevelOne)
			synctest.Wait()
			if _, held := cl.putIf(t, id, "next", is(receipt.Version)); !held {
				t.Errorf("node %s: the condition did not hold", id)
			}
			synctest.Wait()
			asked := 0
			for _, call := range cl[id].peers.calls.all() {
				if strings.HasPrefix(call, "fence") {
					asked++
				}
			}
			if want := map[string]int{"a": 2, "b": 4}[id]; asked != want { // a prepare and a release; b asks both peers
				t.Errorf("node %s asked others %d times for a promise, want %d", id, asked, want)
			}
		}
	})
}

// This holds even if the coordinator lacks the early write.
func TestConditionalWriteOverAnEarlyWriteCausesNoConflict(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].peers.set("b", refuses)
		cl["a"].mustPut(t, "k", "early", replication.LevelOne)
		synctest.Wait()
		cl.putIf(t, "b", "next", func(replication.Meta) bool { return true })
		if got := cl.losers(t, "c", "k"); len(got) > 0 {
			t.Errorf("got %q as lost", got)
		}
	})
}

// Its promises have expired by then, and the coordinators that waited for it have proceeded.
func TestConditionalWriteThatWasPausedWritesNothing(t *testing.T) {
	for name, pause := range pauses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ahead := new(atomic.Int64)
				cl := newCluster(t, "abc", setup{jumps: ahead})
				_, err := cl["a"].PutIf(t.Context(), "foo", []byte("bar"), "", replication.LevelAll, func(replication.Meta) bool {
					pause(ahead)
					return true
				})
				wantWritten(t, err, replication.WrittenNo)
				synctest.Wait()
				cl.wantHeld(t, "foo", "nothing", "abc")
			})
		})
	}
}

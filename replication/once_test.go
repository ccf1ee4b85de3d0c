package replication_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

var majorityLevels = []replication.Level{replication.LevelDefault, replication.LevelQuorum, replication.LevelAll}

// delayedPut starts a Put of k through a. Node a stores the record immediately, and the other nodes
// half a second later. The returned function waits for the result.
func (cl cluster) delayedPut(t *testing.T, value string, level replication.Level) (wait func() replication.Receipt) {
	cl["a"].peers.set("bc", takes(time.Second/2))
	var receipt replication.Receipt
	var running sync.WaitGroup
	running.Go(func() {
		var err error
		if receipt, err = cl["a"].Put(t.Context(), "k", []byte(value), "", level); err != nil {
			t.Errorf("put: %v", err)
		}
	})
	time.Sleep(time.Millisecond)
	cl["a"].peers.set("bc", nil)
	return func() replication.Receipt { running.Wait(); synctest.Wait(); return receipt }
}

// hearsPromiseLate delays the promises of one peer, so that n's updates read from the other replicas.
func (n *node) hearsPromiseLate(peer string) {
	setHook(n.peers, &n.peers.lost, func(ctx context.Context, what, id string) error {
		switch {
		case what != "fence":
			return nil
		case id == peer:
			return takes(150 * time.Millisecond)(ctx)
		}
		return takes(51 * time.Millisecond)(ctx) // after the hedged request, so that both peers promise
	})
}

// appendTo appends text to the value of k through a node, and returns the value that it found.
func (cl cluster) appendTo(t *testing.T, id, text string) (found string) {
	t.Helper()
	cl.mustUpdate(t, id, func(r replication.Record) (replication.Record, bool) {
		found = string(r.Value)
		return replication.Record{Value: []byte(found + text)}, true
	})
	return found
}

func TestWriteDoesNotUndoAnUpdateThatHasSeenIt(t *testing.T) {
	for _, level := range majorityLevels {
		runInCluster(t, level.String(), "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
			wait := cl.delayedPut(t, "set", level)
			cl["b"].hearsPromiseLate("c")
			if found := cl.appendTo(t, "b", "+update"); found != "set" {
				t.Fatalf("the update found %q, want the value of the write", found)
			}
			receipt := wait()
			cl.wantHeld(t, "k", "set+update", "abc")
			if current, _ := cl["a"].store.Lookup("k"); receipt.Version == current.Version {
				t.Errorf("the write got the ETag of the update, %v", current.Version)
			}
		})
	}
}

func TestWriteFollowsAnUpdateThatHasNotSeenIt(t *testing.T) {
	for _, level := range majorityLevels {
		runInCluster(t, level.String(), "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
			wait := cl.delayedPut(t, "set", level)
			cl["b"].hearsPromiseLate("a")
			if found := cl.appendTo(t, "b", "+update"); found != "" {
				t.Fatalf("the update found %q, want no value", found)
			}
			receipt := wait()
			cl.wantHeld(t, "k", "set", "abc")
			if current, _ := cl["a"].store.Lookup("k"); receipt.Version != current.Version {
				t.Errorf("the write got the ETag %v, but its value is at %v", receipt.Version, current.Version)
			}
		})
	}
}

func TestWriteThatWasOverwrittenDoesNotReturn(t *testing.T) {
	for _, level := range majorityLevels {
		for _, updates := range []bool{false, true} {
			runInCluster(t, fmt.Sprint(level, ", update: ", updates), "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
				wait, want := cl.delayedPut(t, "first", level), "second"
				cl["b"].mustPut(t, "k", want, replication.LevelAll)
				if updates {
					want = cl.appendTo(t, "b", "+update") + "+update"
				}
				wait()
				cl.wantHeld(t, "k", want, "abc")
			})
		}
	}
}

// The current record is 20 minutes ahead of the write, which is more than its version can express.
func TestWriteReportsAnUnknownOutcomeIfItsRootIsOutOfRange(t *testing.T) {
	with := setup{instantProbes: true, skew: map[string]time.Duration{"b": 20 * time.Minute}}
	inCluster(t, "abc", with, func(t *testing.T, cl cluster) {
		cl["a"].peers.set("bc", takes(time.Second/2))
		time.AfterFunc(time.Millisecond, func() {
			cl["a"].peers.set("bc", nil)
			cl["b"].hearsPromiseLate("c")
			cl.appendTo(t, "b", "+update")
		})
		_, err := cl["a"].Put(t.Context(), "k", []byte("set"), "", replication.LevelDefault)
		wantWritten(t, err, replication.WrittenUnknown)
		cl.wantHeld(t, "k", "set+update", "abc")
	})
}

func TestProbedWriteIsSentOnceAboveTheVersionOfAMajority(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "bc", record("k", "from a clock that is ahead", at(3600)))
		a := cl["a"]
		a.mustPut(t, "k", "new", replication.LevelAll)
		cl.wantHeld(t, "k", "new", "abc")
		if probes, writes := a.askedFor("probe"), a.askedFor("write"); probes != 1 || writes != 2 {
			t.Errorf("sent %v, want one probe and one write to each peer", a.peers.calls.all())
		}
	})
}

// writeConcurrently starts a Put or Delete for each record while an earlier write is in flight, so that they share a
// round.
func (cl cluster) writeConcurrently(t *testing.T, records ...replication.Record) []replication.Result {
	cl.spoil("bc", takes(time.Millisecond))
	a := cl["a"]
	results := make([]replication.Result, len(records))
	var running sync.WaitGroup
	running.Go(func() { a.mustPut(t, "earlier", "v", replication.LevelDefault) })
	time.Sleep(time.Microsecond)
	for i, r := range records {
		running.Go(func() {
			w := replication.Write{Key: r.Key, Value: r.Value, Delete: r.Deleted}
			results[i].Receipt, results[i].Err = a.Write(t.Context(), w)
		})
	}
	running.Wait()
	return results
}

func TestWritesInOneBatchShareAProbe(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		var records []replication.Record
		for i := range 50 {
			records = append(records, replication.Record{Key: fmt.Sprint("k", i)})
		}
		for _, result := range cl.writeConcurrently(t, records...) {
			if result.Err != nil {
				t.Fatal(result.Err)
			}
		}
		if got := cl["a"].askedFor("probe"); got != 2 {
			t.Errorf("sent %d probes, want one for the earlier write and one for the batch", got)
		}
	})
}

func TestProbeAsksTheNearestPeer(t *testing.T) {
	for near, far := range map[string]string{"b": "c", "c": "b"} {
		runInCluster(t, near, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.peers.set(near, takes(time.Millisecond))
			a.peers.set(far, takes(40*time.Millisecond))
			a.mustPut(t, "k", "measures the latencies", replication.LevelAll)
			for range 4 {
				began := time.Now()
				a.mustPut(t, "k", "v", replication.LevelQuorum)
				wantTook(t, began, 2*time.Millisecond)
			}
		})
	}
}

func TestWriteWhoseProbeFailsHasNoEffect(t *testing.T) {
	for name, tc := range map[string]struct {
		link link
		took time.Duration
	}{"refused": {refuses, 2 * soon}, "silent": {freezes, 1850 * time.Millisecond}} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.spoil("bc", tc.link)
			began := time.Now()
			_, err := cl["a"].Put(t.Context(), "k", []byte("v"), "", replication.LevelDefault)
			missed := wantMissed(t, err, "need 2, alive 1, known 3, acks 0, written no")
			wantTook(t, began, tc.took)
			if len(missed.Causes) != 2 || missed.Causes[0].Self {
				t.Errorf("got the causes %v, want one for each peer", missed.Causes)
			}
			cl.wantHeld(t, "k", "nothing", "abc")
		})
	}
}

func TestWriteReplacesACorruptRecordFromTheFuture(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("k", "old", at(3600)))
		cl["a"].store.Damage("k")
		cl["a"].mustPut(t, "k", "new", replication.LevelDefault)
		cl.wantHeld(t, "k", "new", "a")
	})
}

func TestDefaultWriteFollowsAnEarlyWriteThatItsProbeMissed(t *testing.T) {
	inCluster(t, "abc", setup{skew: map[string]time.Duration{"c": time.Hour}}, func(t *testing.T, cl cluster) {
		cl["c"].peers.set("ab", refuses)
		cl["c"].mustPut(t, "k", "early", replication.LevelOne)
		cl["a"].peers.set("c", takes(time.Millisecond))
		cl["a"].mustPut(t, "other", "measures the latencies", replication.LevelAll)
		cl["a"].mustPut(t, "k", "later", replication.LevelDefault)
		cl.wantHeld(t, "k", "later", "abc")
	})
}

// The clock of a is behind by more than the age at which tombstones are collected.
func TestDefaultWriteFollowsATombstoneThatOnlyOneReplicaStillHas(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", tombstone("k", at(3600)))
		cl["a"].drop(t, "k", at(3600))
		cl["b"].drop(t, "k", at(3600))
		cl["a"].peers.set("c", takes(time.Millisecond))
		cl["a"].mustPut(t, "other", "measures the latencies", replication.LevelAll)
		cl["a"].mustPut(t, "k", "later", replication.LevelDefault)
		cl.wantHeld(t, "k", "later", "abc")
	})
}

func TestUpdateSeesAWriteThatCompletedBeforeItStarted(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["b"].mustPut(t, "k", "old", replication.LevelAll)
		// The promises for a first update are made immediately, but their replies are delayed.
		cl["a"].peers.lost = func(ctx context.Context, what, _ string) error {
			if what == "fence" {
				return takes(100 * time.Millisecond)(ctx)
			}
			return nil
		}
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { cl.appendTo(t, "a", "+first") })
		time.Sleep(10 * time.Millisecond)
		cl["b"].peers.set("a", notSent) // so that the first update still finds the old value
		cl["b"].mustPut(t, "k", "new", replication.LevelQuorum)
		if found := cl.appendTo(t, "a", "+second"); found != "new" {
			t.Errorf("the second update found %q, want the value that was acknowledged before it started", found)
		}
	})
}

func TestClientsOfAHotKeyKeepSharingOneRound(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const clients, each = 16, 10
		cl.spoil("abc", takes(time.Millisecond))
		var running sync.WaitGroup
		for i := range clients {
			running.Go(func() {
				for range each {
					time.Sleep(time.Duration(1+i) * 10 * time.Microsecond) // the client's own round trip
					cl.increment(t, "a")
				}
			})
		}
		running.Wait()
		cl.wantHeld(t, "k", fmt.Sprint(clients*each), "a")
		if rounds := cl["a"].askedFor("write") / 2; rounds > each+2 {
			t.Errorf("took %d rounds, want about %d", rounds, each)
		}
	})
}

func TestPlainWriteDoesNotShortenTheLeaseOfAnUpdate(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		replica, other := cl["a"].Replica, at(3)
		other.Origin++
		if _, err := replica.HandlePromise(replication.PromiseRequest{Key: "k", Version: at(1)}); err != nil {
			t.Fatal(err)
		}
		replica.Write([]replication.Record{record("k", "through the same coordinator", at(2))})
		time.Sleep(100 * time.Millisecond)
		if _, err := replica.HandlePromise(replication.PromiseRequest{Key: "k", Version: other}); !errors.Is(err, replication.ErrFenced) {
			t.Errorf("another proposer got %v, want it to be rejected during the lease", err)
		}
	})
}

func TestStalePrepareDoesNotReleaseTheLeaseOfALaterRound(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		replica, other := cl["a"].Replica, at(3)
		other.Origin++
		if _, err := replica.HandlePromise(replication.PromiseRequest{Key: "k", Version: at(2)}); err != nil {
			t.Fatal(err)
		}
		for _, ballot := range []version.Version{at(1), at(2), other} {
			if _, err := replica.HandlePromise(replication.PromiseRequest{Key: "k", Version: ballot}); !errors.Is(err, replication.ErrFenced) {
				t.Errorf("ballot %v: got %v, want it to be rejected during the lease", ballot, err)
			}
		}
	})
}

func TestUpdateWaitsForPausedPeersUntilItsDeadline(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a, calls := cl["a"], 0
		cl.mustUpdate(t, "a", func(replication.Record) (replication.Record, bool) {
			if calls++; calls == 2 { // between the two phases
				a.peers.set("bc", takes(3*time.Second))
			}
			return replication.Record{Value: []byte("v")}, true
		})
		cl.wantHeld(t, "k", "v", "a")
	})
}

func TestUpdateThatMayBeStoredIsNeverReportedAsNotReady(t *testing.T) {
	inCluster(t, "abc", refusing("bc"), func(t *testing.T, cl cluster) {
		a := cl["a"]
		var rejections atomic.Int32
		a.peers.answered = func(what, _ string) {
			if what == "write" && rejections.Add(1) == 2 { // the node loses its roster before the next round
				time.AfterFunc(time.Microsecond, func() { a.members.rosters() })
			}
		}
		_, err := a.Update(t.Context(), "k", replication.LevelDefault, func(replication.Record) (replication.Record, bool) {
			return replication.Record{Value: []byte("v")}, true
		})
		cl.wantHeld(t, "k", "v", "a")
		if wantWritten(t, err, replication.WrittenUnknown); errors.Is(err, replication.ErrNotReady) {
			t.Errorf("got %v, which invites a retry", err)
		}
	})
}

func TestTheTTLOfAConditionalWriteStartsWhenItIsApplied(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const wait, ttl = 500 * time.Millisecond, 100 * time.Millisecond
		a, began := cl["a"], time.Now()
		a.peers.set("bc", takes(wait))
		receipt, err := a.PutWithTTL(t.Context(), ttl, "k", []byte("v"), "", replication.LevelDefault, absent)
		if want := began.Add(wait + ttl).UnixMilli(); err != nil || receipt.ExpiresAt != want {
			t.Errorf("expires at %d with error %v, want %d", receipt.ExpiresAt, err, want)
		}
	})
}

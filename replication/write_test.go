package replication_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestWriteReachesAllLiveMembersAtItsVersion(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		receipt, err := cl["a"].Put(t.Context(), "foo", []byte("bar"), "text/css", replication.LevelOne)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		cl.wantHeld(t, "foo", "bar", "abc")
		for id, n := range cl {
			r, err := n.store.Get("foo")
			if err != nil || r.Version != receipt.Version || r.ContentType != "text/css" {
				t.Errorf("node %s has %v %q, %v, want %v text/css", id, r.Version, r.ContentType, err, receipt.Version)
			}
			if !n.store.Seen().Has(receipt.Version.Dot) {
				t.Errorf("node %s has not seen the dot of a write that it took", id)
			}
		}
	})
}

func TestDeleteWritesATombstoneWhetherOrNotThereIsAValue(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "b", record("foo", "bar", at(-9)))
		for _, key := range []string{"foo", "never"} {
			receipt := cl["a"].mustDelete(t, key, replication.LevelAll)
			wantReceipt(t, receipt, "3/3")
			cl.wantHeld(t, key, "gone", "abc")
		}
	})
}

// However a peer misbehaves, the write loses only that peer's acknowledgement.
func TestWriteLosesOnlyTheAcknowledgementOfAFaultyPeer(t *testing.T) {
	nonsense := func(outcomes ...replication.Outcome) func(cl cluster) {
		return func(cl cluster) {
			write := func(id string, records []replication.Record) []replication.Outcome {
				if id == "c" {
					return outcomes
				}
				return cl[id].Replica.Write(records)
			}
			cl["a"].peers.write = write
			cl.spoil("c", takes(soon))
		}
	}
	fails := func(err error) func(cl cluster) {
		return func(cl cluster) {
			cl["c"].store.FailWrites(err)
			cl.spoil("c", takes(soon))
		}
	}
	for name, row := range map[string]struct {
		spoil func(cl cluster)
		// The time until success at the default level, and until failure at level all.
		byDefault, all time.Duration
		reported       bool // to Members, as having failed
	}{
		"refuses":       {func(cl cluster) { cl.spoil("c", refuses) }, soon, soon, true},
		"is frozen":     {func(cl cluster) { cl.spoil("c", freezes) }, gracePeriod, 5 * time.Second, true},
		"is slow":       {func(cl cluster) { cl.spoil("c", takes(2*time.Second)) }, gracePeriod, 2 * time.Second, true},
		"says nothing":  {nonsense(), soon, soon, true},
		"says too much": {nonsense(replication.Outcome{}, replication.Outcome{}), soon, soon, true},
		"took nothing":  {nonsense(replication.Outcome{}), soon, soon, true},
		"went back":     {nonsense(replication.Outcome{Current: replication.Meta{Version: at(-9)}}), soon, soon, true},
		"disk full":     {fails(replication.ErrDiskFull), soon, soon, false},
		"disk latched":  {fails(replication.ErrReadOnly), soon, soon, false},
	} {
		t.Run(name, func(t *testing.T) {
			put := func(t *testing.T, level replication.Level, took time.Duration) (cluster, replication.Receipt, error) {
				cl := newCluster(t, "abc", setup{})
				row.spoil(cl)
				start := time.Now()
				receipt, err := cl["a"].Put(t.Context(), "foo", []byte("bar"), "", level)
				wantTook(t, start, took)
				return cl, receipt, err
			}
			synctest.Test(t, func(t *testing.T) {
				cl, receipt, err := put(t, replication.LevelDefault, row.byDefault)
				if err != nil {
					t.Fatal(err)
				}
				wantReceipt(t, receipt, "2/3 missing node-c")
				cl.wantHeld(t, "foo", "bar", "ab")
				if row.byDefault == gracePeriod { // a member is down only after the full timeout
					clientRequests["put"].repeatFor(t, cl["a"], replication.DefaultSilence)
				}
				if failures := cl["a"].members.failures.all(); (len(failures) > 0) != row.reported {
					t.Errorf("reported as failed: got %q, want any %v", failures, row.reported)
				}
			})
			synctest.Test(t, func(t *testing.T) {
				_, receipt, err := put(t, replication.LevelQuorum, 0)
				if err != nil {
					t.Fatal(err)
				}
				if receipt.Acks != 2 {
					t.Errorf("acknowledgements: got %d, want 2", receipt.Acks)
				}
			})
			synctest.Test(t, func(t *testing.T) {
				_, receipt, err := put(t, replication.LevelAll, row.all)
				if name == "is slow" { // an explicit level waits, and here not in vain
					if err != nil {
						t.Fatal(err)
					}
					wantReceipt(t, receipt, "3/3")
					return
				}
				alive := 2
				if !row.reported {
					alive = 3
				}
				missed := wantMissed(t, err, fmt.Sprintf("need 3, alive %d, known 3, acks 2, written unknown", alive))
				wantReceipt(t, receipt, "2/3 missing node-c")
				if len(missed.Causes) != 1 || missed.Causes[0].Name != "node-c" || missed.Causes[0].Self {
					t.Errorf("causes: got %v, want one of node-c", missed.Causes)
				}
				if errors.Is(err, replication.ErrDiskFull) || errors.Is(err, replication.ErrReadOnly) {
					t.Errorf("%v passes for a failure of the own disk", err)
				}
			})
		})
	}
}

func TestIsolatedNodeRejectsQuorumRequests(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.live("bc", false)
		for _, level := range []replication.Level{replication.LevelDefault, replication.LevelQuorum, 2} {
			if _, err := a.Put(t.Context(), "foo", []byte("bar"), "", level); err == nil {
				t.Errorf("a write at level %v passed", level)
			}
			if _, _, err := a.Get(t.Context(), "foo", level); err == nil || errors.Is(err, replication.ErrNotFound) {
				t.Errorf("a read at level %v: got %v, want that too few are live", level, err)
			}
		}
		if a.Writable() == nil {
			t.Error("it says that it can write")
		}
	})
}

func TestWriteStoresNothingWithTooFewLiveMembers(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.live("c", false)
		receipt, err := a.Put(t.Context(), "foo", []byte("bar"), "", replication.LevelAll)
		wantMissed(t, err, "need 3, alive 2, known 3, acks 0, written no")
		wantReceipt(t, receipt, "0/3 missing node-c")
		synctest.Wait()
		cl.wantHeld(t, "foo", "nothing", "abc")
		if calls := a.peers.calls.all(); len(calls) > 0 {
			t.Errorf("calls: got %q, want none", calls)
		}
		if _, err := a.Put(t.Context(), "foo", []byte("bar"), "", replication.LevelDefault); err != nil {
			t.Errorf("default level with two of three: %v", err)
		}
	})
}

func TestWriteSucceedsOnPeersDespiteAFullLocalDisk(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].store.FailWrites(fmt.Errorf("%w: 0 bytes left", replication.ErrDiskFull))
		cl["a"].store.BeforeApply = func([]replication.Record) { time.Sleep(soon) }
		receipt := cl["a"].mustPut(t, "foo", "bar", replication.LevelDefault)
		wantReceipt(t, receipt, "2/3 missing node-a")
		if err := cl["a"].Writable(); err != nil {
			t.Errorf("writable with two others: %v", err)
		}
		_, err := cl["a"].Put(t.Context(), "foo", []byte("bar"), "", replication.LevelAll)
		wantMissed(t, err, "need 3, alive 3, known 3, acks 0, written no")
		if !errors.Is(err, replication.ErrDiskFull) {
			t.Errorf("%v does not tell that the own disk is full", err)
		}
		cl["a"].wantNoneBlamed(t)
	})
}

func TestFullDiskOfASingleNodeHasWrittenNothing(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].store.FailWrites(replication.ErrDiskFull)
		_, err := cl["a"].Put(t.Context(), "foo", []byte("bar"), "", replication.LevelDefault)
		wantMissed(t, err, "need 1, alive 1, known 1, acks 0, written no")
		if !errors.Is(err, replication.ErrDiskFull) || !errors.Is(cl["a"].Writable(), replication.ErrDiskFull) {
			t.Errorf("%v and %v do not both tell that the disk is full", err, cl["a"].Writable())
		}
	})
}

// The full disk may be the local one, which could not store data from the response.
func TestDiskFullAfterAPeerCallIsAnUnknownOutcome(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].store.FailWrites(replication.ErrDiskFull)
		cl["a"].peers.lost = func(context.Context, string, string) error { // after the node took the write
			return fmt.Errorf("merge roster: %w", replication.ErrDiskFull)
		}
		_, err := cl["a"].Put(t.Context(), "foo", []byte("bar"), "", replication.LevelOne)
		wantMissed(t, err, "need 1, alive 3, known 3, acks 0, written unknown")
		synctest.Wait()
		cl.wantHeld(t, "foo", "bar", "bc")
		cl["a"].wantNoneBlamed(t) // they have answered
	})
}

func TestReadOnlyNodeCoordinatesReadsButNoWrites(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("foo", "bar", at(-9)))
		cl["a"].store.FailWrites(replication.ErrReadOnly)
		_, err := cl["a"].Put(t.Context(), "foo", []byte("new"), "", replication.LevelOne)
		wantMissed(t, err, "need 1, alive 3, known 3, acks 0, written no")
		if !errors.Is(err, replication.ErrReadOnly) || !errors.Is(cl["a"].Writable(), replication.ErrReadOnly) {
			t.Errorf("%v and %v do not both tell that the disk is latched", err, cl["a"].Writable())
		}
		synctest.Wait()
		cl.wantHeld(t, "foo", "nothing", "bc")
		if got, _, err := cl["a"].Get(t.Context(), "foo", replication.LevelDefault); err != nil || string(got.Value) != "bar" {
			t.Errorf("read: got %q, %v, want bar", got.Value, err)
		}
	})
}

func TestSlowLocalDiskDelaysAWriteNoLongerThanASlowPeer(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].store.BeforeApply = func([]replication.Record) { time.Sleep(3 * time.Second) }
		start := time.Now()
		receipt := cl["a"].mustPut(t, "foo", "bar", replication.LevelDefault)
		wantReceipt(t, receipt, "2/3 missing node-a")
		wantTook(t, start, replication.DefaultSilence)
		cl["a"].wantNoneBlamed(t) // nobody reports itself
	})
}

// earlyAt is like at, for a write that was acknowledged below a majority.
func earlyAt(seconds int) version.Version { return at(seconds).Over(version.Version{}, true) }

// Two of three replicas have newer versions, from a clock that is far ahead of the others.
func TestSupersededWriteIsRestampedAboveTheNewerVersion(t *testing.T) {
	inCluster(t, "abc", setup{blindProbes: true}, func(t *testing.T, cl cluster) {
		cl.put(t, "b", record("foo", "old", earlyAt(3600)))
		cl.put(t, "c", record("foo", "older", earlyAt(3000)))
		receipt := cl["a"].mustPut(t, "foo", "new", replication.LevelQuorum)
		synctest.Wait()
		cl.wantHeld(t, "foo", "new", "abc")
		if want := earlyAt(3600).Later(); receipt.Version.Wall > want.Wall+1 || receipt.Version.Timestamp.Compare(want) < 0 {
			t.Errorf("stamped %v, want right above what was in the way, %v", receipt.Version, want)
		}
		if got := receipt.Version.Counter; got != 2 {
			t.Errorf("the second stamp has counter %d, want 2: a dot of its own", got)
		}
		if next := cl["a"].clock.Next(); next.Wall > time.Now().Add(time.Second).UnixNano() {
			t.Errorf("a record from the far future dragged the clock to %v", next.Time())
		}
	})
}

// The version is also above a record that only a slow replica has. The clock of a is behind.
func TestWriteIsStampedAboveAllAcknowledgedWrites(t *testing.T) {
	inCluster(t, "abcde", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "b", record("foo", "older", at(3600)))
		for _, id := range []string{"c", "d", "e"} { // as many as acknowledge a write
			cl.put(t, id, record("foo", "old", at(7200)))
		}
		cl["a"].members.live("de", false)
		cl["a"].peers.set("c", takes(10*time.Millisecond))
		receipt := cl["a"].mustPut(t, "foo", "new", replication.LevelDefault)
		if receipt.Version.Compare(at(7200)) < 0 {
			t.Errorf("acknowledged at %v, below %v, which was acknowledged before", receipt.Version, at(7200))
		}
		if r, _, err := cl["a"].Get(t.Context(), "foo", replication.LevelDefault); err != nil || string(r.Value) != "new" {
			t.Errorf("then got %q, %v, want new", r.Value, err)
		}
	})
}

// This holds even if that reply is a slow acknowledgement.
func TestSecondRoundStartsAsSoonAsItIsDecided(t *testing.T) {
	for name, test := range map[string]struct {
		spoil func(cl cluster)
		want  time.Duration // in all
	}{
		"another node": {func(cl cluster) { cl["a"].peers.set("c", takes(10*time.Millisecond)) }, 20 * time.Millisecond},
		"a slow disk": {func(cl cluster) {
			cl["a"].members.live("c", false)
			cl["a"].store.BeforeApply = func([]replication.Record) { time.Sleep(2 * time.Second) }
		}, 4 * time.Second},
	} {
		runInCluster(t, name, "abc", setup{blindProbes: true}, func(t *testing.T, cl cluster) {
			cl.put(t, "b", record("foo", "old", earlyAt(3600)))
			test.spoil(cl)
			start := time.Now()
			cl["a"].mustPut(t, "foo", "new", replication.LevelDefault)
			wantTook(t, start, test.want)
		})
	}
}

func TestSupersededWriteIsNotRestampedIfOtherPeersMeetItsLevel(t *testing.T) {
	inCluster(t, "abc", setup{blindProbes: true}, func(t *testing.T, cl cluster) {
		cl.put(t, "b", record("foo", "newer", earlyAt(3600)))
		receipt := cl["a"].mustPut(t, "foo", "new", replication.LevelQuorum)
		if receipt.Version.Counter != 1 {
			t.Errorf("stamped %d times, want once", receipt.Version.Counter)
		}
	})
}

func TestSilentPeersDoNotDelayRestamping(t *testing.T) {
	inCluster(t, "abc", setup{blindProbes: true}, func(t *testing.T, cl cluster) {
		cl.put(t, "b", record("foo", "old", earlyAt(3600)))
		cl.spoil("c", freezes)
		for _, level := range []replication.Level{replication.LevelQuorum, replication.LevelDefault} {
			start := time.Now()
			receipt := cl["a"].mustPut(t, "foo", "new", level)
			if receipt.Acks != 2 {
				t.Errorf("got %d acknowledgements, want 2", receipt.Acks)
			}
			cl.wantHeld(t, "foo", "new", "ab")
			if got := time.Since(start); got > time.Second {
				t.Errorf("took %v, want no more than the silence", got)
			}
		}
	})
}

func TestSupersededWriteIsRestampedOnlyOnce(t *testing.T) {
	inCluster(t, "abc", setup{blindProbes: true}, func(t *testing.T, cl cluster) {
		// On b and c, another client is always ahead by more than the clocks follow.
		for _, id := range []string{"b", "c"} {
			cl[id].store.BeforeApply = func(records []replication.Record) {
				if v := records[0].Version; v.Origin == 1 {
					cl[id].store.Apply([]replication.Record{record("foo", "rival", earlyAt(3600*int(v.Counter)))})
				}
			}
		}
		receipt := cl["a"].mustPut(t, "foo", "new", replication.LevelAll)
		wantReceipt(t, receipt, "3/3")
		if receipt.Version.Counter != 2 {
			t.Errorf("stamped %d times, want twice", receipt.Version.Counter)
		}
	})
}

// The second delivery fails on a full disk, but the first may have succeeded.
func TestWriteDeliveredTwiceHasAnUnknownOutcome(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for _, twice := range []bool{false, true} {
			cl["a"].store.FailWrites(replication.ErrDiskFull)
			cl["a"].peers.write = func(string, []replication.Record) []replication.Outcome {
				return []replication.Outcome{{Err: replication.ErrDiskFull, Twice: twice}}
			}
			_, err := cl["a"].Put(t.Context(), "foo", nil, "", replication.LevelOne) // which waits for all
			want := replication.WrittenNo
			if twice {
				want = replication.WrittenUnknown
			}
			wantWritten(t, err, want)
		}
	})
}

func TestFailedSecondRoundHasAnUnknownOutcome(t *testing.T) {
	inCluster(t, "a", setup{blindProbes: true}, func(t *testing.T, cl cluster) {
		store := cl["a"].store
		store.BeforeApply = func(records []replication.Record) {
			switch v := records[0].Version; {
			case records[0].Key != "foo": // a conflicting value
			case v.Origin == 1 && v.Counter == 1:
				store.Apply([]replication.Record{record("foo", "rival", earlyAt(3600))})
			case v.Origin == 1:
				store.FailWrites(replication.ErrDiskFull)
			}
		}
		_, err := cl["a"].Put(t.Context(), "foo", []byte("new"), "", replication.LevelDefault)
		wantMissed(t, err, "need 1, alive 1, known 1, acks 0, written unknown")
	})
}

func TestWriteIsStampedAboveTheLocalRecordWithoutMovingTheClock(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.put(t, "a", record("foo", "old", at(3600)))
		last := at(3600)
		for _, level := range []replication.Level{replication.LevelDefault, replication.LevelOne, replication.LevelDefault} {
			next := a.mustPut(t, "foo", "new", level).Version
			if next.Compare(last) <= 0 || next.Time().Sub(last.Time()) > 3*time.Microsecond {
				t.Errorf("stamped %v, want just above %v", next, last)
			}
			last = next
		}
		cl.wantHeld(t, "foo", "new", "a")
		receipt, err := a.Put(t.Context(), "other", nil, "", replication.LevelDefault)
		if err != nil || receipt.Version.Wall > time.Now().Add(time.Second).UnixNano() {
			t.Errorf("another key: stamped %v, %v, want about now", receipt.Version.Time(), err)
		}
	})
}

func TestWriteReplacesACorruptLocalRecord(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("foo", "old", at(-9)))
		cl["a"].store.Damage("foo")
		cl["a"].mustPut(t, "foo", "new", replication.LevelAll)
		cl.wantHeld(t, "foo", "new", "abc")
	})
}

func TestDotsAreNotUsedTwiceByCoordinatorsOfOneOrigin(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		first := a.mustPut(t, "foo", "", replication.LevelOne)
		again := made(t, a.config)
		defer again.Close()
		second, err := again.Put(t.Context(), "foo", nil, "", replication.LevelOne)
		if err != nil || second.Version.Counter != first.Version.Counter+1 {
			t.Errorf("got dot %v, %v after %v, want the next", second.Version.Dot, err, first.Version.Dot)
		}
	})
}

func TestLearnersReceiveWritesAndCountForNothing(t *testing.T) {
	inCluster(t, "abcd", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
		for _, n := range cl {
			n.members.rosters("ab")
			n.members.synced("cd", false)
		}
		receipt := cl["a"].mustPut(t, "foo", "bar", replication.LevelDefault)
		wantReceipt(t, receipt, "2/2")
		synctest.Wait()
		cl.wantHeld(t, "foo", "bar", "abcd")

		cl.spoil("b", refuses)
		receipt, err := cl["a"].Put(t.Context(), "foo", []byte("new"), "", 2)
		wantMissed(t, err, "need 2, alive 1, known 2, acks 1, written unknown")
		wantReceipt(t, receipt, "1/2 missing node-b")

		// A learner coordinates, but its own acknowledgement does not count.
		cl.spoil("a", refuses)
		_, err = cl["c"].Put(t.Context(), "foo", []byte("newer"), "", replication.LevelOne)
		wantMissed(t, err, "need 1, alive 0, known 2, acks 0, written unknown")
	})
}

func TestWriteFollowsARosterThatGrows(t *testing.T) {
	grow := func(t *testing.T, level replication.Level, rosters ...string) (replication.Receipt, error) {
		cl := newCluster(t, "abcde", setup{instantProbes: true})
		a := cl["a"]
		a.members.change(func(v *replication.View) {
			v.Members = v.Members[:4] // e is not known yet, d is a learner
			v.Rosters = [][]string{{"a", "b", "c"}}
		})
		a.peers.set("d", takes(time.Second/2))
		a.peers.set("c", refuses)
		// The reply from b carries the roster change.
		a.peers.answered = func(what, id string) {
			if what == "write" && id == "b" {
				a.members.rosters(rosters...)
			}
		}
		return a.Put(t.Context(), "foo", []byte("bar"), "", level)
	}
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		receipt, err := grow(t, replication.LevelQuorum, "abcd")
		if err != nil {
			t.Fatal(err)
		}
		wantReceipt(t, receipt, "3/4 missing node-c")
		// The acknowledgement that d gave as a learner does not count, so the write is sent to it
		// twice.
		wantTook(t, start, time.Second)

		_, err = grow(t, replication.LevelQuorum, "abc", "abcd")
		if err != nil {
			t.Errorf("quorum of both rosters: %v", err)
		}
		// e was not sent the write, so it counts as one that cannot acknowledge.
		receipt, err = grow(t, replication.LevelQuorum, "acde")
		wantMissed(t, err, "need 3, alive 2, known 4, acks 1, written unknown")
		wantReceipt(t, receipt, "1/4 missing e,node-c")
		_, err = grow(t, replication.LevelQuorum, "abc", "cde")
		wantMissed(t, err, "need 2, alive 1, known 3, acks 0, written unknown")
	})
}

func TestSecondRoundKeepsTheOriginalDeadline(t *testing.T) {
	inCluster(t, "abc", setup{blindProbes: true}, func(t *testing.T, cl cluster) {
		cl.put(t, "bc", record("foo", "newer", earlyAt(60)))
		a := cl["a"]
		a.peers.set("bc", takes(time.Second/2))
		a.peers.answered = func(string, string) { a.peers.set("bc", freezes) }
		began := time.Now()
		_, err := a.Put(t.Context(), "foo", []byte("bar"), "", replication.LevelQuorum)
		wantWritten(t, err, replication.WrittenUnknown)
		wantTook(t, began, replication.DefaultTimeout)
	})
}

// An acknowledgement stays with its member even if the indexes of the members change.
func TestAcknowledgementsSurviveReindexingOfMembers(t *testing.T) {
	inCluster(t, "abcd", setup{}, func(t *testing.T, cl cluster) {
		c := cl["c"]
		c.members.rosters("bcd")
		c.peers.set("d", refuses)
		c.peers.answered = func(_, id string) {
			if id == "b" {
				c.members.change(func(v *replication.View) { v.Members = v.Members[1:] }) // a is forgotten
			}
		}
		_, err := c.Put(t.Context(), "foo", []byte("bar"), "", replication.LevelAll)
		wantWritten(t, err, replication.WrittenUnknown)
	})
}

func TestWriteContinuesAfterCancellation(t *testing.T) {
	t.Run("in a shared round", func(t *testing.T) { testWriteGoesOnAfterCancel(t, time.Second/10, 0) })
	t.Run("on its own", func(t *testing.T) { testWriteGoesOnAfterCancel(t, time.Second/3, 1) })
}

func testWriteGoesOnAfterCancel(t *testing.T, after time.Duration, acks int) {
	inCluster(t, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
		cl.spoil("bc", takes(time.Second/2))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(after, cancel)
		_, err := cl["a"].Put(ctx, "foo", []byte("bar"), "", replication.LevelAll)
		wantMissed(t, err, fmt.Sprintf("need 3, alive 3, known 3, acks %d, written unknown", acks))
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%v does not tell that the context ended", err)
		}
		cl["a"].Close()
		cl.wantHeld(t, "foo", "bar", "abc")
		cl["a"].wantNoneBlamed(t)
	})
}

func TestWriteWithACancelledContextStoresNothing(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := cl["a"].Put(ctx, "foo", []byte("bar"), "", replication.LevelOne)
		wantMissed(t, err, "need 1, alive 3, known 3, acks 0, written no")
		synctest.Wait()
		cl.wantHeld(t, "foo", "nothing", "abc")
	})
}

func TestReplyLeavesAtTheLevelAndCloseWaitsForStragglers(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.spoil("b", takes(7*time.Second))
		cl.spoil("c", freezes)
		start := time.Now()
		a.mustPut(t, "foo", "bar", replication.LevelOne)
		wantTook(t, start, 0)
		cl.wantHeld(t, "foo", "nothing", "bc")
		a.Close()
		wantTook(t, start, replication.DefaultStragglerTimeout)
		cl.wantHeld(t, "foo", "bar", "ab")
		a.Close()
		for name, err := range map[string]error{
			"put":     second(a.Put(t.Context(), "foo", nil, "", replication.LevelOne)),
			"delete":  second(a.Delete(t.Context(), "foo", replication.LevelOne)),
			"inspect": second(a.Inspect(t.Context(), "foo")),
		} {
			if !errors.Is(err, replication.ErrClosed) {
				t.Errorf("%s after close: got %v, want ErrClosed", name, err)
			}
		}
		if _, _, err := a.Get(t.Context(), "foo", replication.LevelOne); !errors.Is(err, replication.ErrClosed) {
			t.Errorf("get after close: got %v, want ErrClosed", err)
		}
	})
}

func second[T any](_ T, err error) error { return err }

func TestBadKeysAndLevelsTouchNothing(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		for _, key := range []string{"", "a b", "../x", "ä", strings.Repeat("k", 256)} {
			_, _, read := a.Get(t.Context(), key, replication.LevelOne)
			for _, err := range []error{
				read, second(a.Put(t.Context(), key, nil, "", replication.LevelOne)),
				second(a.Delete(t.Context(), key, replication.LevelOne)), second(a.Inspect(t.Context(), key)),
			} {
				if !errors.Is(err, replication.ErrBadKey) {
					t.Errorf("key %q: got %v, want ErrBadKey", key, err)
				}
			}
		}
		if _, err := a.Put(t.Context(), "foo", nil, "", -7); !errors.Is(err, replication.ErrBadLevel) {
			t.Errorf("level -7: got %v, want ErrBadLevel", err)
		}
		if calls := a.peers.calls.all(); len(calls) > 0 {
			t.Errorf("calls: got %q, want none", calls)
		}
	})
}

func TestJoiningNodeServesLevelOneFromItself(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.synced("a", false)
		a.members.change(func(v *replication.View) { v.Rosters = nil })
		receipt := a.mustPut(t, "foo", "bar", replication.LevelOne)
		wantReceipt(t, receipt, "1/1")
		if got, _, err := a.Get(t.Context(), "foo", replication.LevelOne); err != nil || string(got.Value) != "bar" {
			t.Errorf("read: got %q, %v, want bar", got.Value, err)
		}
		for _, level := range []replication.Level{replication.LevelDefault, replication.LevelQuorum, 2} {
			_, _, read := a.Get(t.Context(), "foo", level)
			write := second(a.Put(t.Context(), "foo", nil, "", level))
			if !errors.Is(read, replication.ErrNotReady) || !errors.Is(write, replication.ErrNotReady) {
				t.Errorf("level %v: got %v and %v, want ErrNotReady", level, read, write)
			}
		}
		if !errors.Is(a.Writable(), replication.ErrNotReady) {
			t.Errorf("got %v, want ErrNotReady", a.Writable())
		}
	})
}

func TestConfigReportsAllProblems(t *testing.T) {
	_, err := replication.New(replication.Config{SyncLimit: -1, TombstoneAge: 9})
	for _, want := range []string{"Store", "State", "Members", "Peers", "Clock", "Origin", "SyncLimit -1", "TombstoneAge 9ns"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to name %s", err, want)
		}
	}
}

func TestWriteSucceedsIfAMemberReturnsMidway(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.change(func(v *replication.View) { v.Members[2].Live = false })
		a.peers.set("b", takes(time.Second/2))
		// c comes back while b is still busy: it was not sent the write.
		a.peers.answered = func(what, id string) {
			if what == "write" && id == "b" {
				a.members.change(func(v *replication.View) { v.Members[2].Live = true })
			}
		}
		receipt, err := a.Put(t.Context(), "foo", []byte("bar"), "", replication.LevelDefault)
		if err != nil {
			t.Fatalf("plain put while a member comes back: %v", err)
		}
		wantReceipt(t, receipt, "2/3")
	})
}

// A version that overflowed into the distant past would be superseded by every other.
func TestNoWriteIsStampedBeyondTheLastTimestamp(t *testing.T) {
	last := version.Version{
		Wall: version.MaxWall, Logical: 1<<30 - 4, Origin: 99, Counter: 1,
	}
	for name, row := range map[string]struct {
		stored int64 // wall
	}{
		"no room for a probed write": {version.MaxWall},
		"stored by an older release": {math.MaxInt64},
	} {
		runInCluster(t, name, "ab", setup{}, func(t *testing.T, cl cluster) {
			v := last
			v.Wall = row.stored
			cl.put(t, "a", record("foo", "old", v))
			_, err := cl["a"].Put(t.Context(), "foo", []byte("newer"), "", replication.LevelAll)
			var missed *replication.QuorumError
			if !errors.As(err, &missed) || !errors.Is(err, version.ErrInvalid) || missed.Written != replication.WrittenNo {
				t.Errorf("got %v, want a quorum error that says so, with nothing written", err)
			}
			cl.wantHeld(t, "foo", "old", "a")
		})
	}
}

// A call that never left this node implies nothing about the peer.
func TestUnsentWriteDoesNotMarkAPeerFailed(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.set("b", notSent)
		a.mustPut(t, "foo", "bar", replication.LevelQuorum)
		synctest.Wait()
		a.wantNoneBlamed(t)
		cl.wantHeld(t, "foo", "bar", "ac")
		cl.wantHeld(t, "foo", "nothing", "b")
		start := time.Now()
		_, err := a.Put(t.Context(), "foo", []byte("bar"), "", replication.LevelAll)
		wantWritten(t, err, replication.WrittenUnknown)
		wantTook(t, start, 0)
	})
}

// The peer is not at fault if this node had no memory for its response.
func TestLocallyDroppedResponseDoesNotMarkAPeerFailed(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.lost = func(_ context.Context, what, _ string) error {
			if what == "probe" {
				return nil
			}
			return replication.ErrResponseLost
		}
		_, err := a.Put(t.Context(), "foo", []byte("bar"), "", replication.LevelAll)
		wantWritten(t, err, replication.WrittenUnknown)
		cl.wantHeld(t, "foo", "bar", "b")
		a.wantNoneBlamed(t)
	})
}

// A call that is queued behind others is slow, but the peer is not silent as long as it responds to
// them.
func TestSlowCallDoesNotMarkAResponsivePeerFailed(t *testing.T) {
	inCluster(t, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.set("b", takes(1500*time.Millisecond))
		for _, answers := range []bool{true, false} {
			begun := time.Now()
			a.peers.answers = func(id string, since time.Time) bool {
				if id != "b" || !since.Equal(begun) {
					t.Errorf("asked of %s since %v, want of b since %v", id, since, begun)
				}
				return answers
			}
			a.mustPut(t, "foo", "bar", replication.LevelAll)
			if got := len(a.members.failures.all()) > 0; got == answers {
				t.Errorf("answers others %t: got failures %q", answers, a.members.failures.all())
			}
			time.Sleep(time.Second)
		}
	})
}

// After a process was paused, the queued replies and the timeout arrive at the same moment.
func TestResponseThatArrivesWithItsTimeoutCounts(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.set("b", takes(1500*time.Millisecond))
		a.peers.answers = func(id string, _ time.Time) bool { return len(a.members.failures.all()) > 0 }
		a.SetAwaited([]string{"b"}) // so that the write waits for the full timeout
		a.mustPut(t, "foo", "bar", replication.LevelDefault)
		if got := a.members.failures.all(); len(got) != 1 {
			t.Errorf("got failures %q, want one", got)
		}
		if b, _ := a.members.View().Member("b"); !b.Live {
			t.Error("b is not live, though it has answered")
		}
	})
}

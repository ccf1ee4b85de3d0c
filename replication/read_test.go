package replication_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// wantRead checks what a read returns: a value, or "nothing" for ErrNotFound.
func wantRead(t testing.TB, n *node, level replication.Level, want string) replication.Receipt {
	t.Helper()
	got, receipt, err := n.Get(t.Context(), "foo", level)
	if errors.Is(err, replication.ErrNotFound) {
		got.Value, err = []byte("nothing"), nil
	}
	if err != nil || string(got.Value) != want {
		t.Errorf("read at level %v: got %s, %v, want %s", level, got.Value, err, want)
	}
	return receipt
}

func TestReadOfAnUnknownKeyIsNotFoundWithAReceipt(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelDefault, "nothing"), "3/3")
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelOne, "nothing"), "1/3")
	})
}

func TestReadAtLevelOneUsesOnlyTheLocalStore(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("foo", "old", at(-99)))
		cl.put(t, "b", record("foo", "new", at(-9)))
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelOne, "old"), "1/3")
		if calls := cl["a"].peers.calls.all(); len(calls) > 0 {
			t.Errorf("calls: got %q, want none", calls)
		}
	})
}

// hungDisk is a store without a cache whose reads block for a minute.
type hungDisk struct{ replication.Store }

func (d hungDisk) Get(key string) (replication.Record, error) {
	time.Sleep(time.Minute)
	return d.Store.Get(key)
}

func (hungDisk) Cached(string) (record replication.Record, cached bool, err error) { return }

func TestReadIsNotBlockedByAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := newCluster(t, "ab", setup{store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
			if id == "a" {
				return hungDisk{s}
			}
			return s
		}})
		cl.put(t, "ab", record("foo", "value", at(-9)))
		start := time.Now()
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelOne, "value"), "1/2")
		if took := time.Since(start); took > time.Second {
			t.Errorf("with another replica: took %v", took)
		}
		cl["a"].members.live("b", false)
		start = time.Now()
		_, _, err := cl["a"].Get(t.Context(), "foo", replication.LevelOne)
		if took := time.Since(start); err == nil || took > replication.DefaultTimeout {
			t.Errorf("alone: got error %v after %v, want one after %v at most", err, took, replication.DefaultTimeout)
		}
	})
}

// Recall returns the result of a read at level one, if that needs neither a peer nor the disk.
func TestGetCachedMatchesAReadAtLevelOne(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		want := func(when, key, want string) {
			t.Helper()
			got := "unknown"
			if record, known := a.GetCached(key); known {
				got = string(record.Value)
			}
			if got != want {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
		}
		ending := record("ending", "value", at(-7))
		ending.Ends = time.Now().Add(time.Minute).UnixMilli()
		for _, r := range []replication.Record{record("foo", "value", at(-9)), tombstone("deleted", at(-8)), ending} {
			cl.put(t, "a", r)
		}
		want("a value", "foo", "value")
		want("deleted", "deleted", "")
		want("never written", "none", "")
		want("no key", "no key", "unknown")
		want("before its end", "ending", "value")
		time.Sleep(time.Minute)
		want("at its end, when others may have its tombstone", "ending", "unknown")
		a.members.synced("a", false)
		want("not synced", "foo", "unknown")
		a.members.synced("a", true)
		a.members.rosters("abc", "bc")
		want("not in the next roster", "foo", "unknown")
		a.members.rosters("abc")
		want("synced", "foo", "value")
		a.Close()
		want("closed", "foo", "unknown")
	})
}

func TestReadOnAnUnsyncedNodeUsesPeers(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].members.synced("a", false)
		cl.put(t, "bc", record("foo", "new", at(-9)))
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelOne, "new"), "1/3")
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelDefault, "new"), "2/3")
		_, _, err := cl["a"].Get(t.Context(), "foo", replication.LevelAll)
		wantMissed(t, err, "need 3, alive 2, known 3, acks 0, written ")
	})
}

func TestReadsFetchABodyOnlyIfAPeerIsNewer(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("foo", "bar", at(-9)))
		wantRead(t, cl["a"], replication.LevelAll, "bar")
		if got := len(cl["a"].peers.calls.all()); got != 2 {
			t.Errorf("calls: got %q, want two look-ups", cl["a"].peers.calls.all())
		}
	})
}

func TestReadsSpreadOverPeers(t *testing.T) {
	inCluster(t, "abcde", setup{}, func(t *testing.T, cl cluster) {
		for range 40 {
			wantRead(t, cl["a"], 2, "nothing")
		}
		asked := make(map[string]int)
		for _, call := range cl["a"].peers.calls.all() {
			asked[call]++
		}
		for _, id := range []string{"b", "c", "d", "e"} {
			if got := asked["lookup "+id]; got < 5 {
				t.Errorf("%s was asked %d times of 40, want a fair share", id, got)
			}
		}
	})
}

// A member that is about to stop may drop a request, so reads prefer other members. It still counts
// when it is needed.
func TestReadAvoidsDrainingMembers(t *testing.T) {
	inCluster(t, "abcd", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].members.changeMember("bd", func(m *replication.Member) { m.Draining = true })
		for range 20 {
			wantReceipt(t, wantRead(t, cl["a"], 2, "nothing"), "2/4")
		}
		for _, call := range cl["a"].peers.calls.all() {
			if call != "lookup c" {
				t.Errorf("calls: got %s, want look-ups at c alone", call)
			}
		}
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelAll, "nothing"), "4/4")
	})
}

func TestReadSkipsLearners(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].members.rosters("ac")
		cl.put(t, "b", record("foo", "new", at(-9)))
		for range 4 {
			wantReceipt(t, wantRead(t, cl["a"], replication.LevelAll, "nothing"), "2/2")
		}
		if slices.Contains(cl["a"].peers.calls.all(), "lookup b") {
			t.Error("a learner was asked")
		}
		// A learner queries the members, even at level one.
		cl["b"].members.rosters("ac")
		wantReceipt(t, wantRead(t, cl["b"], replication.LevelOne, "nothing"), "1/2")
	})
}

func TestReadRepairsBeforeItReturnsTheNewestValue(t *testing.T) {
	for _, known := range []string{"a", "b", "c", "ab", "bc"} {
		inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
			for i, id := range []string{"a", "b", "c"} {
				cl.put(t, id, record("foo", "old", at(-99+i)))
			}
			cl.put(t, known, record("foo", "new", at(-9)))
			cl["a"].peers.write = func(id string, records []replication.Record) []replication.Outcome {
				time.Sleep(time.Second / 2)
				return cl[id].Replica.Write(records)
			}
			receipt := wantRead(t, cl["a"], replication.LevelAll, "new")
			wantReceipt(t, receipt, "3/3")
			if receipt.Version != at(-9) {
				t.Errorf("receipt has version %v, want %v", receipt.Version, at(-9))
			}
			cl.wantHeld(t, "foo", "new", "abc")
		})
	}
}

func TestReadRepairKeepsNewerTombstone(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("foo", "old", at(-99)))
		cl.put(t, "b", tombstone("foo", at(-9)))
		receipt := wantRead(t, cl["a"], replication.LevelAll, "nothing")
		wantReceipt(t, receipt, "3/3")
		if receipt.Version != at(-9) {
			t.Errorf("receipt has version %v, want the tombstone's, %v", receipt.Version, at(-9))
		}
		cl.wantHeld(t, "foo", "gone", "abc")
		for _, call := range cl["a"].peers.calls.all() {
			if call == "fetch b" {
				t.Error("fetched the body of a tombstone")
			}
		}
	})
}

func TestReplicaThatCannotBeRepairedDoesNotCount(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "ac", record("foo", "new", at(-9)))
		cl["b"].store.FailWrites(replication.ErrReadOnly)
		for range 10 { // whichever is asked first
			wantRead(t, cl["a"], replication.LevelQuorum, "new")
		}
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelDefault, "new"), "2/3 missing node-b")
		_, receipt, err := cl["a"].Get(t.Context(), "foo", replication.LevelAll)
		wantMissed(t, err, "need 3, alive 3, known 3, acks 2, written ")
		wantReceipt(t, receipt, "2/3 missing node-b")

		// The same applies to the local store.
		_, _, err = cl["b"].Get(t.Context(), "foo", replication.LevelAll)
		if !errors.Is(err, replication.ErrReadOnly) {
			t.Errorf("got %v, want a quorum error that tells of the own disk", err)
		}
		wantReceipt(t, wantRead(t, cl["b"], replication.LevelQuorum, "new"), "2/3 missing node-b")
	})
}

// replacedWithin is the maximum time from a read that finds a corrupt record until its repair.
const replacedWithin = 1500 * time.Millisecond

func TestCorruptRecordIsSkippedAndRepairedFromAPeer(t *testing.T) {
	for _, damaged := range []string{"a", "b"} {
		inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.put(t, "abc", record("foo", "bar", at(-9)))
			cl.run(t)
			time.Sleep(time.Minute)
			cl[damaged].store.Damage("foo")
			var missed *replication.QuorumError
			_, _, err := cl["a"].Get(t.Context(), "foo", replication.LevelAll)
			if !errors.As(err, &missed) || missed.Need != 3 || missed.Acks > 2 {
				t.Errorf("got %v, want a quorum error", err)
			}
			if got := errors.Is(err, replication.ErrDamaged); got != (damaged == "a") {
				t.Errorf("%v tells of damage here: %v", err, got)
			}
			time.Sleep(replacedWithin)
			cl.wantHeld(t, "foo", "bar", "abc") // so the level can be met again

			cl[damaged].store.Damage("foo")
			receipt := wantRead(t, cl["a"], replication.LevelDefault, "bar")
			wantReceipt(t, receipt, "2/3 missing node-"+damaged)
			time.Sleep(replacedWithin)
			cl.wantHeld(t, "foo", "bar", "abc")
			wantReceipt(t, wantRead(t, cl["a"], replication.LevelAll, "bar"), "3/3")
			cl["a"].wantNoneBlamed(t) // a corrupt record is still a response
		})
	}
}

func TestCorruptLocalRecordIsReadFromAPeerAtLevelOne(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("foo", "bar", at(-9)))
		cl.run(t)
		time.Sleep(time.Minute)
		cl["a"].store.Damage("foo")
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelOne, "bar"), "1/3 missing node-a")
		time.Sleep(replacedWithin)
		cl.wantHeld(t, "foo", "bar", "a")
	})
}

func TestCorruptRecordIsNeverReportedAsMissing(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].store.Damage("foo")
		cl["b"].store.Damage("foo")
		for _, level := range []replication.Level{replication.LevelDefault, replication.LevelQuorum, replication.LevelAll} {
			if _, _, err := cl["c"].Get(t.Context(), "foo", level); errors.Is(err, replication.ErrNotFound) || err == nil {
				t.Errorf("level %v: got %v, want a quorum error", level, err)
			}
		}
	})
}

func TestReadReturnsANewerRecordFoundByItsFetch(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("foo", "old", at(-99)))
		cl.put(t, "bc", record("foo", "new", at(-9)))
		cl["a"].peers.fetch = func(id, key string) (replication.Record, error) {
			cl.put(t, id, record("foo", "newest", at(-1)))
			return cl[id].Replica.Fetch(key)
		}
		receipt := wantRead(t, cl["a"], replication.LevelAll, "newest")
		wantReceipt(t, receipt, "3/3")
		if receipt.Version != at(-1) {
			t.Errorf("receipt has version %v, want %v", receipt.Version, at(-1))
		}
		cl.wantHeld(t, "foo", "newest", "abc")
	})
}

func TestReadSkipsAPeerWithAnInvalidFetchResponse(t *testing.T) {
	for name, answer := range map[string]func() (replication.Record, error){
		"nothing after all": func() (replication.Record, error) { return replication.Record{}, replication.ErrNotFound },
		"an older one":      func() (replication.Record, error) { return record("foo", "nonsense", at(-50)), nil },
		"another key":       func() (replication.Record, error) { return record("oof", "nonsense", at(-9)), nil },
		"damage":            func() (replication.Record, error) { return replication.Record{}, replication.ErrDamaged },
		"silence": func() (replication.Record, error) {
			time.Sleep(4 * time.Second)
			return record("foo", "new", at(-9)), nil
		},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.put(t, "a", record("foo", "old", at(-99)))
			cl.put(t, "bc", record("foo", "new", at(-9)))
			var first sync.Once // the one that is asked first
			bad := ""
			cl["a"].peers.fetch = func(id, key string) (replication.Record, error) {
				first.Do(func() { bad = id })
				if bad == id {
					return answer()
				}
				return cl[id].Replica.Fetch(key)
			}
			start := time.Now()
			wantReceipt(t, wantRead(t, cl["a"], replication.LevelDefault, "new"), "2/3 missing node-"+bad)
			if got := time.Since(start); got > replication.DefaultSilence {
				t.Errorf("took %v, want no more than the silence", got)
			}
			cl.wantHeld(t, "foo", "new", "abc")
		})
	}
}

func TestReadFailsOverFromAFailedOrSilentPeer(t *testing.T) {
	for name, row := range map[string]struct {
		spoil link
		want  time.Duration
	}{
		"refuses":   {refuses, 2 * soon},
		"is frozen": {freezes, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			for _, level := range []replication.Level{replication.LevelQuorum, replication.LevelDefault} {
				inCluster(t, "abcde", setup{}, func(t *testing.T, cl cluster) {
					cl.put(t, "e", record("foo", "new", at(-9)))
					cl.spoil("bc", row.spoil)
					start := time.Now()
					receipt := wantRead(t, cl["a"], level, "new")
					if receipt.Acks != 3 || time.Since(start) > 2*row.want {
						t.Errorf("level %v: got %d acknowledgements after %v, want 3 after no more than twice %v",
							level, receipt.Acks, time.Since(start), row.want)
					}
					start = time.Now()
					cl["a"].Close()
					wantTook(t, start, 0)
				})
			}
		})
	}
}

func TestReadHedgesWhenAPeerIsLate(t *testing.T) {
	const hedge, forgiven = 50 * time.Millisecond, time.Second
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for id := range cl {
			cl.put(t, id, record("foo", "value", at(-9)))
		}
		cl.spoil("b", takes(500*time.Millisecond))
		read := func(level replication.Level) (replication.Receipt, time.Duration) {
			start := time.Now()
			receipt := wantRead(t, cl["a"], level, "value")
			return receipt, time.Since(start)
		}
		late := func(reads int) (late int) {
			for range reads {
				_, took := read(replication.LevelQuorum)
				if took > hedge+2*soon {
					t.Fatalf("a read took %v, want the answer of another after %v", took, hedge)
				}
				if took >= hedge {
					late++
				}
			}
			return late
		}
		if got := late(20); got != 1 {
			t.Errorf("%d of 20 reads waited for a replica that is late each time, want 1", got)
		}
		time.Sleep(forgiven) // fake time
		if got := late(20); got != 1 {
			t.Errorf("%d of 20 reads asked it again after a while, want 1", got)
		}
		if receipt, took := read(replication.LevelAll); receipt.Acks != 3 || took != 500*time.Millisecond {
			t.Errorf("with nobody else to ask: got %d acknowledgements after %v, want 3 after 500ms", receipt.Acks, took)
		}
		cl["a"].wantNoneBlamed(t)
	})
}

func TestSilenceTimeoutStartsWhenEachPeerIsCalled(t *testing.T) {
	inCluster(t, "abcd", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		// b and c are queried first. After half a second d replaces b, and responds only after c
		// has timed out.
		cl.spoil("b", func(ctx context.Context) error { return errors.Join(takes(time.Second/2)(ctx), errRefused) })
		cl.spoil("c", freezes)
		cl.spoil("d", takes(700*time.Millisecond))
		_, _, err := a.Get(t.Context(), "foo", replication.LevelDefault)
		wantMissed(t, err, "need 3, alive 2, known 4, acks 2, written ")
		want := []string{"b", "c"}
		for i, failure := range a.members.failures.all() {
			if i < len(want) && failure[:1] != want[i] || failure[:1] == "d" { // pings report b and c again
				t.Errorf("reported as failed: got %q, want %s", failure, want)
			}
		}
	})
}

func TestReadWaitsForSlowMembersOnlyAtLevelAll(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "c", record("foo", "new", at(-9)))
		cl.spoil("c", takes(1500*time.Millisecond))
		start := time.Now()
		// Look up, then fetch, at 1.5 s each.
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelAll, "new"), "3/3")
		wantTook(t, start, 3*time.Second)

		cl.put(t, "c", record("foo", "newer", at(-5)))
		start = time.Now()
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelDefault, "new"), "2/3 missing node-c")
		wantTook(t, start, gracePeriod)
	})
}

func TestReadFailsAtItsTimeout(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("c", freezes)
		start := time.Now()
		_, _, err := cl["a"].Get(t.Context(), "foo", replication.LevelAll)
		wantMissed(t, err, "need 3, alive 2, known 3, acks 2, written ")
		wantTook(t, start, 5*time.Second)
	})
}

func TestCancelledReadReportsNoPeerAsFailed(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("bc", freezes)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/10)
		defer cancel()
		_, _, err := cl["a"].Get(ctx, "foo", replication.LevelAll)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want it to tell that the context ended", err)
		}
		cl["a"].Close()
		cl["a"].wantNoneBlamed(t)
	})
}

func TestReadFollowsARosterThatGrows(t *testing.T) {
	inCluster(t, "abcd", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.rosters("ab")
		a.peers.answered = func(_, id string) {
			if id == "b" {
				a.members.rosters("ab", "abcd")
			}
		}
		cl.put(t, "cd", record("foo", "new", at(-9)))
		receipt := wantRead(t, a, replication.LevelQuorum, "new")
		wantReceipt(t, receipt, "2/2")
		if a.holds("foo") != "new" || cl["b"].holds("foo") != "new" {
			t.Errorf("a holds %s and b %s, want the winner of the larger roster", a.holds("foo"), cl["b"].holds("foo"))
		}
	})
}

func TestReadFinishesDespiteContinuousWrites(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("foo", "new", at(-9)))
		// Another client always writes to b before the repair arrives.
		next := version.Version{Timestamp: at(0).Timestamp, Origin: 98}
		cl["b"].store.BeforeApply = func(records []replication.Record) {
			if records[0].Version == at(-9) {
				next.Counter++
				cl["b"].store.Apply([]replication.Record{record("foo", "rival", next)})
			}
		}
		wantReceipt(t, wantRead(t, cl["a"], replication.LevelAll, "new"), "3/3")
		cl.wantHeld(t, "foo", "rival", "b")
	})
}

// A node that restarts with an old copy of its data receives requests from peers that still
// consider it synced.
func TestUnsyncedNodeDoesNotCountForReadsOfOutdatedPeers(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a, c := cl["a"], cl["c"]
		cl.put(t, "b", record("k", "new", at(2)))
		cl.put(t, "c", record("k", "old", at(1)))
		c.peers.set("a", freezes) // so that c cannot check its data against its peers
		c.peers.set("b", freezes)
		c.syncer(t)
		synctest.Wait()
		a.members.synced("c", true)
		cl.spoil("b", refuses)
		_, _, err := a.Get(t.Context(), "k", replication.LevelQuorum)
		wantWritten(t, err, "")
		for _, failure := range a.members.failures.all() {
			if strings.HasPrefix(failure, "c:") {
				t.Errorf("node c answered, and was reported: %s", failure)
			}
		}
		c.peers.set("a", nil)
		time.Sleep(5 * time.Second)
		if _, _, err := a.Get(t.Context(), "k", replication.LevelQuorum); err != nil {
			t.Errorf("node c is synced: got %v, want its answer to count", err)
		}
	})
}

// Transferring a value of 64 MiB takes longer than the usual timeouts, which must not count as a
// failure.
func TestLargeValuesAreFetchedAndRepairedInTheirTime(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		large := record("foo", strings.Repeat("v", 64<<20), at(-9))
		cl.put(t, "b", large)
		a.peers.fetch = func(id, key string) (replication.Record, error) {
			time.Sleep(7 * time.Second)
			return cl[id].store.Get(key)
		}
		a.peers.write = func(id string, records []replication.Record) []replication.Outcome {
			time.Sleep(7 * time.Second)
			return cl[id].Replica.Write(records)
		}
		got, receipt, err := a.Get(t.Context(), "foo", replication.LevelAll)
		if err != nil || got.Version != large.Version {
			t.Errorf("got version %v, %v, want %v", got.Version, err, large.Version)
		}
		wantReceipt(t, receipt, "3/3")
		a.wantNoneBlamed(t)
	})
}

// pausing is a store that pauses its process just before a write.
type pausing struct {
	replication.Store
	pause func()
}

func (p pausing) Writable() error {
	p.pause()
	return p.Store.Writable()
}

// fencing is a store that rejects every record after a delay.
type fencing struct {
	replication.Store
	wait func()
}

func (f fencing) Apply(records []replication.Record) []replication.Outcome {
	f.wait()
	outcomes := make([]replication.Outcome, len(records))
	for i := range outcomes {
		outcomes[i].Err = replication.ErrFenced
	}
	return outcomes
}

// A read past its deadline has no record that it could commit above a promise.
func TestReadStartsNoConsensusAfterItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead := new(atomic.Int64)
		cl := newCluster(t, "ab", setup{jumps: ahead, store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
			if id == "a" {
				return fencing{s, func() { ahead.Add(int64(10 * time.Minute)) }}
			}
			return s
		}})
		a := cl["a"]
		cl.put(t, "b", record("foo", "bar", at(-9)))
		if got, _, err := a.Get(t.Context(), "foo", replication.LevelAll); !errors.Is(err, replication.ErrFenced) {
			t.Errorf("got %s, %v, want that a fence was in the way", got.Value, err)
		}
		if calls := a.peers.calls.all(); slices.Contains(calls, "fence b") {
			t.Errorf("asked %q, want no fence", calls)
		}
	})
}

// pauses are the ways in which a process can be paused for ten minutes.
var pauses = map[string]func(ahead *atomic.Int64){
	"frozen": func(*atomic.Int64) { time.Sleep(10 * time.Minute) },
	"asleep": func(ahead *atomic.Int64) { ahead.Add(int64(10 * time.Minute)) }, // the clock of the process stood still, too
	"frozen while its clock was set back": func(ahead *atomic.Int64) {
		time.Sleep(10 * time.Minute)
		ahead.Add(-int64(10 * time.Minute))
	},
}

// The node was frozen or suspended while the replies were queued. The records that they describe
// may since have been deleted everywhere, and their tombstones collected.
func TestReadThatWasPausedWritesNothing(t *testing.T) {
	for name, pause := range pauses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ahead := new(atomic.Int64)
				cl := newCluster(t, "ab", setup{jumps: ahead, store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
					if id == "a" {
						return pausing{s, func() { pause(ahead) }}
					}
					return s
				}})
				a := cl["a"]
				cl.put(t, "b", record("foo", "bar", at(-9)))
				_, _, err := a.Get(t.Context(), "foo", replication.LevelAll)
				wantWritten(t, err, "")
				synctest.Wait()
				cl.wantHeld(t, "foo", "nothing", "a")
			})
		})
	}
}

// The clock jumps forward just before a read repair.
func TestReadIsServedAlthoughTheClockLeaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead := new(atomic.Int64)
		cl := newCluster(t, "ab", setup{jumps: ahead, store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
			if id == "a" {
				return pausing{s, func() { ahead.Store(int64(10 * time.Minute)) }}
			}
			return s
		}})
		cl.put(t, "b", record("foo", "bar", at(-9)))
		got, _, err := cl["a"].Get(t.Context(), "foo", replication.LevelAll)
		if err != nil || string(got.Value) != "bar" {
			t.Errorf("got %q, %v, want bar", got.Value, err)
		}
		synctest.Wait()
		cl.wantHeld(t, "foo", "bar", "ab")
	})
}

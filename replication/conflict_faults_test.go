package replication_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// cramped is a store that can fail reads, or have no space for conflicting values.
type cramped struct {
	replication.Store
	reads, keeps error
	kept         []int // the number of conflicting values per batch
}

func (s *cramped) Get(key string) (replication.Record, error) {
	if s.reads != nil {
		return replication.Record{}, s.reads
	}
	return s.Store.Get(key)
}

func (s *cramped) Apply(records []replication.Record) []replication.Outcome {
	if len(records) == 0 || !replication.IsInternalKey(records[0].Key) {
		return s.Store.Apply(records)
	}
	if s.keeps != nil {
		return slices.Repeat([]replication.Outcome{{Err: s.keeps}}, len(records))
	}
	s.kept = append(s.kept, len(records))
	return s.Store.Apply(records)
}

// newCramped returns a node that has an early value under each of keys.
func newCramped(t *testing.T, value string, keys ...string) (cluster, *cramped) {
	s := new(cramped)
	cl := newCluster(t, "a", setup{store: func(_ string, store replication.Store, _ *version.Clock) replication.Store {
		s.Store = store
		return s
	}})
	putEarly(t, cl["a"], value, keys...)
	return cl, s
}

// putEarly applies an early write of each key to n. The writes come from processes that know
// nothing of each other.
func putEarly(t *testing.T, n *node, value string, keys ...string) {
	t.Helper()
	for _, key := range keys {
		time.Sleep(time.Millisecond)
		early := version.Version{Wall: time.Now().UnixNano(), Origin: rand.Uint64(), Counter: 1}
		if out := n.Replica.Write([]replication.Record{record(key, value, early.Over(version.Version{}, true))}); out[0].Err != nil {
			t.Fatal(out[0].Err)
		}
	}
}

// The exception is a delete on a full disk, because it frees space.
func TestWriteFailsIfTheConflictingValueCannotBeKept(t *testing.T) {
	busy := errors.New("too many open files")
	for _, c := range []struct {
		name, deleted      string // what a deletion leaves
		reads, keeps, want error
	}{
		{"no room", "gone", nil, replication.ErrDiskFull, replication.ErrDiskFull},
		{"no file handles", "lone", busy, nil, busy},
		{"an error of the disk that may pass", "lone", replication.ErrTemporarilyUnreadable, nil, replication.ErrTemporarilyUnreadable},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl, s := newCramped(t, "lone", "k")
				a := cl["a"]
				s.reads, s.keeps = c.reads, c.keeps
				if out := a.Replica.Write([]replication.Record{record("k", "rival", at(5))}); !errors.Is(out[0].Err, c.want) {
					t.Errorf("write: got %v, want %v", out[0].Err, c.want)
				}
				if err := a.Replica.Adopt(record("k", "rival", at(6))); err == nil {
					t.Error("a record that a majority has took the place of the value")
				}
				cl.wantHeld(t, "k", "lone", "a")
				_ = a.Replica.Adopt(tombstone("k", at(7)))
				cl.wantHeld(t, "k", c.deleted, "a")
			})
		})
	}
}

// This happens when the same conflicting value arrives again from another node.
func TestCorruptConflictValueIsStoredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, _ := newCramped(t, "lone", "k")
		a := cl["a"]
		lone, _ := a.store.Get("k")
		again := func() {
			a.store.Revert(lone)
			if out := a.Replica.Write([]replication.Record{record("k", "rival", at(5))}); out[0].Err != nil {
				t.Fatal(out[0].Err)
			}
		}
		again()
		for name := range a.store.Scan("-/") {
			if replication.IsInternalKey(name) {
				a.store.Damage(name)
			}
		}
		again()
		if got := cl.losers(t, "a", "k"); len(got) != 1 || !strings.HasPrefix(got[0], "lone") {
			t.Errorf("got %q, want what was lost", got)
		}
	})
}

// The batches are bounded however many conflicts arrive together.
func TestLargeConflictValuesAreStoredInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := strings.Split(strings.Repeat("k", 12), "")
		for i := range keys {
			keys[i] = strings.Repeat("k", i+1)
		}
		cl, s := newCramped(t, strings.Repeat("x", 1<<20), keys...)
		var page []replication.Record
		for i, key := range keys {
			page = append(page, record(key, "rival", at(i+1)))
		}
		for i, out := range cl["a"].Replica.Write(page) {
			if out.Err != nil {
				t.Fatalf("%s: %v", keys[i], out.Err)
			}
		}
		total := 0
		for _, n := range s.kept {
			total += n
		}
		if most := slices.Max(s.kept); total != len(keys) || most > 4 {
			t.Errorf("got %d losers, %d at a time, want %d, and 4 MiB at a time", total, most, len(keys))
		}
	})
}

// A key keeps at most MaxConflictsPerKey conflicting values.
func TestConflictsPerKeyAreLimitedToTheNewest(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.syncer(t)
		time.Sleep(time.Second)
		for i := range 150 {
			putEarly(t, a, fmt.Sprint(i), "one")
		}
		time.Sleep(20 * time.Second)
		of, _, err := a.ConflictVersions(t.Context(), "one", replication.LevelDefault)
		if err != nil || len(of) != replication.MaxConflictsPerKey {
			t.Errorf("got %d losers of one key, %v, want %d", len(of), err, replication.MaxConflictsPerKey)
		}
		if got := cl.losers(t, "a", "one"); !strings.HasPrefix(got[len(got)-1], "148") {
			t.Errorf("the newest: got %s, want 148", got[len(got)-1])
		}
	})
}

// A value with a TTL of a minute must not be kept for a month because it lost a conflict.
func TestConflictValueKeepsItsExpiryTime(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a, ends := cl["a"], time.Now().Add(time.Minute).UnixMilli()
		session := record("session", "token", version.Version{
			Wall: time.Now().UnixNano(), Origin: 77, Counter: 1,
		}.Over(version.Version{}, true))
		session.Ends = ends
		for _, r := range []replication.Record{session, record("session", "rival", at(5))} {
			if out := a.Replica.Write([]replication.Record{r}); out[0].Err != nil {
				t.Fatal(out[0].Err)
			}
		}
		lost, err := a.GetConflictValue(t.Context(), "session", session.Version)
		if err != nil || lost.Ends != ends {
			t.Fatalf("got %v, %v, want it to end at %d", lost.Ends, err, ends)
		}
		a.syncer(t)
		time.Sleep(2 * time.Minute)
		if _, err := a.GetConflictValue(t.Context(), "session", session.Version); !errors.Is(err, replication.ErrNotFound) {
			t.Errorf("after its end: got %v, want that it is gone", err)
		}
	})
}

// The node's machine boots with a wrong wall clock.
func TestConflictValueSurvivesAWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead := new(atomic.Int64)
		cl := newCluster(t, "abc", setup{jumps: ahead})
		a := cl["a"]
		a.mustPut(t, "other", "", replication.LevelOne)
		ahead.Store(int64(-40 * 24 * time.Hour))
		putEarly(t, a, "lost", "k")
		if out := a.Replica.Write([]replication.Record{record("k", "rival", at(5))}); out[0].Err != nil {
			t.Fatal(out[0].Err)
		}
		ahead.Store(0)
		goByOwnClock(a.Replica)
		if got := cl.losers(t, "a", "k"); len(got) != 1 {
			t.Errorf("got %q, want the value that was lost", got)
		}
	})
}

// Otherwise one early write would make all later writes early, and all would be kept as conflicting
// values until the next exchange.
func TestWriteAfterOneThatAMajorityHasIsNotEarly(t *testing.T) {
	for _, retries := range []bool{false, true} { // others may have something newer instead of a retry
		runInCluster(t, fmt.Sprint("after a retry: ", retries), "abc", setup{blindProbes: true}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			for i, level := range []replication.Level{replication.LevelOne, replication.LevelDefault, replication.LevelDefault} {
				if i == 1 && retries {
					for _, id := range []string{"b", "c"} {
						cl[id].Replica.Write([]replication.Record{record("k", "newer", earlyAt(60))})
					}
				}
				a.mustPut(t, "k", fmt.Sprint(i), level)
				synctest.Wait()
				r, err := a.store.Get("k")
				if want := i < 2 || retries; err != nil || r.Version.Early() != want {
					t.Errorf("write %d is early: %t, %v; want %t", i, r.Version.Early(), err, want)
				}
			}
		})
	}
}

// The client did not intend to replace a write that arrived between the attempts.
func TestRetriedWriteConflictsWithAnInterveningWrite(t *testing.T) {
	for name, write := range map[string]func(t *testing.T, n *node){
		"through the same node": func(t *testing.T, n *node) { n.mustPut(t, "k", "meanwhile", replication.LevelOne) },
		"through another node": func(_ *testing.T, n *node) {
			n.Replica.Write([]replication.Record{record("k", "meanwhile", at(60).Over(version.Version{}, true))})
		},
	} {
		runInCluster(t, name, "ab", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.peers.set("b", refuses)
			a.store.BeforeApply = func([]replication.Record) {
				a.store.BeforeApply = nil
				write(t, a)
			}
			a.mustPut(t, "k", "last", replication.LevelOne)
			a.peers.set("b", nil)
			a.members.live("b", true)
			if got := fmt.Sprint(cl.losers(t, "a", "k")); !strings.Contains(got, "meanwhile") {
				t.Errorf("got %s as lost", got)
			}
		})
	}
}

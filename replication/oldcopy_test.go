package replication_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// backup is a snapshot of a node's disk.
type backup struct {
	store *storetest.Memory
	state map[string][]byte
}

func (n *node) backup(t testing.TB) backup {
	t.Helper()
	b := backup{store: new(storetest.Memory)}
	pull(b.store, n.store)
	n.state.mu.Lock()
	defer n.state.mu.Unlock()
	b.state = maps.Clone(n.state.pieces)
	return b
}

// restore replaces the node's disk by a snapshot, and restarts its process.
func (n *node) restore(t testing.TB, b backup) {
	t.Helper()
	n.store = b.store
	n.state.mu.Lock()
	n.state.pieces = maps.Clone(b.state)
	n.state.mu.Unlock()
	n.start(t)
}

// giveUp restarts the node without data, as after the detection of an old copy.
func (n *node) giveUp(t testing.TB) {
	t.Helper()
	if err := n.SyncHistory.PrepareDiscard(); err != nil {
		t.Fatal(err)
	}
	next, err := n.state.LoadState(replication.NextGenerationState)
	if err != nil {
		t.Fatal(err)
	}
	n.restore(t, backup{store: new(storetest.Memory), state: map[string][]byte{replication.NextGenerationState: next}})
}

// told reports whether the other nodes consider n synced.
func (n *node) told() (synced bool) {
	for id, other := range n.peers.cluster {
		if id != n.id {
			m, _ := other.members.View().Member(n.id)
			synced = synced || m.Synced
		}
	}
	return synced
}

// Node c starts from a copy of its data that predates a deletion whose tombstone has been
// collected. The copy is from before c was synced, so c must pull from all peers. A pull before the
// first exchange has finished would hide the missing writes.
func TestRollbackIsDetectedBeforeTheNodeCounts(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for _, id := range []string{"a", "b"} {
			cl[id].syncer(t)
		}
		c := cl["c"]
		_, stop := c.catchUp()
		cl["a"].put(t, 3, "k", "v")
		time.Sleep(3 * time.Second)
		old := c.backup(t)
		deleted := cl["b"].mustDelete(t, "k001", replication.LevelAll).Version
		time.Sleep(3 * time.Second)
		stop()
		c.Close()
		for _, id := range []string{"a", "b"} {
			cl[id].drop(t, "k001", deleted)
		}
		delete(old.state, "synced")
		c.restore(t, old)
		for _, n := range cl {
			n.members.synced("c", false)
		}
		c.peers.lost = func(ctx context.Context, what, _ string) error {
			if what == "exchange" {
				return takes(500 * time.Millisecond)(ctx)
			}
			return nil
		}
		c.syncer(t)
		time.Sleep(10 * time.Second)
		cl.wantHeld(t, "k001", "v", "c")
		cl.wantHeld(t, "k001", "nothing", "ab")
		c.wantGoneBack(t)
	})
}

func TestRollbackIsNotReportedAgainAfterTheDataWasDiscarded(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		for _, id := range []string{"a", "b"} {
			cl[id].peers.lost = func(_ context.Context, what, id string) error {
				if what == "open" && id == "c" {
					return errRefused
				}
				return nil
			}
			cl[id].syncer(t)
		}
		a, c := cl["a"], cl["c"]
		_, stop := c.catchUp()
		// A write that c reported, but that no other node had, is permanently lost.
		lost := seen.Of(version.Dot{Origin: 77, Counter: 5})
		a.put(t, 3, "k", "v")
		if err := c.store.Unite(lost); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		if toldBy(a.SyncHistory, "c").Missing(c.store.Seen()) > 0 || lost.Missing(toldBy(a.SyncHistory, "c")) > 0 {
			t.Fatalf("c told a %v and has seen %v", toldBy(a.SyncHistory, "c"), c.store.Seen())
		}
		stop()
		c.Close()
		for _, n := range cl {
			n.members.synced("c", false)
		}
		c.giveUp(t)
		a.put(t, 1, "pushed", "v") // before its first exchange
		s, stop := c.catchUp()
		time.Sleep(3 * time.Second)
		if s.Synced() {
			t.Error("synced while something may be under way that c promised to take, and has forgotten")
		}
		time.Sleep(replication.DefaultTimeout)
		if got := c.goneBack.all(); len(got) > 0 || !s.Synced() {
			t.Fatalf("started with nothing: suspected %v, synced %v", got, s.Synced())
		}
		if c.count("open a") == 0 || c.count("open b") == 0 {
			t.Error("synced without a pull from each member")
		}
		stop()
		c.Close()
		c.start(t)
		opened := c.count("open a") + c.count("open b")
		s = c.syncer(t)
		time.Sleep(time.Second)
		if got := c.goneBack.all(); len(got) > 0 || !s.Synced() {
			t.Errorf("started again: suspected %v, synced %v", got, s.Synced())
		}
		if got := c.count("open a") + c.count("open b"); got > opened {
			t.Errorf("%d pulls after the second start, want none: it was synced before", got-opened)
		}
		cl.wantHeld(t, "k001", "v", "c")
	})
}

// Node a discarded its data once, and now starts from an earlier copy. Its next generation must be
// above both, or its reports from the generation that the peers remember would count again.
func TestRollbackToAnEarlierGenerationIsDetected(t *testing.T) {
	a, none := newCluster(t, "ab", setup{})["a"], new(seen.Set)
	if err := a.Replica.CheckRollback("b", replication.Status{Seen: none, PastReports: none, PastReportsGeneration: 1}); !errors.Is(err, replication.ErrRolledBack) {
		t.Errorf("got %v, want ErrGoneBack", err)
	}
	if err := a.SyncHistory.PrepareDiscard(); err != nil {
		t.Fatal(err)
	}
	if next, err := a.state.LoadState(replication.NextGenerationState); err != nil || string(next) != "2" {
		t.Errorf("next life: got %s, %v, want 2", next, err)
	}
}

// A copy from before the first write has no wrong records, but would count toward quorums for
// writes that it has lost.
func TestRollbackToAnEmptyCopyIsDetected(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].syncer(t)
		b := cl["b"]
		old := b.backup(t)
		_, stop := b.catchUp()
		b.put(t, 1, "k", "v")
		time.Sleep(3 * time.Second)
		stop()
		b.Close()
		b.restore(t, old)
		b.syncer(t)
		time.Sleep(3 * time.Second)
		b.wantGoneBack(t)
	})
}

// A virtual machine that is resumed from a snapshot does not know of the writes that it made after
// the snapshot.
func TestRollbackOfARunningProcessIsDetected(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		s := a.syncer(t)
		a.put(t, 5, "k", "v")
		time.Sleep(5 * time.Second)
		if !s.Synced() {
			t.Fatal("not synced")
		}
		own := record("other", "w", at(3))
		own.Version.Dot = version.Dot{Origin: a.origin, Counter: 6}
		cl.put(t, "b", own)
		before := a.store.Seen()
		time.Sleep(2 * time.Second)
		if a.wantGoneBack(t); !strings.Contains(errors.Join(a.goneBack.all()...).Error(), "write 6") {
			t.Errorf("suspected %v, want it to name write 6", a.goneBack.all())
		}
		time.Sleep(10 * time.Second)
		wantSet(t, "seen", a.store.Seen(), before)
	})
}

// Once a node has announced that it is synced, its peers rely on it.
func TestRollbackDetectedDuringASavePreventsTheSyncedState(t *testing.T) {
	inCluster(t, "ab", setup{blank: "a"}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.state.onSave(func(name string) error {
			if name == "synced" {
				own := record("other", "w", at(3))
				own.Version.Dot = version.Dot{Origin: a.origin, Counter: 6}
				cl.put(t, "b", own)
				time.Sleep(3 * time.Second)
			}
			return nil
		})
		a.syncer(t)
		time.Sleep(time.Minute)
		if found, told := a.goneBack.all(), a.members.told.all(); len(found) != 1 || slices.Contains(told, true) {
			t.Errorf("suspected %v, said to be synced: %v, want ErrGoneBack and never", found, told)
		}
	})
}

// A pull must detect an old copy just like an exchange, and must not merge the set that proves it.
func TestRollbackIsDetectedByAPull(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.open = func(id string, mine *seen.Set) (replication.Pull, error) {
			return replication.Pull{Seen: seen.Of(version.Dot{Origin: a.origin, Counter: 1})}, nil
		}
		a.peers.page = func(string, uint64, uint64) (replication.Page, error) { return replication.Page{}, nil }
		s := a.syncer(t)
		time.Sleep(5 * time.Second)
		s.ObservePeer("b", seen.Of(at(1).Dot))
		time.Sleep(2 * time.Second)
		if got := s.Stats(); got.Complete > 0 || got.Failed == 0 {
			t.Errorf("got %+v, want pulls that failed", got)
		}
		wantSet(t, "seen", a.store.Seen(), new(seen.Set))
	})
}

func TestRollbackCheckWaitsForEveryLiveMember(t *testing.T) {
	const ms = time.Millisecond
	for name, row := range map[string]struct {
		ids      string
		b, c     link
		min, max time.Duration // from the start until it is synced
	}{
		"alone":                  {"a", nil, nil, 0, ms},
		"both answer":            {"abc", nil, nil, 0, 110 * ms},
		"both answer late":       {"abc", takes(50 * ms), takes(700 * ms), 700 * ms, 900 * ms},
		"one is down":            {"abc", nil, refuses, 0, 110 * ms},
		"one is frozen":          {"abc", nil, freezes, 900 * ms, 1200 * ms},
		"both are down":          {"abc", refuses, refuses, time.Minute, time.Minute + 20*ms},
		"one down, one frozen":   {"abc", refuses, freezes, time.Minute, time.Minute + 20*ms},
		"one only after a while": {"abc", refuses, takesFrom(1500 * ms), 1500 * ms, 2600 * ms},
	} {
		runInCluster(t, name, row.ids, setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			for _, n := range cl {
				n.members.synced("a", false)
			}
			a.peers.set("b", row.b)
			a.peers.set("c", row.c)
			started := time.Now()
			s := a.syncer(t)
			synctest.Wait()
			for !s.Synced() && time.Since(started) < time.Minute {
				synctest.Sleep(10 * ms)
			}
			if got := time.Since(started); got < row.min || got > row.max {
				t.Errorf("synced after %v, want %v to %v", got, row.min, row.max)
			}
			if got := a.count("open b") + a.count("open c"); got > 0 {
				t.Errorf("%d pulls, want none: it was synced before", got)
			}
		})
	}
}

// takesFrom is a link that refuses calls for d and delivers them afterwards.
func takesFrom(d time.Duration) link {
	var begins time.Time
	return func(ctx context.Context) error {
		if begins.IsZero() { // this comes first in the bubble, whose clock is another one
			begins = time.Now().Add(d)
		}
		if time.Now().Before(begins) {
			return refuses(ctx)
		}
		return takes(soon)(ctx)
	}
}

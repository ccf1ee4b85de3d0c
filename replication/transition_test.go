package replication_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// plainRequests are the most common requests, at their default consistency levels.
var plainRequests = map[string]func(ctx context.Context, n *node) error{
	"put": func(ctx context.Context, n *node) error {
		_, err := n.Put(ctx, "put", nil, "", replication.LevelDefault)
		return err
	},
	"put on a condition": func(ctx context.Context, n *node) error {
		_, err := n.PutIf(ctx, "condition", nil, "", replication.LevelDefault, func(replication.Meta) bool { return true })
		return err
	},
	"get": func(ctx context.Context, n *node) error {
		_, _, err := n.Get(ctx, "get", replication.LevelDefault)
		return err
	},
	"list": func(ctx context.Context, n *node) error {
		_, _, err := n.List(ctx, replication.Span{Limit: 1}, replication.LevelDefault)
		return err
	},
}

// during starts a roster change with begin, sends all plain requests through a, and calls end 300
// ms later. It returns the latency of each request.
func during(t *testing.T, a *node, begin, end func()) map[string]time.Duration {
	t.Helper()
	a.put(t, 1, "get", "v")
	begin()
	type result struct {
		name string
		took time.Duration
		err  error
	}
	results := make(chan result, len(plainRequests))
	for name, request := range plainRequests {
		go func() {
			began := time.Now()
			err := request(t.Context(), a)
			results <- result{name, time.Since(began), err}
		}()
	}
	time.Sleep(300 * time.Millisecond)
	end()
	took := make(map[string]time.Duration)
	for range plainRequests {
		r := <-results
		if took[r.name] = r.took; r.err != nil && !errors.Is(r.err, replication.ErrNotFound) {
			t.Errorf("%s failed after %v: %v", r.name, r.took, r.err)
		}
	}
	return took
}

func TestRequestsWaitForANewlyPromotedMember(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a, b := cl["a"], cl["b"]
		a.members.rosters("a")
		took := during(t, a, func() {
			a.members.synced("b", false) // it has not yet pulled the writes that only a has
			b.Replica.Freeze(replication.ErrNotReady)
			a.members.rosters("ab")
		}, func() {
			b.Replica.Thaw()
			a.members.synced("b", true)
		})
		for name, d := range took {
			if d < 300*time.Millisecond || d > 400*time.Millisecond {
				t.Errorf("%s took %v, want 300ms and a moment", name, d)
			}
		}
	})
}

func TestWritesWaitForAMemberThatLeaves(t *testing.T) {
	for name, end := range map[string]func(a, b *node){
		"and does":              func(a, _ *node) { a.members.rosters("a") },
		"and then stays anyway": func(_, b *node) { b.Replica.Thaw() },
	} {
		runInCluster(t, name, "ab", setup{}, func(t *testing.T, cl cluster) {
			a, b := cl["a"], cl["b"]
			during(t, a, func() { b.Replica.Freeze(replication.ErrClosed) }, func() { end(a, b) })
		})
	}
}

// Otherwise clients would learn late that a member is missing, and their requests would pile up.
func TestNoRequestWaitsLongForAMember(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.rosters("a")
		a.put(t, 1, "get", "v")
		a.members.synced("b", false)
		cl["b"].Replica.Freeze(replication.ErrNotReady)
		a.members.rosters("ab")
		for _, most := range []time.Duration{time.Second, 10 * time.Millisecond} {
			for name, request := range plainRequests {
				began := time.Now()
				if err := request(t.Context(), a); err == nil {
					t.Errorf("%s passed without a majority", name)
				}
				if took := time.Since(began); took > most {
					t.Errorf("%s was refused after %v, want %v at most", name, took, most)
				}
			}
			time.Sleep(time.Second)
		}
	})
}

// The members may have agreed on something newer meanwhile, without the learner.
func TestWriteIsResentToAPromotedLearner(t *testing.T) {
	inCluster(t, "abcd", setup{}, func(t *testing.T, cl cluster) {
		for _, n := range cl {
			n.members.rosters("abc")
		}
		a, b, d := cl["a"], cl["b"], cl["d"]
		a.peers.set("bc", freezes)
		b.peers.set("a", refuses)
		plain := make(chan replication.Receipt, 1)
		go func() {
			receipt, err := a.Put(t.Context(), "k", []byte("plain"), "", replication.LevelQuorum)
			if err != nil {
				t.Errorf("plain write: %v", err)
			}
			plain <- receipt
		}()
		time.Sleep(10 * time.Millisecond)
		first, err := b.PutIf(t.Context(), "k", []byte("first"), "", replication.LevelQuorum, func(now replication.Meta) bool { return now.Version.IsZero() })
		if err != nil {
			t.Fatalf("write on the condition that there is no value: %v", err)
		}
		pull(d.store, b.store) // as it does before it counts
		cl.spoil("c", refuses)
		for _, n := range cl {
			n.members.live("c", false)
			n.members.rosters("abd") // d takes the place of c
		}
		if receipt := <-plain; receipt.Version.Compare(first.Version) < 0 {
			t.Errorf("the plain write was acknowledged at %v, below the first value at %v", receipt.Version, first.Version)
		}
	})
}

// A roster change must be noticed promptly whichever step of the Syncer it interrupts.
func TestPromotedLearnerCatchesUpPromptly(t *testing.T) {
	for views := int64(1); views <= 40; views++ {
		inCluster(t, "ab", setup{blank: "b"}, func(t *testing.T, cl cluster) {
			a, b := cl["a"], cl["b"]
			a.members.rosters("a")
			b.members.rosters("a")
			var left atomic.Int64
			promoted := make(chan struct{})
			b.members.beforeView = func() {
				if left.Add(-1) == 0 {
					a.members.rosters("ab")
					b.members.promote()
					close(promoted)
				}
			}
			syncer := b.syncer(t)
			time.Sleep(2 * time.Second) // on the fake clock, until the learner has pulled and is idle
			if !syncer.Synced() {
				t.Fatal("the learner is not synced")
			}
			left.Store(views)
			<-promoted
			time.Sleep(150 * time.Millisecond) // longer than a poll, and much shorter than the idle pause
			if !syncer.Synced() {
				t.Errorf("promoted at view %d: not synced after 150ms", views)
			}
		})
	}
}

// Only a and b have a write. The new member e has pulled from c, d and the learner f, which all lack it.
func TestPullFromLearnerDoesNotCountAfterItsPromotion(t *testing.T) {
	inCluster(t, "abcdef", setup{blank: "e"}, func(t *testing.T, cl cluster) {
		e := cl["e"]
		for _, n := range cl {
			n.members.rosters("abcde")
		}
		cl.put(t, "ab", record("acknowledged", "v", at(-9)))
		cl.put(t, "f", record("other", "v", at(-8)))
		e.peers.set("a", refuses)
		e.peers.set("b", refuses)
		e.members.live("ab", false)
		syncer := e.syncer(t)
		time.Sleep(5 * time.Second)
		cl.wantHeld(t, "other", "v", "ef")

		e.members.synced("f", false)
		e.members.rosters("abcdef")
		time.Sleep(5 * time.Second)
		if syncer.Synced() {
			t.Fatal("e is synced after pulls from only two members, want three")
		}

		cl.put(t, "f", record("acknowledged", "v", at(-9)))
		e.members.synced("f", true)
		time.Sleep(5 * time.Second)
		if !syncer.Synced() {
			t.Error("e is not synced although f has caught up as a member")
		}
		cl.wantHeld(t, "acknowledged", "v", "abef")
	})
}

func TestLearnerMakesNoPromiseBeforeItsPromotion(t *testing.T) {
	inCluster(t, "abcd", setup{}, func(t *testing.T, cl cluster) {
		d := cl["d"]
		request := replication.PromiseRequest{Key: "k", Version: at(1)}
		d.members.rosters("abc", "abcd")
		if _, err := d.Replica.HandlePromise(request); !errors.Is(err, replication.ErrNotReady) {
			t.Errorf("while the promotion is pending: got %v, want ErrNotReady", err)
		}
		d.members.rosters("abcd")
		if _, err := d.Replica.HandlePromise(request); err != nil {
			t.Errorf("as a synced member: got %v", err)
		}
	})
}

// promote adds b to the roster of a. As in a real cluster, the same View shows b as not synced.
func (m *members) promote() {
	m.change(func(v *replication.View) {
		v.Rosters = [][]string{{"a", "b"}}
		v.Members[v.IndexOf("b")].Synced = false
	})
}

func TestCatchUpYieldsOnlyIfClientsDoNotDependOnIt(t *testing.T) {
	const pageTime = 10 * time.Millisecond
	for name, row := range map[string]struct {
		members    string
		wantYields bool
	}{
		"needed for a majority":      {"ab", false},
		"the others have a majority": {"abc", true},
	} {
		runInCluster(t, name, row.members, setup{blank: "b", pageRecords: 10}, func(t *testing.T, cl cluster) {
			a, b := cl["a"], cl["b"]
			a.peers.set("b", refuses)
			a.put(t, 100, "k", "v")
			b.peers.page = func(id string, pull, from uint64) (replication.Page, error) {
				time.Sleep(pageTime) // a slow peer on the fake clock
				return b.peers.paged(id, pull, from)
			}
			b.Syncer.Busy = func() bool { return true }
			syncer := b.syncer(t)
			time.Sleep(20 * pageTime) // enough for 10 pages only if the pull does not yield
			if yields := !syncer.Synced(); yields != row.wantYields {
				t.Errorf("still catching up after twice the time of its 10 pages: got %v, want %v", yields, row.wantYields)
			}
		})
	}
}

package replication_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

const headKey = replication.HeadPrefix + "1"

// commitFor updates a head on n for the given time.
func (n *node) commitFor(t *testing.T, d time.Duration) (commits int) {
	t.Helper()
	var series replication.Series
	next := func(replication.Record) (replication.Record, bool) {
		return replication.Record{Value: []byte("v")}, true
	}
	for began := time.Now(); time.Since(began) < d; commits++ {
		if _, err := n.UpdateHead(t.Context(), headKey, &series, next); err != nil {
			t.Fatal(err)
		}
	}
	return commits
}

// reportProgress makes n report a large incoming message from a peer for the given time.
func (n *node) reportProgress(from string, d time.Duration) {
	for at := time.Duration(0); at <= d; at += 100 * time.Millisecond {
		time.AfterFunc(at, func() {
			n.Replica.Transfers.NoteProgress(from)
			n.Replica.Transfers.NoteRequest(1001) // the holder in measureLease
		})
	}
}

func TestQueueOfALaggingMemberIsBounded(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.set("b", takes(10*time.Millisecond))
		var queued atomic.Int64
		wire := make(chan struct{}, 1)
		narrow := func(ctx context.Context) error { // carries an eighth of the commits
			queued.Add(1)
			defer queued.Add(-1)
			wire <- struct{}{}
			defer func() { <-wire }()
			return takes(80 * time.Millisecond)(context.WithoutCancel(ctx))
		}
		a.peers.set("c", takes(60*time.Millisecond))
		a.commitFor(t, 2*time.Second)
		a.peers.set("c", narrow)
		for range 10 {
			if commits := a.commitFor(t, time.Second); commits < 90 || queued.Load() > 120 {
				t.Fatalf("got %d commits in a second and %d queued calls", commits, queued.Load())
			}
		}
		a.wantNoneBlamed(t)
	})
}

func TestCommitReachesABackloggedMemberOnceTheMajorityNeedsIt(t *testing.T) {
	for name, fault := range map[string]link{"crash": refuses, "freeze": freezes} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.peers.set("b", takes(10*time.Millisecond))
			a.peers.set("c", takes(60*time.Millisecond))
			a.commitFor(t, 2*time.Second)
			a.peers.set("c", takes(900*time.Millisecond))
			a.commitFor(t, 700*time.Millisecond)
			time.AfterFunc(5*time.Millisecond, func() { a.peers.set("b", fault) }) // between the two phases
			a.commitFor(t, time.Millisecond)
		})
	}
}

func TestOldStallDoesNotShortenTheGracePeriod(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.lost = func(ctx context.Context, call, id string) error {
			if call == "write" && id == "c" {
				return errors.Join(takes(200*time.Millisecond)(ctx), replication.ErrResponseLost)
			}
			return nil
		}
		a.commitFor(t, time.Millisecond)
		wasOverdue := a.Pace("c").IsOverdue
		time.Sleep(time.Minute)
		if !wasOverdue || a.Pace("c").IsOverdue {
			t.Errorf("c was overdue: %t, and a minute later it has the pace %+v", wasOverdue, a.Pace("c"))
		}
	})
}

func TestMemberIsFoundLaggingWithoutRequests(t *testing.T) {
	for slow, want := range map[string]bool{"": false, "c": true, "bc": false} {
		inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.run(t)
			time.Sleep(10 * time.Second)
			cl["a"].peers.set(slow, takes(80*time.Millisecond))
			time.Sleep(10 * time.Second)
			if got := cl["a"].CheckLagging(t.Context(), "c"); got != want {
				t.Errorf("with slow links to %q, c is lagging: %t, want %t", slow, got, want)
			}
		})
	}
}

func TestCommitsAwaitAMemberWhileItBlocksManyTombstones(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].config.TombstoneLimit = func() uint64 { return 4 }
		c := collect(t, cl)
		check := func(when string, want bool) {
			time.Sleep(2 * time.Minute) // for a tick of the collector
			if got := c.node.Pace("c").IsAwaited; got != want || c.node.Pace("b").IsAwaited {
				t.Errorf("%s, c is awaited: %t, want %t", when, got, want)
			}
		}
		for i := range 3 {
			c.put(t, "abc", tombstone(fmt.Sprint("k", i), at(-10+i)))
			c.pull("b")
			check(fmt.Sprintf("with %d tombstones", i+1), i == 2)
		}
		c.pull("c")
		check("after it has caught up", false)
	})
}

func TestCommitsAwaitALaggingMemberThatCannotPurgeItsOwnTombstones(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].config.TombstoneLimit = func() uint64 { return 4 }
		cl["a"].peers.set("c", func(ctx context.Context) error {
			if time.Now().Second()%2 == 0 { // a constant delay would count as distance
				return nil
			}
			return takes(80 * time.Millisecond)(ctx)
		})
		a := collect(t, cl).node
		inBackground(t, a.Monitor.Run)
		for i := range 3 {
			cl.put(t, "c", tombstone(fmt.Sprint("k", i), at(-10+i)))
			for range 240 { // until the next tick of the collector
				a.Ping()
				time.Sleep(time.Second / 2)
			}
			if pace := a.Pace("c"); !pace.IsLagging || pace.IsAwaited != (i == 2) {
				t.Errorf("with %d tombstones, c has the pace %+v", i+1, pace)
			}
		}
	})
}

func TestLeaseLastsWhileALargeMessageIsArriving(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].reportProgress("b", 4*time.Second)
		if got := measureLease(t, cl["a"].Replica); got != 2*time.Second {
			t.Errorf("the lease lasted %v beside a transfer of four seconds, want two", got)
		}
	})
}

func TestLargeMessageOfAnotherNodeExtendsNoLease(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].Replica.Transfers.NoteRequest(7)
		if got := measureLease(t, cl["a"].Replica); got > 300*time.Millisecond {
			t.Errorf("the lease lasted %v", got)
		}
	})
}

func TestReadDoesNotFetchALargeHeadThatIsArriving(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		head := record(headKey, string(make([]byte, replication.LargeMessage)), at(-1))
		cl.put(t, "bc", head)
		cl["a"].reportProgress("b", 2*time.Second)
		time.AfterFunc(2*time.Second, func() { cl.put(t, "a", head) })
		got, _, err := cl["a"].Get(t.Context(), headKey, replication.LevelQuorum)
		if fetches := cl["a"].countCalls("fetch"); err != nil || got.Version != head.Version || fetches > 0 {
			t.Errorf("got %v, %v after %d fetches, want %v without any", got.Version, err, fetches, head.Version)
		}
	})
}

func TestPageTimesOutOnlyWithoutProgress(t *testing.T) {
	for progress, want := range map[time.Duration]string{40 * time.Second: "v", 5 * time.Second: "nothing"} {
		inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			cl.put(t, "b", record("k", "v", at(-1)))
			a.peers.lost = func(ctx context.Context, call, _ string) error {
				if call == "page" {
					return takes(30 * time.Second)(ctx)
				}
				return nil
			}
			a.syncer(t)
			a.reportProgress("b", progress)
			time.Sleep(time.Minute)
			cl.wantHeld(t, "k", want, "a")
		})
	}
}

// If a avoided b as the arbiter, each of the two would keep its own lease, which the other one needs.
func TestSlowMemberStaysTheArbiterIfAFailedDiskMakesItIndispensable(t *testing.T) {
	for state, slowDown := range map[string]func(*testing.T, *node) bool{
		"lagging": func(t *testing.T, a *node) bool {
			a.peers.set("b", takes(60*time.Millisecond))
			a.commitFor(t, 2*time.Second)
			return a.Pace("b").IsLagging
		},
		"overdue": func(t *testing.T, a *node) bool {
			a.peers.set("b", freezes)
			a.commitFor(t, time.Millisecond)
			return a.Pace("b").IsOverdue
		},
		"awaited": func(_ *testing.T, a *node) bool {
			a.SetAwaited([]string{"b"})
			return a.Pace("b").IsAwaited
		},
	} {
		for i := range 4 { // the keys have different arbiters
			key := fmt.Sprint("k", i)
			runInCluster(t, state+", "+key, "abc", setup{}, func(t *testing.T, cl cluster) {
				cl["a"].peers.set("c", takes(10*time.Millisecond))
				if !slowDown(t, cl["a"]) {
					t.Fatal("b is not ", state)
				}
				cl["a"].peers.set("b", takes(60*time.Millisecond))
				cl["b"].peers.set("a", takes(60*time.Millisecond))
				for _, n := range cl {
					n.members.changeMember("c", func(m *replication.Member) { m.Disk = replication.DiskFailed })
				}
				var clients sync.WaitGroup
				for _, n := range []*node{cl["a"], cl["b"]} {
					clients.Go(func() { n.wantUpdateWithin(t, key, time.Second) })
				}
				clients.Wait()
			})
		}
	}
}

func (n *node) wantUpdateWithin(t *testing.T, key string, limit time.Duration) {
	began := time.Now()
	_, err := n.Update(t.Context(), key, replication.LevelDefault, func(replication.Record) (replication.Record, bool) {
		return replication.Record{Value: []byte(n.id)}, true
	})
	if took := time.Since(began); err != nil || took > limit {
		t.Errorf("%s: got %v after %v, want an update within %v", n.id, err, took, limit)
	}
}

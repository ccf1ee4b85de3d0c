package replication_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// withReplicas runs a test with the given members. The other nodes of ids are replicas.
func withReplicas(t *testing.T, ids, members string, with setup, test func(t *testing.T, cl cluster)) {
	t.Helper()
	inCluster(t, ids, with, func(t *testing.T, cl cluster) {
		for _, n := range cl {
			n.members.rosters(members)
			n.members.changeMember(ids, func(m *replication.Member) { m.Replica = !strings.Contains(members, m.ID) })
		}
		time.Sleep(time.Second) // requests are retried right after a roster change
		test(t, cl)
	})
}

// callsDuring returns the calls that n makes to its peers while f runs.
func (n *node) callsDuring(f func()) []string {
	synctest.Wait()
	before := len(n.peers.calls.all())
	f()
	synctest.Wait()
	return n.peers.calls.all()[before:]
}

func TestSyncedReplicaReadsAtLevelOneLocally(t *testing.T) {
	withReplicas(t, "abcx", "abc", setup{}, func(t *testing.T, cl cluster) {
		x := cl["x"]
		cl["a"].mustPut(t, "foo", "v", replication.LevelDefault)
		calls := x.callsDuring(func() {
			wantReceipt(t, wantRead(t, x, replication.LevelOne, "v"), "1/3")
			if record, known := x.GetCached("foo"); !known || string(record.Value) != "v" {
				t.Errorf("got %q and %v from memory", record.Value, known)
			}
			if got := cl.lists(t, "x", replication.LevelOne); got != 1 {
				t.Errorf("listed %d keys", got)
			}
		})
		if len(calls) > 0 {
			t.Errorf("got the calls %v", calls)
		}

		cl.put(t, "abc", record("foo", "newer", at(1000)))
		x.members.synced("x", false)
		wantRead(t, x, replication.LevelOne, "newer")
	})
}

func TestDefaultReadAsksAtMostThreePeersOfFifty(t *testing.T) {
	withReplicas(t, fifty, "ABC", setup{}, func(t *testing.T, cl cluster) {
		cl["x"].mustPut(t, "foo", "v", replication.LevelDefault)
		for id, n := range cl {
			calls := n.callsDuring(func() { wantReceipt(t, wantRead(t, n, replication.LevelDefault, "v"), "3/3") })
			if len(calls) > 3 {
				t.Errorf("%s made the calls %v", id, calls)
			}
		}
	})
}

func TestReplicaSharesReadRounds(t *testing.T) {
	withReplicas(t, "abcx", "abc", setup{}, func(t *testing.T, cl cluster) {
		x := cl["x"]
		x.mustPut(t, "foo", "v", replication.LevelDefault)
		x.peers.set("abc", takes(soon))
		calls := x.callsDuring(func() {
			for range 100 {
				go wantRead(t, x, replication.LevelDefault, "v")
			}
			time.Sleep(time.Second)
		})
		if len(calls) > 6 {
			t.Errorf("100 concurrent reads made %d calls", len(calls))
		}
	})
}

func TestReplicasCountTowardNoLevel(t *testing.T) {
	withReplicas(t, "abcxyz", "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].mustPut(t, "foo", "v", replication.LevelAll)
		wantReceipt(t, cl["x"].mustPut(t, "foo", "v", 5), "3/3")
		cl.spoil("bc", refuses)
		for _, id := range []string{"a", "x"} {
			_, _, readErr := cl[id].Get(t.Context(), "foo", replication.LevelDefault)
			_, writeErr := cl[id].Put(t.Context(), "foo", nil, "", 2)
			_, updateErr := cl[id].PutIf(t.Context(), "foo", nil, "", replication.LevelDefault,
				func(replication.Meta) bool { return true })
			if readErr == nil || writeErr == nil || updateErr == nil {
				t.Errorf("%s with one member: got %v, %v and %v", id, readErr, writeErr, updateErr)
			}
		}
		cl.spoil("a", refuses)
		if _, err := cl["x"].Put(t.Context(), "foo", nil, "", replication.LevelOne); err == nil {
			t.Error("a write at level one succeeded without a member")
		}
	})
}

func TestReplicaWithoutAClusterAcknowledgesNothing(t *testing.T) {
	withReplicas(t, "ax", "a", setup{}, func(t *testing.T, cl cluster) {
		cl["x"].members.rosters()
		if _, err := cl["x"].Put(t.Context(), "foo", nil, "", replication.LevelOne); !errors.Is(err, replication.ErrNotReady) {
			t.Errorf("got %v, want ErrNotReady", err)
		}
	})
}

func TestStaleReplicaReadsTheNewestValue(t *testing.T) {
	withReplicas(t, "abcx", "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "ax", record("foo", "old", at(1)))
		cl.put(t, "bc", record("foo", "new", at(2)))
		wantRead(t, cl["x"], replication.LevelQuorum, "new")
		synctest.Wait()
		cl.wantHeld(t, "foo", "new", "x")
	})
}

func TestReplicaServesReadsAfterAGivenWrite(t *testing.T) {
	withReplicas(t, "abcx", "abc", setup{}, func(t *testing.T, cl cluster) {
		x := cl["x"]
		written := cl["a"].mustPut(t, "foo", "v", replication.LevelOne).Version
		for _, level := range []replication.Level{replication.LevelOne, replication.LevelDefault} {
			err := x.Await(t.Context(), "foo", level, []version.Version{written})
			got, _, getErr := x.GetWithLocal(t.Context(), "foo", level)
			page, _, listErr := x.ListWithLocal(t.Context(), replication.Span{Limit: 10}, level)
			if err := errors.Join(err, getErr, listErr); err != nil || string(got.Value) != "v" || len(page.Keys) != 1 {
				t.Errorf("level %v: got %q, %v and %v", level, got.Value, page.Keys, err)
			}
		}
	})
}

func TestTroubledReplicaDelaysNoWrite(t *testing.T) {
	for name, spoil := range map[string]func(cl cluster){
		"frozen":  func(cl cluster) { cl.spoil("x", freezes) },
		"distant": func(cl cluster) { cl.spoil("x", takes(300*time.Millisecond)) },
		"dead":    func(cl cluster) { cl.spoil("x", refuses) },
		"full": func(cl cluster) {
			for _, n := range cl {
				n.members.changeMember("x", func(m *replication.Member) { m.Disk = replication.DiskFull })
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReplicas(t, "abcxy", "abc", setup{}, func(t *testing.T, cl cluster) {
				spoil(cl)
				began := time.Now()
				for _, id := range []string{"a", "y"} {
					n := cl[id]
					wantReceipt(t, n.mustPut(t, id, "v", replication.LevelAll), "3/3")
					n.mustPut(t, id, "v", replication.LevelOne)
					n.mustDelete(t, id, replication.LevelDefault)
					_, err := n.PutIf(t.Context(), id, nil, "", replication.LevelDefault, func(replication.Meta) bool { return true })
					if err != nil {
						t.Error(err)
					}
				}
				// Each write may wait for its lane, but for no replica.
				if took := time.Since(began); took > 10*soon {
					t.Errorf("the writes took %v", took)
				}
			})
		})
	}
}

func TestFailedWriteNamesNoReplica(t *testing.T) {
	withReplicas(t, "abcx", "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
		cl.spoil("x", notSent)
		cl.spoil("c", refuses)
		_, err := cl["a"].Put(t.Context(), "foo", nil, "", replication.LevelAll)
		if missed, ok := errors.AsType[*replication.QuorumError](err); !ok || len(missed.Causes) != 1 {
			t.Errorf("got %v, want only c as a cause", err)
		}
	})
}

func TestReplicasCannotOutvoteTheClocksOfMembers(t *testing.T) {
	skew := map[string]time.Duration{"w": time.Hour, "x": time.Hour, "y": time.Hour, "z": time.Hour}
	for _, members := range []string{"a", "ab", "abc"} {
		withReplicas(t, members+"wxyz", members, setup{skew: skew}, func(t *testing.T, cl cluster) {
			cl.measureClocks(t)
			for id, n := range cl {
				if now, known := n.Replica.ClusterTime(); !known || time.Since(now).Abs() > 10*soon {
					t.Errorf("members %s: the cluster time of %s is off by %v, and known is %v",
						members, id, time.Since(now), known)
				}
				if now := time.Now().UnixMilli(); n.Replica.Time.ToWall(now) != now {
					t.Errorf("members %s: %s reports expiry times by its own wall clock", members, id)
				}
			}
			if err := cl["a"].Monitor.Skew(); err != nil {
				t.Error(err)
			}
		})
	}
}

// The round trip hides from the replica that its clock is behind.
func TestValueFromADistantReplicaLivesForItsTTL(t *testing.T) {
	const ttl = time.Second
	skew := map[string]time.Duration{"x": -80 * time.Millisecond}
	withReplicas(t, "abcx", "abc", setup{skew: skew}, func(t *testing.T, cl cluster) {
		setHook(cl["x"].peers, &cl["x"].peers.lost, delaysResponses(200*time.Millisecond))
		cl.measureClocks(t)
		time.Sleep(time.Minute)
		began := time.Now()
		cl.putFor(t, "x", "k", "v", ttl)
		time.Sleep(time.Until(began.Add(ttl - soon)))
		if got := cl.shows(t, "a", "k", replication.LevelDefault); got != "v" {
			t.Errorf("got %s just before the TTL has elapsed", got)
		}
		time.Sleep(300 * time.Millisecond)
		if got := cl.shows(t, "a", "k", replication.LevelDefault); got != "gone" {
			t.Errorf("got %s after the TTL", got)
		}
	})
}

func TestExpiryMarginStaysShortWithFiftyNodes(t *testing.T) {
	for _, members := range []string{"ABC", fifty} {
		withReplicas(t, fifty, members, setup{}, func(t *testing.T, cl cluster) {
			cl.run(t)
			time.Sleep(12 * time.Second)
			for i, id := range strings.Split("AxBwCv", "") {
				key := fmt.Sprint("k", i)
				ends := time.UnixMilli(cl.putFor(t, id, key, "v", time.Second).ExpiresAt)
				time.Sleep(time.Until(ends))
				if cl.shows(t, id, key, replication.LevelDefault); time.Since(ends) > 10*soon {
					t.Errorf("%d members: a read through %s waited %v", len(members), id, time.Since(ends))
				}
			}
		})
	}
}

func delaysResponses(d time.Duration) func(ctx context.Context, what, id string) error {
	return func(ctx context.Context, _, _ string) error { return takes(d)(ctx) }
}

// A replica asks a member less often if that member starts exchanges itself.
func TestExpiryMarginOfAReplicaStaysShortBetweenMeasurements(t *testing.T) {
	withReplicas(t, "abcx", "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.measureClocks(t)
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			if wait := cl["x"].Replica.Instant().ExpiryWait(time.Now().UnixMilli()); wait > 10*soon {
				t.Fatalf("the margin is %v", wait)
			}
		}
	})
}

// The roster is empty if the two sides of a network partition have removed each other by force.
func TestRequestsFailWhenTheLastMemberIsRemovedMeanwhile(t *testing.T) {
	const level = replication.LevelDefault
	always := func(replication.Meta) bool { return true }
	for name, request := range map[string]func(context.Context, *node) error{
		"Get": func(ctx context.Context, n *node) error {
			_, _, err := n.Get(ctx, "foo", level)
			return err
		},
		"List": func(ctx context.Context, n *node) error {
			_, _, err := n.List(ctx, replication.Span{Limit: 10}, level)
			return err
		},
		"Put": func(ctx context.Context, n *node) error {
			_, err := n.Put(ctx, "foo", nil, "", level)
			return err
		},
		"PutIf": func(ctx context.Context, n *node) error {
			_, err := n.PutIf(ctx, "foo", nil, "", level, always)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReplicas(t, "ax", "a", setup{}, func(t *testing.T, cl cluster) {
				x := cl["x"]
				x.peers.set("a", takes(soon))
				time.AfterFunc(soon/2, func() { x.members.rosters("") })
				if err := request(t.Context(), x); err == nil {
					t.Error("the request succeeded without any member")
				}
			})
		})
	}
}

// A replica makes no promises, so it stores a head that all members have rejected.
func TestReplicaWithARejectedHeadCanCommit(t *testing.T) {
	for name, size := range map[string]int{"small": 1, "large": replication.LargeMessage} {
		t.Run(name, func(t *testing.T) {
			withReplicas(t, "abcx", "abc", setup{}, func(t *testing.T, cl cluster) {
				committed := strings.Repeat("c", size)
				cl.put(t, "abc", record(headKey, committed, at(-2)))
				cl.put(t, "x", record(headKey, "rejected", at(-1)))
				next := func(current replication.Record) (replication.Record, bool) {
					return replication.Record{Value: fmt.Append(nil, string(current.Value) == committed)}, true
				}
				if _, err := cl["x"].UpdateHead(t.Context(), headKey, new(replication.Series), next); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				cl.wantHeld(t, headKey, "true", "abcx")
			})
		})
	}
}

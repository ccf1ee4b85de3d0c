//go:build system

package replication_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestExpiryKeepsUpWithADistantNode(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("c", takes(400*time.Millisecond))
		cl.expireIn(t, 5*time.Second, 0, 6000)
		cl.run(t)
		time.Sleep(5500 * time.Millisecond)
		if backlog, lag := cl["a"].ExpiryBacklog(), cl["a"].ExpiryLag(); backlog != 6000 || lag < 490*time.Millisecond || lag > 510*time.Millisecond {
			t.Errorf("got a backlog of %d values and %v, want 6000 and 500ms", backlog, lag)
		}
		time.Sleep(2500 * time.Millisecond) // waiting for each batch of 100 would take 8 s
		for id, n := range cl {
			if backlog, lag := n.ExpiryBacklog(), n.ExpiryLag(); backlog != 0 || lag != 0 {
				t.Errorf("%s has a backlog of %d values and %v, want none", id, backlog, lag)
			}
		}
	})
}

func TestExpirySpeedsUpWithTheBacklog(t *testing.T) {
	slow := setup{store: func(_ string, s replication.Store, _ *version.Clock) replication.Store { return slowStore{s} }}
	inCluster(t, "abc", slow, func(t *testing.T, cl cluster) {
		cl.expireIn(t, 5*time.Second, 0, 6000)
		cl.run(t)
		time.Sleep(9 * time.Second) // batches of 100 with pauses would take 8 s
		if backlog := cl["a"].ExpiryBacklog(); backlog != 0 {
			t.Errorf("got a backlog of %d values, want none", backlog)
		}
	})
}

func TestRepairOfLostRecordsBacksOff(t *testing.T) {
	for name, change := range map[string]func(n *node){
		"no pull": (*node).refusePulls,
		"no page": func(n *node) {
			setHook(n.peers, &n.peers.page, func(string, uint64, uint64) (replication.Page, error) { return replication.Page{}, errRefused })
		},
		"hangs": func(n *node) {
			setHook(n.peers, &n.peers.lost, func(ctx context.Context, what, _ string) error {
				if what == "open" {
					return freezes(ctx)
				}
				return nil
			})
		},
		"own disk is full": func(n *node) { n.store.FailWrites(replication.ErrDiskFull) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl, logs := twins(t, "ab", 5)
				a := cl["a"]
				change(a)
				pulls := a.count("open b")
				a.store.Damage("k1")
				time.Sleep(30 * time.Minute)
				got := a.count("open b") - pulls
				if got < 5 || got > 15 {
					t.Errorf("asked %d times in half an hour, want ever more rarely", got)
				}
				// The last pull may still be under way.
				if logged := strings.Count(logs["a"].String(), "cannot replace all lost records"); logged != got && logged != got-1 {
					t.Errorf("the log does not say why: %s", logs["a"])
				}
				a.wantLost(t, 1, 0, 0)
				cl.wantHeld(t, "k1", "damaged", "a")
			})
		})
	}
}

func TestRecoveredPeerIsLiveAfterItsFirstRequest(t *testing.T) {
	inCluster(t, fifty, setup{}, func(t *testing.T, cl cluster) {
		cl.run(t)
		time.Sleep(10 * time.Second)
		cl.spoil("M", freezes)
		for id := range cl {
			cl["M"].peers.set(id, freezes)
		}
		time.Sleep(30 * time.Second)
		live := func() (count int) {
			for _, n := range cl {
				if m, _ := n.members.View().Member("M"); m.Live {
					count++
				}
			}
			return count - 1
		}
		if got := live(); got > 0 {
			t.Errorf("%d take a node for live that has been frozen for half a minute", got)
		}
		cl.spoil("M", nil)
		for id := range cl {
			cl["M"].peers.set(id, nil)
		}
		time.Sleep(2500 * time.Millisecond)
		if got := live(); got != len(cl)-1 {
			t.Errorf("%d of %d have forgiven it after 2.5 s", got, len(cl)-1)
		}
	})
}

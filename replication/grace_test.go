package replication_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// headRoles returns the arbiter of headKey and the other two members of cluster "abc".
func headRoles(cl cluster) (arbiter, proposer, third *node) {
	view := cl["a"].members.View()
	order := slices.Collect(view.OrderFor(headKey))
	return cl[view.Members[order[0]].ID], cl[view.Members[order[1]].ID], cl[view.Members[order[2]].ID]
}

// leaseHeadToRival grants n's lease on headKey to a proposer that never finishes its round.
func (n *node) leaseHeadToRival(t *testing.T) {
	t.Helper()
	if _, err := n.Replica.HandlePromise(replication.PromiseRequest{Key: headKey, Version: at(-1)}); err != nil {
		t.Fatal(err)
	}
}

func TestSlowArbiterIsAwaitedIfTheMajorityNeedsIt(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		arbiter, proposer, third := headRoles(cl)
		proposer.peers.set(arbiter.id, takes(300*time.Millisecond))
		proposer.peers.set(third.id, refuses)
		proposer.members.live(third.id, false)
		proposer.leaseHeadToRival(t)
		time.AfterFunc(200*time.Millisecond, func() {
			if proposer.Pace(arbiter.id).IsOverdue {
				t.Error("the arbiter was skipped, although there is no majority without it")
			}
		})
		proposer.commitFor(t, time.Millisecond)
		cl.wantHeld(t, headKey, "v", arbiter.id+proposer.id)
	})
}

func TestProposersDoNotQueueAtAMemberThatBlocksPurging(t *testing.T) {
	for _, blocksPurging := range []bool{false, true} {
		inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
			arbiter, proposer, third := headRoles(cl)
			proposer.peers.set(third.id, takes(time.Millisecond))
			if blocksPurging {
				proposer.SetAwaited([]string{arbiter.id})
			}
			arbiter.leaseHeadToRival(t)
			if _, err := proposer.store.Promise(headKey, at(1)); err != nil { // rejects the first round
				t.Fatal(err)
			}
			began := time.Now()
			proposer.commitFor(t, time.Millisecond)
			took := time.Since(began)
			if hasQueued := took >= 50*time.Millisecond; hasQueued == blocksPurging {
				t.Errorf("the commit took %v; the usual arbiter blocks purging: %t", took, blocksPurging)
			}
		})
	}
}

func TestProposerReturnsToASkippedArbiterIfAnotherMemberFails(t *testing.T) {
	var latency atomic.Int64
	latency.Store(int64(2 * soon)) // the proposer's own rejection follows the refused connection
	inCluster(t, "abc", withSyncLatency(&latency), func(t *testing.T, cl cluster) {
		arbiter, proposer, third := headRoles(cl)
		preempt := func(seconds int) {
			if _, err := proposer.store.Promise(headKey, at(seconds)); err != nil {
				t.Error(err)
			}
		}
		proposer.peers.set(arbiter.id, takes(300*time.Millisecond))
		preempt(1)
		third.leaseHeadToRival(t)
		// The first round is rejected, and the crash happens while the second waits for the arbiter.
		time.AfterFunc(80*time.Millisecond, func() {
			proposer.peers.set(third.id, refuses)
			preempt(2)
		})
		proposer.commitFor(t, time.Millisecond)
		cl.wantHeld(t, headKey, "v", arbiter.id+proposer.id)
	})
}

func TestOvertakenPingNeitherMarksAMemberSilentNorDelaysTheNextPing(t *testing.T) {
	const afterGrace = 200 * time.Millisecond
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.set("c", freezes)
		a.Ping()
		time.Sleep(soon) // stays within the grace period, on the fake clock
		a.peers.set("c", takes(soon))
		a.mustPut(t, "k", "v", replication.LevelAll)
		a.peers.set("c", freezes)
		time.Sleep(afterGrace) // lets the grace period expire
		if a.Pace("c").IsSilent {
			t.Fatal("c is silent, although it has responded since the ping was sent")
		}

		a.Ping()
		time.Sleep(afterGrace) // lets the grace period expire
		if !a.Pace("c").IsSilent {
			t.Error("c is not silent, although it has not responded since the second ping")
		}
	})
}

func TestArbiterGetsTheFullTimeoutOnceTheMajorityNeedsIt(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		arbiter, proposer, third := headRoles(cl)
		proposer.peers.set(arbiter.id, takes(300*time.Millisecond))
		proposer.leaseHeadToRival(t)
		third.leaseHeadToRival(t)
		// The first round is rejected, and the crash happens while the second waits for the arbiter.
		time.AfterFunc(80*time.Millisecond, func() {
			proposer.peers.set(third.id, refuses)
			proposer.members.live(third.id, false)
		})
		time.AfterFunc(200*time.Millisecond, func() { proposer.wantNoneBlamed(t) })
		proposer.commitFor(t, time.Millisecond)
		cl.wantHeld(t, headKey, "v", arbiter.id+proposer.id)
	})
}

func TestLaterHeadDoesNotCountAsAThirdCopy(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.write = func(id string, records []replication.Record) []replication.Outcome {
			if id == "c" {
				cl.put(t, "c", record(headKey, "later", at(60)))
			}
			return cl[id].Replica.Write(records)
		}
		next := func(replication.Record) (replication.Record, bool) { return replication.Record{}, true }
		receipt, err := a.UpdateHead(t.Context(), headKey, new(replication.Series), next)
		if err != nil {
			t.Fatal(err)
		}
		wantReceipt(t, receipt, "2/3")
	})
}

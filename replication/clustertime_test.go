package replication_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
)

// The system tier tries other cluster sizes, directions and power cuts.
func TestValueKeepsItsTTLWhenAllClocksJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { livesThroughJump(t, "abc", "abc", 2*time.Hour, "abc") })
}

// livesThroughJump writes values with the same expiry time before and after the clocks of some
// nodes jump, and restarts nodes in between.
func livesThroughJump(t *testing.T, ids, jumping string, jump time.Duration, restarting string) {
	jumps := new(atomic.Int64)
	cl := newCluster(t, ids, setup{jumps: jumps, jumping: jumping, boot: "1"})
	stops := make(map[string]func())
	run := func(id string) { _, stops[id] = cl[id].catchUp() }
	for id := range cl {
		run(id)
	}
	defer func() {
		for _, stop := range stops {
			stop()
		}
	}()
	time.Sleep(3*time.Second + 300*time.Millisecond)
	ends := time.Now().Add(10 * time.Minute)
	keys := make(map[string]replication.Receipt)
	putAll := func(when string) {
		for id := range cl {
			keys[when+id] = cl.putFor(t, id, when+id, "v", time.Until(ends))
		}
	}
	putAll("before")
	for id := range strings.SplitSeq(restarting, "") {
		stops[id]()
	}
	jumps.Store(int64(jump))
	for id := range strings.SplitSeq(restarting, "") {
		cl[id].Close()
		cl[id].start(t)
		run(id)
	}
	time.Sleep(20 * time.Second)
	putAll("after")

	toldEnd := ends // by the clocks of most nodes
	if jumping == ids {
		toldEnd = ends.Add(jump)
	}
	for id, n := range cl {
		for key, receipt := range keys {
			if off := time.UnixMilli(n.Replica.Time.ToWall(receipt.ExpiresAt)).Sub(toldEnd); len(ids) > 2 && off.Abs() > time.Second {
				t.Errorf("%s tells that %s ends %v later than it does", id, key, off)
			}
		}
	}
	wantAll := func(want string) {
		for id := range cl {
			for key := range keys {
				if got := cl.shows(t, id, key, replication.LevelDefault); got != want {
					t.Errorf("%v after the end, %s shows %s for %s, want %s", time.Since(ends), id, got, key, want)
				}
			}
		}
	}
	time.Sleep(time.Until(ends) - time.Second)
	wantAll("v")
	time.Sleep(3 * time.Second)
	wantAll("gone")
}

// The first node knows the time even if the roster grows before that node has contacted any
// learner. The learners adopt its time.
func TestFirstNodeKeepsItsTimeWhileOthersJoin(t *testing.T) {
	for _, ahead := range []time.Duration{0, time.Hour, -time.Hour} {
		runInCluster(t, ahead.String(), "abc", setup{jumps: new(atomic.Int64), skew: map[string]time.Duration{"a": ahead}, blank: "bc"}, func(t *testing.T, cl cluster) {
			for _, n := range cl {
				n.members.rosters("a")
				n.members.synced("bc", false)
			}
			cl["a"].peers.set("bc", freezes)
			cl["a"].peers.answers = func(string, time.Time) bool { return true } // they are slow, not gone
			cl.run(t)
			time.Sleep(100 * time.Millisecond) // b and c have asked a, and a still waits for them
			for _, n := range cl {
				n.members.rosters("abc")
			}
			for id, n := range cl {
				if now, known := n.Replica.ClusterTime(); !known || (time.Until(now)-ahead).Abs() > time.Second {
					t.Errorf("%s: got a time that is %v ahead, known %v; want %v, true", id, time.Until(now), known, ahead)
				}
			}
		})
	}
}

// A node that starts alone may still become a learner in another cluster, for example a seed that
// has lost its disk. It must then adopt that cluster's time.
func TestClusterTimeOfASingleNodeIsNotAgreed(t *testing.T) {
	inCluster(t, "a", setup{jumps: new(atomic.Int64)}, func(t *testing.T, cl cluster) {
		cl.run(t)
		time.Sleep(3 * time.Second) // some rounds of the monitor
		if cl["a"].Replica.Time.IsAgreed() {
			t.Error("its time counts as agreed")
		}
	})
}

// After a reboot, two of three nodes know the time once they have caught up, if their clocks agree.
// A learner's clock does not count.
func TestClusterTimeIsKnownOnceTwoOfThreeHaveCaughtUp(t *testing.T) {
	for name, row := range map[string]struct {
		skew map[string]time.Duration
		want error
	}{
		"their clocks agree":                 {},
		"only the clock of a learner agrees": {map[string]time.Duration{"b": time.Hour}, replication.ErrClusterTimeUnknown},
	} {
		runInCluster(t, name, "abcd", setup{jumps: new(atomic.Int64), skew: row.skew, blank: "d"}, func(t *testing.T, cl cluster) {
			for _, n := range cl {
				n.members.rosters("abc")
				n.members.synced("abcd", false)
				n.members.live("c", false)
			}
			cl.spoil("c", refuses)
			cl.spoil("bd", takes(200*time.Millisecond)) // too slow for a median
			a := cl["a"].syncer(t)
			cl["b"].syncer(t)
			// Small steps of fake time, so that the first check comes before the next exchange.
			for began := time.Now(); !a.Synced(); time.Sleep(time.Millisecond) {
				if time.Since(began) > time.Minute {
					t.Fatal("a does not catch up")
				}
			}
			for range 50 { // later exchanges must not change the answer
				if _, err := cl["a"].ExpiryAfter(time.Minute); !errors.Is(err, row.want) {
					t.Fatalf("got %v, want %v", err, row.want)
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
}

func wantCorrectTime(t *testing.T, n *node) {
	t.Helper()
	if now, known := n.Replica.ClusterTime(); !known || time.Until(now).Abs() > time.Second {
		t.Errorf("%s: got a time that is %v ahead, known %v; want 0s, true", n.id, time.Until(now), known)
	}
}

// Learners adopt the cluster time before they are synced, so earlier readings of their clocks are void.
func TestClockReadingsFromBeforeALearnerWasSyncedDoNotCount(t *testing.T) {
	skew := map[string]time.Duration{"b": 2 * time.Hour, "c": 2 * time.Hour, "d": 2 * time.Hour}
	inCluster(t, "abcde", setup{jumps: new(atomic.Int64), skew: skew, blank: "bcde"}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.rosters("a")
		a.members.synced("bcde", false)
		a.syncer(t)
		time.Sleep(5 * time.Second) // a measures every clock
		a.peers.set("bcd", refuses)
		a.members.synced("bcde", true)
		time.Sleep(4 * time.Second) // a measures only the clock of e again
		wantCorrectTime(t, a)
	})
}

func TestLearnerExpiresNothingByItsOwnClock(t *testing.T) {
	with := setup{jumps: new(atomic.Int64), skew: map[string]time.Duration{"b": 2 * time.Hour}, blank: "b"}
	inCluster(t, "ab", with, func(t *testing.T, cl cluster) {
		for _, n := range cl {
			n.members.rosters("a")
			n.members.synced("b", false)
		}
		cl.putFor(t, "a", "k", "v", time.Hour)
		if _, _, err := cl["b"].Get(t.Context(), "k", replication.LevelDefault); !errors.Is(err, replication.ErrClusterTimeUnknown) {
			t.Errorf("b returns %v, want that the time is unknown", err)
		}
		if got := cl.shows(t, "a", "k", replication.LevelDefault); got != "v" {
			t.Errorf("a returns %s, want v", got)
		}
	})
}

// The learner may hear that the member is synced only after their first exchange.
func TestLearnerAdoptsTheTimeOfTheOnlyMember(t *testing.T) {
	for _, ahead := range []time.Duration{time.Hour, -time.Hour} {
		with := setup{jumps: new(atomic.Int64), skew: map[string]time.Duration{"b": ahead, "c": ahead}, blank: "bc"}
		runInCluster(t, ahead.String(), "abc", with, func(t *testing.T, cl cluster) {
			b := cl["b"]
			b.members.rosters("a")
			b.members.synced("ab", false)
			b.syncer(t)
			time.Sleep(3 * time.Second) // for several status exchanges
			wantCorrectTime(t, b)
		})
	}
}

func TestRestartDoesNotConfirmTheTimeOfAJoiningNode(t *testing.T) {
	inCluster(t, "a", setup{jumps: new(atomic.Int64), boot: "1", blank: "a"}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.rosters()
		_, stop := a.catchUp()
		time.Sleep(3 * time.Second) // for several status exchanges
		stop()
		a.Close()
		a.start(t)
		if a.Replica.Time.IsAgreed() {
			t.Error("its time counts as agreed")
		}
	})
}

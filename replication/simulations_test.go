//go:build system

package replication_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication/seen"
)

// The key may have been deleted and its tombstone collected on this node, in which case the peer is
// wrong.
func TestRecordMissingWithoutATombstoneIsReportedButNotCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, logs := twins(t, "abc", 50)
		a := cl["a"]
		for _, n := range cl { // d5 had been written before it was deleted
			if err := n.store.Unite(seen.Of(at(-200).Dot)); err != nil {
				t.Fatal(err)
			}
		}
		a.store.Lose("k3")
		a.store.Lose("d6") // collected: it makes no difference to the digest
		pulls := a.count("open b")
		time.Sleep(time.Hour)
		a.wantLost(t, 2, 0, 2) // b and c have k3
		cl.wantHeld(t, "k3", "nothing", "a")
		cl.wantHeld(t, "d6", "nothing", "a")
		cl.wantHeld(t, "k3", "k3", "bc")
		if log := logs["a"].String(); strings.Count(log, "not copied") != 2 || strings.Count(log, "digest differs") != 2 {
			t.Errorf("want one line of each kind for each of the others: %s", log)
		}
		if got := a.count("open b") - pulls; got < 8 || got > 20 {
			t.Errorf("in an hour there were %d pulls, want ever more rarely", got)
		}
		for id, n := range cl {
			if got, want := n.Syncer.HasDiverged(), id == "a"; got != want {
				t.Errorf("node %s differs from most: got %t, want %t", id, got, want)
			}
		}
		cl.put(t, "abc", record("k3", "new", at(-1)))
		time.Sleep(5 * time.Second)
		if a.Syncer.HasDiverged() {
			t.Error("the node still differs when its data are equal again")
		}
	})
}

// If each of fifty nodes contacted every other, there would be 2,450 exchanges per round. Only the clock
// measurements grow with the cluster: expiry needs those of a majority, about every seven seconds.
func TestExchangesPerNodeAreBoundedInLargeClusters(t *testing.T) {
	for _, row := range []struct{ nodes, most, heard int }{
		// most is the maximum number of exchanges that a node starts per minute, and heard the
		// number of seconds within which it hears from all peers.
		{2, 45, 3}, {3, 75, 3}, {5, 130, 4}, {10, 135, 6}, {50, 250, 25},
	} {
		runInCluster(t, fmt.Sprint(row.nodes), fifty[:row.nodes], setup{}, func(t *testing.T, cl cluster) {
			cl.run(t)
			time.Sleep(10 * time.Second)
			before, all := make(map[string]int), 0
			for id, n := range cl {
				before[id] = n.exchanges()
			}
			time.Sleep(time.Minute)
			for id, n := range cl {
				all += n.exchanges() - before[id]
			}
			if all > row.most*row.nodes {
				t.Errorf("%d exchanges in a minute, %d of each node, want %d at most", all, all/row.nodes, row.most)
			}
			for id, n := range cl {
				for other := range cl {
					if told, known := n.Monitor.Peer(other); id != other && (!known || time.Since(told.At) > time.Duration(row.heard)*time.Second) {
						t.Errorf("node %s heard of %s %v ago, want %d s at most", id, other, time.Since(told.At), row.heard)
					}
				}
				if row.nodes > 2 && n.Monitor.Skew() != nil {
					t.Errorf("clock of %s: got %v", id, n.Monitor.Skew())
				}
			}
		})
	}
}

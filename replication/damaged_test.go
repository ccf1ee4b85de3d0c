package replication_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

// atSecond is the time by which all nodes of these tests have compared their data and are idle.
const atSecond = 10 * time.Second

// twins returns running nodes with identical data, and their logs. The keys k0, k1, ... have their
// names as values, d0, d1, ... are deleted, and old was written twice.
func twins(t *testing.T, ids string, keys int) (cluster, map[string]*logged) {
	cl, logs := newCluster(t, ids, setup{}), make(map[string]*logged)
	for id, n := range cl {
		for i := range keys {
			key, v := fmt.Sprint("k", i), at(-900)
			v.Counter = uint64(10_000 + i)
			cl.put(t, id, record(key, key, v))
			if i < 10 {
				cl.put(t, id, tombstone(fmt.Sprint("d", i), at(-100-i)))
			}
		}
		cl.put(t, id, record("old", "older", at(-50)))
		cl.put(t, id, record("old", "newer", at(-40)))
		logs[id] = new(logged)
		cfg := n.config
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: logs[id]})
		n.Node = made(t, cfg)
		goByOwnClock(n.Replica)
	}
	cl.run(t)
	time.Sleep(atSecond)
	return cl, logs
}

// refusePulls makes all pulls of n fail.
func (n *node) refusePulls() {
	setHook(n.peers, &n.peers.open, func(string, *seen.Set) (replication.Pull, error) { return replication.Pull{}, errRefused })
}

// wantLost checks the node's counts of mismatches, repaired records and unexplained records.
func (n *node) wantLost(t *testing.T, mismatches, mended, unexplained uint64) {
	t.Helper()
	got := n.Syncer.Stats()
	if got.Mismatches != mismatches || got.Repaired != mended || got.Unexplained != unexplained {
		t.Errorf("node %s: got %d mismatches, %d mended and %d unexplained, want %d, %d and %d",
			n.id, got.Mismatches, got.Repaired, got.Unexplained, mismatches, mended, unexplained)
	}
}

func TestDamagedRecordsArePulledWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, logs := twins(t, "ab", 500)
		a, b := cl["a"], cl["b"]
		before, pulls, brought := a.store.Seen(), a.count("open b"), a.Syncer.Stats().Records
		time.Sleep(time.Minute)
		if got := a.count("open b") - pulls; got != 0 {
			t.Errorf("with equal data: %d pulls, want none", got)
		}
		a.store.Damage("k3")
		a.store.Damage("k4")
		a.store.Damage("d5")
		b.store.Damage("k7")
		time.Sleep(replacedWithin)
		cl.wantEqual(t, "ab")
		for key, want := range map[string]string{"k3": "k3", "k4": "k4", "d5": "gone", "k7": "k7"} {
			cl.wantHeld(t, key, want, "ab")
		}
		a.wantLost(t, 0, 3, 0)
		b.wantLost(t, 0, 1, 0)
		if got := a.Syncer.Stats().Records - brought; got != 3 {
			t.Errorf("%d records were pulled, want the 3 that were damaged", got)
		}
		if !a.store.Seen().Equal(before) {
			t.Errorf("seen set: got %v, want %v as before", a.store.Seen(), before)
		}
		if log := logs["a"].String() + logs["b"].String(); strings.Contains(log, "WARN") {
			t.Errorf("want no warning, got %s", log)
		}
	})
}

// Damaging a key that has no record simulates a completely unreadable file.
func TestRecordsOfUnknownKeysArePulled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, _ := twins(t, "ab", 50)
		a := cl["a"]
		brought := a.Syncer.Stats().Records
		a.store.Lose("k3")
		a.store.Damage("k3")
		time.Sleep(replacedWithin)
		cl.wantHeld(t, "k3", "k3", "a")
		cl.wantEqual(t, "ab")
		if got := a.Syncer.Stats().Records - brought; got != 1 {
			t.Errorf("%d records were pulled, want 1", got)
		}
	})
}

// The store would accept the older record from b, and a read of a and b would return it.
func TestRecordOfAnUnknownKeyIsNotPulledFromANodeThatLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, _ := twins(t, "abc", 5)
		a := cl["a"]
		cl["b"].refusePulls()
		a.peers.set("c", refuses)
		cl.put(t, "ac", record("k3", "acknowledged", at(-1)))
		a.store.Lose("k3")
		a.store.Damage("k3")
		time.Sleep(time.Minute)
		cl.wantHeld(t, "k3", "k3", "b")
		cl.wantHeld(t, "k3", "damaged", "a")
		a.peers.set("c", nil)
		time.Sleep(time.Minute)
		cl.wantHeld(t, "k3", "acknowledged", "a")
	})
}

// A false positive would advise the operator to discard all data of the node.
func TestHasDivergedIgnoresRepairedAndKnownCorruption(t *testing.T) {
	for name, happen := range map[string]func(t *testing.T, cl cluster){
		"repaired, and no exchange with equal seen sets since": func(t *testing.T, cl cluster) {
			for _, n := range cl {
				n.refusePulls()
			}
			a := cl["a"]
			a.store.Revert(record("old", "older", at(-50)))
			time.Sleep(15 * time.Second)
			a.wantLost(t, 2, 0, 0)
			cl.put(t, "a", record("x", "the others never get it", at(-1)))
			setHook(a.peers, &a.peers.open, nil)
			time.Sleep(10 * time.Minute)
			cl.wantHeld(t, "old", "newer", "a")
		},
		"damaged on a full disk": func(_ *testing.T, cl cluster) {
			cl["a"].store.FailWrites(replication.ErrDiskFull)
			cl["a"].store.Damage("k1")
			time.Sleep(10 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl, _ := twins(t, "abc", 5)
				if happen(t, cl); cl["a"].Syncer.HasDiverged() {
					t.Error("the node says that it differs from most members")
				}
			})
		})
	}
}

// The digest reveals a record that is older than the node's seen set implies.
func TestRevertedRecordsArePulled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, logs := twins(t, "ab", 50)
		a := cl["a"]
		a.store.Revert(record("old", "older", at(-50)))
		a.store.Revert(record("d5", "deleted", at(-200)))
		time.Sleep(30 * time.Second)
		cl.wantHeld(t, "old", "newer", "ab")
		cl.wantHeld(t, "d5", "gone", "ab")
		cl.wantEqual(t, "ab")
		for id, n := range cl {
			n.wantLost(t, 1, 0, 0)
			log := logs[id].String()
			if strings.Count(log, "digest differs") != 1 || strings.Count(log, "again") != 1 {
				t.Errorf("want a line at the begin and one at the end: %s", log)
			}
		}
		for range 200 { // writes cause no mismatch
			cl["b"].put(t, 1, "w", "v")
			time.Sleep(133 * time.Millisecond)
		}
		a.wantLost(t, 1, 0, 0)
	})
}

func TestRecordCorruptOnTwoNodesIsPulledFromAThird(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, _ := twins(t, "abc", 50)
		cl["a"].store.Damage("k1")
		cl["a"].store.Damage("k2")
		cl["b"].store.Damage("k1")
		time.Sleep(3 * time.Second)
		cl.wantEqual(t, "abc")
		cl.wantHeld(t, "k1", "k1", "abc")
		cl.wantHeld(t, "k2", "k2", "abc")
	})
}

// A record that no live node has does not delay the pulls of missed writes, and is repaired when a
// node that has it returns.
func TestDamageOnAllLiveNodesDelaysNoOtherPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, _ := twins(t, "abc", 50)
		cl.spoil("c", refuses)
		cl["c"].peers.set("ab", refuses)
		time.Sleep(5 * time.Second)
		cl["a"].store.Damage("k1")
		cl["b"].store.Damage("k1")
		time.Sleep(20 * time.Minute)
		cl.wantHeld(t, "k1", "damaged", "ab")

		cl.put(t, "b", record("x", "lost on its way", at(-3))) // and the dot of an overwritten one
		cl.put(t, "b", record("x", "newer", at(-2)))
		time.Sleep(3 * time.Second)
		cl.wantHeld(t, "x", "newer", "a")
		if got, want := cl["a"].store.Seen(), cl["b"].store.Seen(); !got.Equal(want) {
			t.Errorf("seen set: got %v, want %v", got, want)
		}
		cl["a"].store.Damage("k2") // is replaced at once, too
		time.Sleep(replacedWithin)
		cl.wantHeld(t, "k2", "k2", "a")

		cl.spoil("abc", nil)
		time.Sleep(5 * time.Second)
		cl.wantHeld(t, "k1", "k1", "abc")
	})
}

func TestCorruptRecordsArePulledOnlyFromSyncedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, _ := twins(t, "ab", 5)
		cl["a"].members.synced("b", false)
		pulls := cl["a"].count("open b")
		cl["a"].store.Damage("k1")
		time.Sleep(time.Minute)
		cl.wantHeld(t, "k1", "damaged", "a")
		if got := cl["a"].count("open b") - pulls; got != 0 {
			t.Errorf("%d pulls from a node that is not synced, want none", got)
		}
	})
}

// Writes that arrive during a pull are not mistaken for records that are missing without a trace.
func TestInFlightWritesAreNotCountedAsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, _ := twins(t, "ab", 5)
		a := cl["a"]
		setHook(a.peers, &a.peers.open, func(id string, mine *seen.Set) (replication.Pull, error) {
			cl.put(t, "b", record("k9", "new", at(-1)))
			cl.put(t, "b", record("k1", "new", at(-2)))
			return cl[id].Replica.OpenPull("a", mine)
		})
		a.store.Damage("k2")
		time.Sleep(5 * time.Second)
		a.wantLost(t, 0, 1, 0)
		cl.wantHeld(t, "k1", "new", "a")
		cl.wantHeld(t, "k9", "new", "a")
		cl.wantEqual(t, "ab")
	})
}

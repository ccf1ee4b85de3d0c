package replication_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/seed"
)

// cut isolates a node from all others until heal is called.
func (cl cluster) cut(id string) (heal func()) {
	set := func(l link) {
		for other, n := range cl {
			if other != id {
				n.peers.set(id, l)
				cl[id].peers.set(other, l)
			}
		}
	}
	set(refuses)
	return func() { set(nil) }
}

// readSeen reads foo through n as the HTTP API does for a client that must observe the given
// writes.
func readSeen(t *testing.T, n *node, level replication.Level, writes ...version.Version) (string, error) {
	t.Helper()
	if err := n.Await(t.Context(), "foo", level, writes); err != nil {
		return "", err
	}
	record, _, err := n.GetWithLocal(t.Context(), "foo", level)
	if errors.Is(err, replication.ErrNotFound) {
		return "nothing", nil
	}
	return string(record.Value), err
}

func TestAwaitedWriteOrItsSuccessorIsRead(t *testing.T) {
	ok := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, row := range map[string]struct {
		then func(t *testing.T, cl cluster)
		want string
	}{
		"it stays": {func(*testing.T, cluster) {}, "mine"},
		"it is deleted": {func(t *testing.T, cl cluster) {
			_, err := cl["a"].Delete(t.Context(), "foo", replication.LevelOne)
			ok(t, err)
		}, "nothing"},
		"it is overwritten where it is": {func(t *testing.T, cl cluster) {
			_, err := cl["a"].Put(t.Context(), "foo", []byte("newer"), "", replication.LevelOne)
			ok(t, err)
		}, "newer"},
		"it is overwritten where it never was": {func(t *testing.T, cl cluster) {
			time.Sleep(time.Second)
			_, err := cl["c"].Put(t.Context(), "foo", []byte("newer"), "", replication.LevelQuorum)
			ok(t, err)
		}, "newer"},
		"it is replaced on a condition": {func(t *testing.T, cl cluster) {
			time.Sleep(time.Second)
			_, err := cl["c"].PutIf(t.Context(), "foo", []byte("newer"), "", replication.LevelQuorum, func(replication.Meta) bool { return true })
			ok(t, err)
		}, "newer"},
		"its time is up": {func(t *testing.T, cl cluster) {
			_, err := cl["a"].PutWithTTL(t.Context(), time.Second, "foo", []byte("short"), "", replication.LevelOne, nil)
			ok(t, err)
			time.Sleep(3 * time.Second)
		}, "nothing"},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.run(t)
			time.Sleep(5 * time.Second)
			heal := cl.cut("a")
			receipt, err := cl["a"].Put(t.Context(), "foo", []byte("mine"), "", replication.LevelOne)
			ok(t, err)
			row.then(t, cl)
			heal()
			began := time.Now()
			for _, id := range []string{"b", "c"} {
				got, err := readSeen(t, cl[id], replication.LevelOne, receipt.Version)
				if got == "mine" { // not older than the required write; its successor may be in flight
					time.Sleep(3 * time.Second)
					got, err = readSeen(t, cl[id], replication.LevelOne, receipt.Version)
				}
				if err != nil || got != row.want {
					t.Errorf("node %s: got %q, %v, want %q", id, got, err, row.want)
				}
			}
			t.Logf("after %v", time.Since(began))
		})
	}
}

func TestAwaitExplainsWhyAWriteIsUnseen(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.run(t)
		time.Sleep(5 * time.Second)
		want := func(when string, id string, v version.Version, lost bool, missing string, within time.Duration) {
			t.Helper()
			began := time.Now()
			_, err := readSeen(t, cl[id], replication.LevelOne, v)
			unseen, ok := errors.AsType[*replication.UnseenError](err)
			if !ok || unseen.Version != v || unseen.Lost != lost || fmt.Sprint(unseen.Missing) != missing || errors.Is(err, replication.ErrBehind) == lost {
				t.Errorf("%s: got %+v, want %v missing, lost: %v", when, err, missing, lost)
			}
			if took := time.Since(began); took > within {
				t.Errorf("%s: it took %v, want %v at most", when, took, within)
			}
		}
		want("another cluster's", "b", at(60), true, "[]", 3100*time.Millisecond)

		heal := cl.cut("a")
		receipt := cl["a"].mustPut(t, "foo", "mine", replication.LevelOne)
		want("its node is cut off", "b", receipt.Version, false, "[node-a]", 3100*time.Millisecond)
		time.Sleep(3 * time.Second) // a has noticed
		want("this node is cut off", "a", at(60), false, "[node-b node-c]", 0)
		if got, err := readSeen(t, cl["a"], replication.LevelOne, receipt.Version); err != nil || got != "mine" {
			t.Errorf("where it is: got %q, %v", got, err)
		}
		heal()
		cl["b"].members.synced("b", false)
		if _, err := readSeen(t, cl["b"], replication.LevelOne, receipt.Version); !errors.Is(err, replication.ErrBehind) {
			t.Errorf("at a node that catches up: got %v, want ErrBehind", err)
		}
	})
}

// Another replica responds faster, but has not seen the write.
func TestReadAfterAwaitIncludesTheLocalStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(id string, s replication.Store, _ *version.Clock) replication.Store {
			if id == "a" {
				return slowDisk{s}
			}
			return s
		}
		for _, level := range []replication.Level{replication.LevelOne, replication.LevelQuorum} {
			cl := newCluster(t, "abc", setup{store: slow})
			cl.put(t, "abc", record("foo", "old", at(-99)))
			cl.put(t, "a", record("foo", "mine", at(-9)))
			if got, err := readSeen(t, cl["a"], level, at(-9)); err != nil || got != "mine" {
				t.Errorf("at level %v: got %q, %v, want what it names", level, got, err)
			}
		}
	})
}

// slowDisk is a store with slow reads and no cache.
type slowDisk struct{ replication.Store }

func (d slowDisk) Get(key string) (replication.Record, error) {
	time.Sleep(200 * time.Millisecond)
	return d.Store.Get(key)
}

func (slowDisk) Cached(string) (record replication.Record, cached bool, err error) { return }

// Clients write and delete one key at level one and read it through other nodes, while nodes are
// isolated in turn. No client reads a state older than its own last write.
func TestSessionReadsNothingOlderThanItsLastWrite(t *testing.T) {
	for seed := range seed.Series(5) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			cl := newCluster(t, "abc", setup{})
			cl.run(t)
			time.Sleep(5 * time.Second)
			any := func() *node { return cl[string("abc"[random.IntN(3)])] }
			reads, refused := 0, 0
			for range 30 {
				heal := cl.cut(any().id)
				receipt := any().mustPut(t, "foo", "v", replication.LevelOne)
				if random.IntN(2) == 0 {
					heal()
				}
				for _, id := range []string{"a", "b", "c"} {
					reads++
					if err := cl[id].Await(t.Context(), "foo", replication.LevelOne, []version.Version{receipt.Version}); err != nil {
						refused++
						continue
					}
					record, _, err := cl[id].GetWithLocal(t.Context(), "foo", replication.LevelOne)
					if err != nil || record.Version.Compare(receipt.Version) < 0 {
						t.Fatalf("seed %d: node %s: got %v, %v, want %v or newer", seed, id, record.Version, err, receipt.Version)
					}
				}
				heal()
			}
			if refused == 0 || refused > reads/2 {
				t.Errorf("seed %d: %d of %d reads were refused; want some, and fewer than others", seed, refused, reads)
			}
		})
	}
}

func TestAwaitLeavesAnUnseenWriteBackToAMajority(t *testing.T) {
	const wait = 3 * time.Second
	writeBack := at(60)
	writeBack.Timestamp = version.WriteBackAt(writeBack.Wall, version.ByClient)
	fillDisk := func(cl cluster) {
		cl["b"].members.changeMember("b", func(m *replication.Member) { m.Disk = replication.DiskFull })
	}
	for name, row := range map[string]struct {
		write       version.Version
		fault       func(cl cluster)
		askMajority bool
		after       time.Duration
	}{
		"full disk":              {writeBack, fillDisk, true, 0},
		"full disk, plain write": {at(60), fillDisk, false, wait},
		"unreachable member":     {writeBack, func(cl cluster) { cl.cut("a") }, true, wait},
		"unreachable, plain":     {at(60), func(cl cluster) { cl.cut("a") }, false, wait},
		"no majority":            {writeBack, func(cl cluster) { cl.cut("b") }, false, 0},
		"another cluster":        {writeBack, func(cluster) {}, false, wait},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.run(t)
			time.Sleep(5 * time.Second) // simulated time, until the nodes have exchanged their seen sets
			row.fault(cl)
			time.Sleep(5 * time.Second) // until they have noticed the fault
			began := time.Now()
			err := cl["b"].Await(t.Context(), "9/k", replication.LevelOne, []version.Version{row.write})
			took := time.Since(began).Truncate(time.Second)
			unseen, ok := errors.AsType[*replication.UnseenError](err)
			if !ok || unseen.AskMajority != row.askMajority || took != row.after {
				t.Errorf("got %#v after %v, want AskMajority=%t after %v", err, took, row.askMajority, row.after)
			}
		})
	}
}

// Two nodes have written one commit back, and the node with the higher dot is gone.
func TestAwaitAcceptsAnotherWriteBackOfTheSameCommit(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		stored := at(-9)
		stored.Timestamp = version.WriteBackAt(stored.Wall, version.ByClient)
		cl.put(t, "abc", record("9/k", "v", stored))
		named := stored
		named.Origin++
		if err := cl["b"].Await(t.Context(), "9/k", replication.LevelOne, []version.Version{named}); err != nil {
			t.Error(err)
		}
	})
}

package replication_test

import (
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// remove deletes a key through node id.
func (cl cluster) remove(t *testing.T, id, key string, level replication.Level) {
	t.Helper()
	cl[id].mustDelete(t, key, level)
	time.Sleep(time.Millisecond)
}

// write writes a value through node id.
func (cl cluster) write(t *testing.T, id, key, value string, level replication.Level) {
	t.Helper()
	cl[id].mustPut(t, key, value, level)
	time.Sleep(time.Millisecond)
}

// One side of a partition deletes a key and the other writes it. The losing delete is kept on all
// nodes, like a value.
func TestConflictKeepsALosingDelete(t *testing.T) {
	const deleted = ""
	rows := []struct {
		key            string
		lone, majority []string // what each side writes
		isLater        bool     // the lone side writes after the other one
		lost           string
		deletes        bool // what lost is a delete
	}{
		{key: "lone-deletes", lone: []string{deleted}, majority: []string{"v"}, lost: " of node-a", deletes: true},
		{key: "majority-deletes", lone: []string{"v"}, majority: []string{deleted}, isLater: true, lost: " of node-b", deletes: true},
		{key: "writes-and-deletes", lone: []string{"v", deleted}, majority: []string{"w"}, lost: " of node-a", deletes: true},
		{key: "value-loses", lone: []string{"v"}, majority: []string{deleted}, lost: "v of node-a"},
		{key: "both-delete", lone: []string{deleted}, majority: []string{deleted}},
		{key: "one-side-deletes", lone: []string{deleted}},
		{key: "deletes-and-writes", lone: []string{deleted, "v"}},
	}
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.run(t)
		for _, row := range rows {
			cl.write(t, "b", row.key, "before", replication.LevelDefault)
		}
		time.Sleep(5 * time.Second)
		cl.split(true)
		side := func(id, key string, values []string, level replication.Level) {
			for _, value := range values {
				if value == deleted {
					cl.remove(t, id, key, level)
				} else {
					cl.write(t, id, key, value, level)
				}
			}
		}
		for _, row := range rows {
			if !row.isLater {
				side("a", row.key, row.lone, replication.LevelOne)
			}
			side("b", row.key, row.majority, replication.LevelDefault)
			if row.isLater {
				side("a", row.key, row.lone, replication.LevelOne)
			}
		}
		time.Sleep(time.Minute)
		cl.split(false)
		time.Sleep(10 * time.Second)
		for _, id := range []string{"a", "b", "c"} {
			for _, row := range rows {
				var want []string
				if row.lost != "" {
					want = []string{row.lost}
				}
				if got := cl.losers(t, id, row.key); !slices.Equal(got, want) {
					t.Errorf("node %s, %s: got %q as lost, want %q", id, row.key, got, want)
				}
				of, _, _ := cl[id].ConflictVersions(t.Context(), row.key, replication.LevelDefault)
				for _, v := range of {
					if l, err := cl[id].GetConflictValue(t.Context(), row.key, v); err != nil || l.Deleted != row.deletes {
						t.Errorf("node %s, %s: a delete lost: %t, %v", id, row.key, l.Deleted, err)
					}
				}
			}
		}
	})
}

// The other nodes see the delete before it reaches the node with the newer value.
func TestConflictKeepsALosingDeleteThatAllPeersHaveSeen(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.run(t)
		time.Sleep(5 * time.Second)
		cl.split(true)
		cl.remove(t, "b", "k", replication.LevelDefault)
		cl.write(t, "a", "k", "lone", replication.LevelOne)
		time.Sleep(time.Minute)
		for _, id := range []string{"b", "c"} { // it hears them before they hear it
			cl["a"].peers.set(id, nil)
		}
		time.Sleep(10 * time.Second)
		cl.split(false)
		time.Sleep(10 * time.Second)
		cl.wantHeld(t, "k", "lone", "abc")
		if got := cl.losers(t, "c", "k"); !slices.Equal(got, []string{" of node-b"}) {
			t.Errorf("got %q as lost, want the delete", got)
		}
	})
}

// A client deletes a key and then writes it again, at any levels.
func TestOrdinaryDeletesMakeNoConflict(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.run(t)
		time.Sleep(10 * time.Second)
		levels := []replication.Level{replication.LevelOne, replication.LevelDefault}
		for i := range 200 {
			cl.write(t, "a", "k", "value", levels[i%2])
			cl.remove(t, "a", "k", levels[i/2%2])
			time.Sleep(time.Duration(i/4) * 50 * time.Millisecond)
			cl.write(t, "a", "k", "again", levels[i/4%2])
			time.Sleep(2 * time.Second)
		}
		for i := range 200 { // by different nodes, as behind a load balancer
			cl.write(t, string("abc"[i%3]), "shared", "value", replication.LevelDefault)
			cl.remove(t, string("abc"[(i+1)%3]), "shared", replication.LevelDefault)
		}
		time.Sleep(10 * time.Second)
		for _, key := range []string{"k", "shared"} {
			if got := cl.losers(t, "b", key); len(got) > 0 {
				t.Errorf("%s: got %d losers, want none", key, len(got))
			}
		}
	})
}

// An isolated node expires its value, as release 1.3.0 does, while the others write a newer one.
func TestExpiryCausesNoConflict(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.run(t)
		if _, err := cl["a"].PutWithTTL(t.Context(), 10*time.Second, "session", []byte("token"), "", replication.LevelOne, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		cl.split(true)
		cl.write(t, "b", "session", "newer", replication.LevelDefault)
		time.Sleep(time.Minute)
		held, err := cl["a"].store.Lookup("session")
		if err != nil {
			t.Fatal(err)
		}
		cl.put(t, "a", cl["a"].Replica.TombstoneAfter("session", held.Version))
		cl.split(false)
		time.Sleep(10 * time.Second)
		cl.wantHeld(t, "session", "newer", "abc")
		if got := cl.losers(t, "b", "session"); len(got) > 0 {
			t.Errorf("got %q as lost, want nothing", got)
		}
	})
}

// Nodes collect a tombstone at different times. The first one to do so writes the key while the
// others still have the tombstone.
func TestCollectedDeleteLosesNothing(t *testing.T) {
	for name, restarts := range map[string]bool{"by the same process": false, "by a new process": true} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.run(t)
			cl.remove(t, "b", "k", replication.LevelOne)
			time.Sleep(20 * time.Second)
			held, err := cl["a"].store.Lookup("k")
			if err != nil {
				t.Fatal(err)
			}
			cl["a"].drop(t, "k", held.Version)
			if restarts {
				cl["a"].start(t)
			}
			cl.write(t, "a", "k", "new", replication.LevelDefault)
			time.Sleep(10 * time.Second)
			cl.wantHeld(t, "k", "new", "abc")
			if got := cl.losers(t, "c", "k"); len(got) > 0 {
				t.Errorf("got %q as lost, want nothing", got)
			}
		})
	}
}

// When archived data is merged, its deletes are not kept, except those that may not have reached a
// majority.
func TestMergeKeepsOnlyEarlyDeletesAsConflicts(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		time.Sleep(time.Minute)
		cl.write(t, "a", "k", "now", replication.LevelDefault)
		early := at(6).Over(version.Version{}, true)
		for _, deleted := range []version.Version{at(5), early} {
			if out := a.Replica.Merge([]replication.Record{tombstone("k", deleted)}); out[0].Err != nil {
				t.Fatal(out[0].Err)
			}
		}
		if of, _, err := a.ConflictVersions(t.Context(), "k", replication.LevelDefault); err != nil || !slices.Equal(of, []version.Version{early}) {
			t.Errorf("got %v, %v, want the delete that a majority may not have had alone", of, err)
		}
	})
}

package replication_test

import (
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// wantRead checks the value of k on all members.
func (n *node) wantRead(t *testing.T, want string) {
	t.Helper()
	if r, _, err := n.Get(t.Context(), "k", replication.LevelAll); err != nil || string(r.Value) != want {
		t.Errorf("read %q, %v, want %q", r.Value, err, want)
	}
}

// Node c pulls a write that is still in flight, after it has promised a ballot to an update that has not
// seen the write. If c stored the write, it would acknowledge it, and the update would overwrite it.
func TestPulledWriteDoesNotBypassThePromiseForAnUpdateThatMissedIt(t *testing.T) {
	inCluster(t, "abc", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
		wait := cl.delayedPut(t, "set", replication.LevelDefault)
		pulled, _ := cl["a"].store.Get("k")
		b, calls := cl["b"], 0
		b.hearsPromiseLate("a")
		_, err := b.Update(t.Context(), "k", replication.LevelQuorum, func(r replication.Record) (replication.Record, bool) {
			if calls++; calls == 2 { // between the two phases
				b.peers.set("c", takes(time.Second))
			}
			return replication.Record{Value: []byte(string(r.Value) + "+update")}, true
		})
		if err != nil {
			t.Fatal(err)
		}
		cl.wantHeld(t, "k", "+update", "ab")
		if err := cl["c"].CommitFenced(t.Context(), pulled); err != nil {
			t.Fatal(err)
		}
		wait()
		time.Sleep(2 * time.Second)
		cl["a"].wantRead(t, "set")
	})
}

// A failed update from a clock that is ahead has reached only c, and its promises have expired.
func TestDefaultWriteFollowsAFailedUpdateThatItsProbeMissed(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.set("c", takes(time.Millisecond))
		old := a.mustPut(t, "k", "old", replication.LevelAll).Version
		cl.put(t, "c", record("k", "old+update", at(300).AsBallot().DerivedFrom(old)))
		a.mustPut(t, "k", "set", replication.LevelDefault)
		a.wantRead(t, "set")
	})
}

// The new members d and e have the record of an update that missed the write, but not its promise.
func TestNewMembersDoNotAcknowledgeAWriteThatAnUpdateMissed(t *testing.T) {
	for name, rosters := range map[string][]string{"grow": {"abcd", "abcde"}, "replace": {"abcd", "abd"}} {
		runInCluster(t, name, "abcde", setup{instantProbes: true}, func(t *testing.T, cl cluster) {
			setRoster := func(roster string) {
				for _, n := range cl {
					n.members.rosters(roster)
				}
			}
			setRoster("abc")
			a := cl["a"]
			a.peers.set("bc", takes(800*time.Millisecond))
			a.peers.set("de", takes(400*time.Millisecond))
			var running sync.WaitGroup
			running.Go(func() {
				if _, err := a.Put(t.Context(), "k", []byte("set"), "", replication.LevelQuorum); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Millisecond)
			a.peers.set("bcde", nil)
			cl["b"].hearsPromiseLate("a")
			if found := cl.appendTo(t, "b", "+update"); found != "" {
				t.Errorf("the update found %q, want no value", found)
			}
			for _, roster := range rosters {
				time.Sleep(100 * time.Millisecond)
				setRoster(roster)
			}
			running.Wait()
			time.Sleep(time.Second)
			a.wantRead(t, "set")
		})
	}
}

func TestEarlyWriteThatOvertakesAProbeIsKept(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.set("bc", takes(100*time.Millisecond))
		time.AfterFunc(30*time.Millisecond, func() {
			if _, err := a.Put(t.Context(), "k", []byte("early"), "", replication.LevelOne); err != nil {
				t.Error(err)
			}
		})
		a.mustPut(t, "k", "probed", replication.LevelDefault)
		a.wantRead(t, "probed")
		if got := cl.losers(t, "a", "k"); len(got) != 1 {
			t.Errorf("got the conflicting values %q, want the early write", got)
		}
	})
}

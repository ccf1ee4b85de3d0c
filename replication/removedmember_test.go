package replication_test

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// knows sets the roster in force and the learners that a node knows.
func (m *members) knows(roster, learners string) {
	known := newMembers(m.View().Self, roster+learners).View().Members
	m.change(func(v *replication.View) { v.Members, v.Rosters = known, [][]string{strings.Split(roster, "")} })
}

// know sets the roster and the learners on the given nodes. The learners are not synced.
func (cl cluster) know(roster, learners, ids string) {
	for id := range strings.SplitSeq(ids, "") {
		cl[id].members.knows(roster, learners)
		for learner := range strings.SplitSeq(learners, "") {
			cl[id].members.synced(learner, false)
		}
	}
}

// cutApart partitions the network into the given groups.
func (cl cluster) cutApart(groups ...string) {
	for _, n := range cl {
		for to := range cl {
			n.peers.set(to, refuses)
			for _, group := range groups {
				if strings.Contains(group, n.id) && strings.Contains(group, to) {
					n.peers.set(to, nil)
				}
			}
		}
	}
}

// joining is a scenario in which d pulls its first data from c, which is removed before d meets a
// and b.
type joining struct {
	cut     bool // c and d are cut off from a and b, which delete k001 and collect its tombstone meanwhile
	partly  bool // d gets only the first page from c
	restart bool // of d, before it meets a and b
}

// joins is the setup for a joining scenario.
var joins = setup{blank: "d", tombstoneAge: 10 * time.Second, pageRecords: 2}

// run plays the scenario and returns node d.
func (j joining) run(t *testing.T, cl cluster) *node {
	d := cl["d"]
	cl.know("abc", "", "ab")
	cl.know("abc", "d", "cd")
	for _, id := range []string{"a", "b", "c"} {
		cl[id].syncer(t)
	}
	cl["a"].put(t, 9, "k", "v")
	time.Sleep(3 * time.Second)
	cl.cutApart("abc", "cd")
	if j.cut {
		cl.cutApart("ab", "cd")
	}
	if j.partly {
		had := 0
		d.peers.page = func(id string, pull, from uint64) (replication.Page, error) {
			if had++; id == "c" && had > 1 {
				return replication.Page{}, errRefused
			}
			return d.peers.paged(id, pull, from)
		}
	}
	s, stop := d.catchUp()
	t.Cleanup(func() { stop() })
	time.Sleep(3 * time.Second)
	if (s.Stats().Complete == 0) != j.partly || s.Stats().Records == 0 {
		t.Fatalf("d has pulled %+v", s.Stats())
	}

	if j.cut {
		cl["a"].mustDelete(t, "k001", replication.LevelQuorum)
		cl.know("ab", "", "ab")
		time.Sleep(time.Minute)
		cl.wantHeld(t, "k001", "nothing", "ab")
	}
	if j.restart {
		stop()
		d.Close()
		d.start(t)
		_, stop = d.catchUp()
	}
	cl.know("ab", "d", "abd")
	cl.cutApart("abd")
	time.Sleep(20 * time.Second)
	return d
}

// The members collected the tombstone without waiting for d, because they did not know d.
func TestDataOfARemovedMemberResurrectsNoKey(t *testing.T) {
	for name, j := range map[string]joining{
		"all of it":                {cut: true},
		"a part of it":             {cut: true, partly: true},
		"all of it, and a restart": {cut: true, restart: true},
		"a part, and a restart":    {cut: true, partly: true, restart: true},
	} {
		runInCluster(t, name, "abcd", joins, func(t *testing.T, cl cluster) { j.run(t, cl).wantGoneBack(t) })
	}
}

// A machine that is replaced passes its data on and leaves.
func TestNothingIsFetchedTwiceBecauseItsSourceHasLeft(t *testing.T) {
	for name, j := range map[string]joining{
		"all of it": {}, "a part of it": {partly: true}, "a part, and a restart": {partly: true, restart: true},
	} {
		runInCluster(t, name, "abcd", joins, func(t *testing.T, cl cluster) {
			if d := j.run(t, cl); len(d.goneBack.all()) > 0 || !d.Syncer.Synced() {
				t.Errorf("suspected %v, synced %v", d.goneBack.all(), d.Syncer.Synced())
			}
		})
	}
}

// Member c is down while all nodes that knew it are replaced, and then returns with an old copy.
func TestRollbackIsDetectedByNodesThatNeverMetTheMember(t *testing.T) {
	inCluster(t, "abcd", setup{blank: "d", tombstoneAge: 10 * time.Second}, func(t *testing.T, cl cluster) {
		c, d := cl["c"], cl["d"]
		cl.know("abc", "", "abc")
		for _, id := range []string{"a", "b"} {
			cl[id].syncer(t)
		}
		cl.cutApart("abc", "d")
		_, stop := c.catchUp()
		cl["a"].put(t, 3, "k", "v")
		time.Sleep(3 * time.Second)
		old := c.backup(t)
		cl["b"].mustDelete(t, "k001", replication.LevelQuorum)
		time.Sleep(time.Minute)
		cl.wantHeld(t, "k001", "nothing", "abc")
		stop()
		c.Close()

		cl.know("abc", "d", "abcd")
		cl.cutApart("abd", "c")
		if s := d.syncer(t); !waitSynced(s) {
			t.Fatal("d is not synced")
		}
		cl.cutApart("a", "b", "cd")
		c.restore(t, old)
		for _, n := range cl {
			n.members.synced("c", false)
		}
		c.syncer(t)
		time.Sleep(10 * time.Second)
		c.wantGoneBack(t)
	})
}

func waitSynced(s *replication.Syncer) bool {
	for end := time.Now().Add(time.Minute); !s.Synced() && time.Now().Before(end); {
		time.Sleep(100 * time.Millisecond)
	}
	return s.Synced()
}

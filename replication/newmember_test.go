package replication_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
)

// Majorities before and after a replacement need not share a member. Here learner d catches up, b
// and c then acknowledge a write, and d replaces c.
func TestNewMemberPullsOnceMoreBeforeItCounts(t *testing.T) {
	inCluster(t, "abcd", setup{blank: "d"}, func(t *testing.T, cl cluster) {
		for _, n := range cl {
			n.members.rosters("abc")
		}
		a, c, d := cl["a"], cl["c"], cl["d"]
		cl.spoil("d", refuses)
		d.Syncer.Grace = time.Hour
		s := d.syncer(t)
		time.Sleep(3 * time.Second)
		if !s.Synced() {
			t.Fatal("the learner is not synced")
		}
		c.peers.set("a", refuses)
		c.mustPut(t, "foo", "bar", replication.LevelQuorum)
		before := len(d.members.told.all())
		cl.spoil("c", refuses)
		for _, n := range cl {
			n.members.live("c", false)
			n.members.rosters("abd")
		}
		time.Sleep(time.Second)
		if m, _ := a.members.View().Member("d"); !m.Synced {
			t.Error("the new member is not synced")
		}
		cl.spoil("b", refuses)
		cl.spoil("d", nil)
		wantRead(t, a, replication.LevelQuorum, "bar")
		if told, want := d.members.told.all()[before:], []bool{false, true}; !slices.Equal(told, want) {
			t.Errorf("said of being synced: %v, want %v", told, want)
		}
	})
}

// Nodes a and c have a write that b missed. Then c loses its data, and a dies.
func TestMemberThatLostWritesDoesNotCountForReads(t *testing.T) {
	for name, loss := range map[string]string{"it is blank": "", "it was synced before its store lost writes": "a loss"} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			a, b, c := cl["a"], cl["b"], cl["c"]
			a.peers.set("b", refuses)
			a.mustPut(t, "foo", "bar", replication.LevelQuorum)
			time.Sleep(time.Second)
			cl.spoil("a", refuses)
			b.members.live("a", false)
			empty := backup{store: new(storetest.Memory)}
			if loss != "" {
				empty.state = c.backup(t).state
			}
			c.Close()
			c.with.loss = loss
			c.restore(t, empty)
			c.syncer(t)
			time.Sleep(10 * time.Second)
			_, _, err := b.Get(t.Context(), "foo", replication.LevelQuorum)
			wantMissed(t, err, "need 2, alive 1, known 3, acks 0, written ")
		})
	}
}

func TestAcceptedLossLetsABlankMemberServe(t *testing.T) {
	inCluster(t, "abc", setup{blank: "c"}, func(t *testing.T, cl cluster) {
		cl["a"].put(t, 3, "k", "v")
		synctest.Wait()
		cl.spoil("b", refuses)
		c := cl["c"]
		s, stop := c.catchUp()
		time.Sleep(time.Minute)
		if s.Synced() {
			t.Fatal("synced with one source of the two that it takes")
		}
		s.AcceptLoss()
		time.Sleep(50 * time.Millisecond)
		if m, _ := cl["a"].members.View().Member("c"); !s.Synced() || !m.Synced {
			t.Error("not synced after the loss was accepted")
		}
		stop()
		c.Close()
		c.start(t)
		s = c.syncer(t)
		time.Sleep(3 * time.Second)
		if !s.Synced() {
			t.Error("not synced after a restart")
		}
	})
}

func TestAcceptLossRecoversAClusterOfEmptyMembers(t *testing.T) {
	inCluster(t, "abc", setup{blank: "abc"}, func(t *testing.T, cl cluster) {
		for _, n := range cl {
			for id := range cl {
				n.members.synced(id, false)
			}
		}
		syncers := make(map[string]*replication.Syncer)
		for id, n := range cl {
			syncers[id] = n.syncer(t)
		}
		time.Sleep(time.Minute)
		for id, s := range syncers {
			if s.Synced() {
				t.Errorf("%s is synced with what nobody can know to be all", id)
			}
		}
		syncers["a"].AcceptLoss()
		time.Sleep(time.Second)
		syncers["b"].AcceptLoss()
		time.Sleep(5 * time.Second)
		for id, s := range syncers {
			if !s.Synced() {
				t.Errorf("%s is not synced", id)
			}
		}
	})
}

// Otherwise the member could forget in a crash that its peers rely on it.
func TestMemberBecomesSyncedOnlyOnceThatIsDurable(t *testing.T) {
	inCluster(t, "ab", setup{blank: "b"}, func(t *testing.T, cl cluster) {
		b := cl["b"]
		b.state.fail(errors.New("input/output error"))
		s := b.syncer(t)
		time.Sleep(5 * time.Second)
		if m, _ := cl["a"].members.View().Member("b"); s.Synced() || m.Synced {
			t.Error("synced without a durable mark")
		}
		b.state.fail(nil)
		time.Sleep(10 * time.Second) // b pulls again after a pause
		if !s.Synced() || !openMemoryMarked(t, b) {
			t.Error("not synced, or without a mark, after the disk worked again")
		}
	})
}

func openMemoryMarked(t testing.TB, n *node) bool {
	t.Helper()
	mark, err := n.state.LoadState("synced")
	return err == nil && string(mark) == clusterID+" "+n.id
}

// Having been synced in another cluster does not count.
func TestSyncedMarkOfAnotherClusterIsIgnored(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		c := cl["c"]
		if err := c.state.SaveState("synced", []byte("c2 c")); err != nil {
			t.Fatal(err)
		}
		c.Close()
		c.start(t)
		cl.spoil("b", refuses)
		s := c.syncer(t)
		time.Sleep(10 * time.Second)
		if s.Synced() {
			t.Error("synced by a mark of another cluster")
		}
		cl.spoil("b", nil)
		time.Sleep(10 * time.Second)
		if !s.Synced() || !openMemoryMarked(t, c) {
			t.Error("not synced, or not marked, after pulls from all")
		}
	})
}

func TestStatusReportsCatchUpProgress(t *testing.T) {
	inCluster(t, "abc", setup{pageRecords: 10, blank: "c"}, func(t *testing.T, cl cluster) {
		a, c := cl["a"], cl["c"]
		a.peers.set("c", refuses)
		a.put(t, 100, "k", "v")
		synctest.Wait()
		m := cl["b"].monitor(t)
		c.peers.page = func(id string, pull, from uint64) (replication.Page, error) {
			time.Sleep(time.Second)
			return c.peers.paged(id, pull, from)
		}
		s := c.syncer(t)
		time.Sleep(5500 * time.Millisecond)
		if p, _ := m.Peer("c"); p.Offered != 100 || p.Pulled < 20 || p.Pulled > 60 {
			t.Errorf("half way: %d of %d, want about 50 of 100", p.Pulled, p.Offered)
		}
		time.Sleep(20 * time.Second)
		if p, _ := m.Peer("c"); p.Offered != 0 || p.Pulled != 0 || !s.Synced() {
			t.Errorf("synced %v: %d of %d, want none", s.Synced(), p.Pulled, p.Offered)
		}
	})
}

func TestFreezeRejectsNewWritesAndAwaitsRunningOnes(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		b := cl["b"]
		leaving, park := errors.New("leaving"), make(chan struct{})
		b.store.BeforeApply = func([]replication.Record) { <-park }
		write := func(key string) (out []replication.Outcome) {
			return b.Replica.Write([]replication.Record{record(key, "v", at(1))})
		}
		var underWay []replication.Outcome
		frozen := make(chan struct{})
		go func() { underWay = write("first") }()
		synctest.Wait()
		go func() { b.Replica.Freeze(leaving); close(frozen) }()
		synctest.Wait()
		select {
		case <-frozen:
			t.Error("frozen with a write under way")
		default:
		}
		close(park)
		<-frozen
		synctest.Wait()
		if underWay[0].Err != nil {
			t.Errorf("the write under way failed: %v", underWay[0].Err)
		}
		if out := write("second"); !errors.Is(out[0].Err, leaving) {
			t.Errorf("later write: got %+v, want that it is leaving", out)
		}
		cl.wantHeld(t, "first", "v", "b")
		cl.wantHeld(t, "second", "nothing", "b")
		b.Replica.Thaw()
		if out := write("third"); out[0].Err != nil {
			t.Errorf("a write after it thawed failed: %v", out[0].Err)
		}
		cl.wantHeld(t, "third", "v", "b")
		if _, err := cl["a"].Put(t.Context(), "k", nil, "", replication.LevelOne); err != nil {
			t.Errorf("the others go on without it: %v", err)
		}
	})
}

// Otherwise two nodes that leave concurrently, each with a write that the other lacks, would wait
// forever.
func TestFrozenReplicaStillCatchesUp(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		var all [2]chan error
		for i, id := range []string{"a", "b"} {
			n := cl[id]
			other := string("ba"[i])
			n.peers.set(other, refuses)
			n.put(t, 3, id, "v")
			n.peers.set(other, nil)
			n.Replica.Freeze(errors.New("leaving"))
			m := n.monitor(t)
			all[i] = make(chan error, 1)
			go func() { all[i] <- m.AwaitHandoff(t.Context()) }()
		}
		time.Sleep(10 * time.Second)
		for i := range all {
			select {
			case err := <-all[i]:
				if err != nil {
					t.Error(err)
				}
			default:
				t.Errorf("node %c still waits", "ab"[i])
			}
		}
		cl.wantEqual(t, "ab")
	})
}

func TestAwaitHandoffWaitsForEveryLiveMember(t *testing.T) {
	inCluster(t, "abcd", setup{}, func(t *testing.T, cl cluster) {
		for _, n := range cl {
			n.members.rosters("abc") // d is a learner
		}
		a := cl["a"]
		cl.spoil("d", freezes)
		a.peers.set("b", freezes)
		a.peers.set("c", refuses)
		a.put(t, 10, "k", "v")
		m := a.monitor(t)
		done, result := make(chan struct{}), error(nil)
		go func() { defer close(done); result = m.AwaitHandoff(t.Context()) }()
		waits := func(what string) {
			t.Helper()
			time.Sleep(5 * time.Second)
			select {
			case <-done:
				t.Fatalf("%s: it does not wait", what)
			default:
			}
		}
		waits("nobody is live")
		a.peers.set("b", nil)
		waits("b has nothing")
		a.peers.set("c", nil)
		waits("neither has anything")
		everything := a.store.Seen()
		pull(cl["b"].store, a.store)
		waits("c is live and has nothing")
		a.put(t, 1, "later", "v") // is not waited for
		pull(cl["c"].store, a.store)
		time.Sleep(2 * time.Second)
		<-done
		if result != nil || everything.Missing(cl["c"].store.Seen()) > 0 {
			t.Errorf("got %v, c has seen %v", result, cl["c"].store.Seen())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		cl.put(t, "a", record("more", "v", at(1)))
		if err := m.AwaitHandoff(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("in vain: got %v, want the context's error", err)
		}
	})
}

func TestHandoffSkipsBrokenDisksButNeedsAMajority(t *testing.T) {
	for broken, want := range map[string]error{"d": nil, "cd": context.DeadlineExceeded} {
		runInCluster(t, broken, "abcd", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			for id := range strings.SplitSeq("abcd", "") {
				if !strings.Contains(broken, id) {
					cl.put(t, id, record("k", "v", at(-9)))
					continue
				}
				a.members.changeMember(id, func(m *replication.Member) { m.Disk = replication.DiskFull })
			}
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if err := a.monitor(t).AwaitHandoff(ctx); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

// A learner with a value that was deleted must be known to all nodes that have seen the deletion.
func TestPullIsRejectedForANodeThatIsNotEnrolled(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		var enrolled []string
		removed := errors.New("node was removed")
		a.members.enroll = func(id string) error {
			cl.put(t, "a", record("late", "v", at(1))) // a write before the seen set is read must be in it
			enrolled = append(enrolled, id)
			if id == "z" {
				return removed
			}
			return nil
		}
		pull, err := a.Replica.OpenPull("y", new(seen.Set))
		if err != nil || !slices.Equal(enrolled, []string{"y"}) || !pull.Seen.Has(at(1).Dot) || pull.Keys != 1 {
			t.Errorf("got %+v, %v with %v enrolled, want one key and the set of after the enrolment of y", pull, err, enrolled)
		}
		if _, err := a.Replica.OpenPull("z", new(seen.Set)); !errors.Is(err, removed) {
			t.Errorf("removed node: got %v, want %v", err, removed)
		}
	})
}

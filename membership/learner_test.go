package membership_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

// holds fails the test if cond becomes false within a time that is long enough for a bug to show.
func holds(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(8 * pace); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if !cond() {
			t.Fatalf("it does not hold that %s", what)
		}
	}
}

func TestLearnerIsShownOnlyOnceItIsEnrolledDurably(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		a.disk.fail(errors.New("no space"))
		b := net.start(t, named("b"), seedsOf(a), unsynced())
		await(t, "1: a=alive b=syncing", b)
		holds(t, "a learner that could not be saved is given nothing", func() bool {
			m, _ := a.Snapshot().Member(b.id)
			return !m.Enrolled && !m.Live && m.State == membership.Joining
		})
		a.disk.fail(nil)
		await(t, "1: a=alive b=syncing", a)
		if saved, _ := a.disk.LoadState("roster"); !strings.Contains(string(saved), b.id) {
			t.Errorf("the learner is shown but not saved:\n%s", saved)
		}
		if m, _ := a.Snapshot().Member(b.id); !m.Enrolled || !m.Live {
			t.Errorf("learner: got %+v, want it enrolled and live", m)
		}
	})
}

func TestNodeIsServedOnlyOnceItIsEnrolledDurably(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		b := membership.Hello{ID: randomID(), ClusterID: a.Snapshot().ClusterID, Address: "127.0.0.1:1", Origin: 1}
		full := errors.New("no space")
		a.disk.fail(full)
		if err := a.Admit(t.Context(), b); !errors.Is(err, full) {
			t.Errorf("the disk is full: got %v, want %v", err, full)
		}
		a.disk.fail(nil)
		must(t, a.Admit(t.Context(), b))
		if m, _ := a.Snapshot().Member(b.ID); !m.Enrolled || m.Live {
			t.Errorf("a node that asked, but does not gossip: got %+v, want it enrolled and not live", m)
		}
		if saved, _ := a.disk.LoadState("roster"); !strings.Contains(string(saved), b.ID) {
			t.Errorf("a node that asked is not saved:\n%s", saved)
		}
		joining := membership.Hello{ID: randomID(), Address: "127.0.0.1:2", Origin: 1}
		must(t, a.Admit(t.Context(), joining))
		if _, known := a.Snapshot().Member(joining.ID); known {
			t.Errorf("a node without a cluster is enrolled")
		}
	})
}

func TestNodeThatIsStillJoiningIsShownButNotLive(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		address := a.address
		a.kill()
		b := net.start(t, named("b"), seeds(address))
		c := net.start(t, named("c"), at(address), seeds(address))
		for _, other := range []*node{b, c} {
			for deadline := time.Now().Add(20 * time.Second); other.picture() != "2: b=alive c=alive"; time.Sleep(time.Millisecond / 10) {
				for _, m := range other.Snapshot().Members {
					if m.State == membership.Joining && m.ID != other.id && (m.Live || m.Enrolled) {
						t.Fatalf("%s takes a node that joins no cluster yet for %+v", other.config.Name, m)
					}
				}
				if time.Now().After(deadline) {
					t.Fatalf("%s sees %q", other.config.Name, other.picture())
				}
			}
		}
	})
}

func TestOfflineLearnerKeepsItsNameAcrossRestarts(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		b := net.start(t, named("b"), seedsOf(a), unsynced())
		await(t, "1: a=alive b=syncing", a, b)
		awaitSaved(t, a, "a", "b")
		awaitLive(t, a, b.id, true)
		b.kill()
		awaitLive(t, a, b.id, false)
		a.kill()
		a = net.restart(t, a)
		if got, want := a.picture(), "1: a=alive b=failed"; got != want {
			t.Errorf("after a restart: got %q, want %q", got, want)
		}
		b = net.restart(t, b, unsynced())
		awaitLive(t, a, b.id, true)
		b.SetSynced(true)
		await(t, "2: a=alive b=alive", a, b)
	})
}

// awaitLive waits until n considers a node live, or not live.
func awaitLive(t *testing.T, n *node, id string, want bool) {
	t.Helper()
	until(t, func() string {
		m, _ := n.Snapshot().Member(id)
		return unless(m.Live == want, "%s sees %q, want live %v of %s", n.config.Name, n.picture(), want, id)
	})
}

func TestForgetRemovesAnOfflineLearnerPermanently(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		d := net.start(t, named("d"), seedsOf(a), unsynced())
		await(t, "3: a=alive b=alive c=alive d=syncing", a, b, c, d)
		if err := a.Forget(t.Context(), "d", false); !errors.Is(err, membership.ErrMemberAlive) {
			t.Errorf("a live learner: got %v, want ErrMemberAlive", err)
		}
		d.kill()
		for _, n := range []*node{a, b, c} {
			awaitLive(t, n, d.id, false)
		}
		must(t, a.Forget(t.Context(), "d", false))
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		d = net.restart(t, d)
		wantFatal(t, d, membership.ErrRemoved)
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		for _, n := range []*node{a, b, c} {
			if err := n.Admit(t.Context(), d.hello()); !errors.Is(err, membership.ErrRemoved) {
				t.Errorf("%s: request of the forgotten learner: got %v, want ErrRemoved", n.config.Name, err)
			}
		}
	})
}

// A node that was only started as a trial must not block tombstone collection forever.
func TestOfflineLearnerIsRemovedAfterATimeout(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		brief := func(n *node) { n.config.LearnerTime = 5 * pace }
		a := net.start(t, named("a"), brief)
		b := net.start(t, named("b"), seedsOf(a), brief)
		await(t, "2: a=alive b=alive", a, b)
		c := net.start(t, named("c"), seedsOf(a), unsynced())
		await(t, "2: a=alive b=alive c=syncing", a, b)
		holds(t, "a learner that is there is kept", func() bool {
			_, known := a.Snapshot().Member(c.id)
			return known
		})
		c.kill()
		b.kill()
		// A has no majority for a change, so that it shows the state of c.
		await(t, "2: a=alive b=failed c=failed", a)
		b = net.restart(t, b, brief)
		await(t, "2: a=alive b=alive", a, b)
	})
}

// Failed members are removed one at a time until three remain, even if one of those has failed. A
// member that shut down gracefully is kept.
func TestFailedMembersAreForgottenAutomaticallyDownToThree(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		soon := func(n *node) { n.config.ForgetAfter = 20 * pace }
		a := net.start(t, named("a"))
		b := net.start(t, named("b"), seedsOf(a), soon) // one configured member is sufficient
		c, d, e := net.start(t, named("c"), seedsOf(a)), net.start(t, named("d"), seedsOf(a)), net.start(t, named("e"), seedsOf(a))
		await(t, "5: a=alive b=alive c=alive d=alive e=alive", a, b, c, d, e)
		c.stop()
		e.kill()
		await(t, "5: a=alive b=alive c=stopped d=alive e=failed", a, b, d)
		holds(t, "it has its time", func() bool { return b.Snapshot().Known() == 5 })
		await(t, "4: a=alive b=alive c=stopped d=alive", a, b, d)
		c = net.restart(t, c)
		await(t, "4: a=alive b=alive c=alive d=alive", a, b, c, d)
		d.kill()
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		c.kill()
		await(t, "3: a=alive b=alive c=failed", a, b)
		for range 10 {
			holds(t, "three stay", func() bool { return a.Snapshot().Known() == 3 })
		}
	})
}

// After a power cut, the members start one at a time. Downtime without a majority does not count.
func TestMembersAreNotMissedWithoutAMajority(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		soon := func(n *node) { n.config.ForgetAfter = 30 * pace }
		a := net.start(t, named("a"), soon)
		b := net.start(t, named("b"), seedsOf(a), soon)
		c, d, e := net.start(t, named("c"), seedsOf(a), soon), net.start(t, named("d"), seedsOf(a), soon), net.start(t, named("e"), seedsOf(a), soon)
		await(t, "5: a=alive b=alive c=alive d=alive e=alive", a, b, c, d, e)
		c.kill()
		d.kill()
		e.kill()
		await(t, "5: a=alive b=alive c=failed d=failed e=failed", a, b)
		for range 10 { // far longer than it would take
			holds(t, "nobody is forgotten", func() bool { return a.Snapshot().Known() == 5 })
		}
		c = net.restart(t, c, soon)
		await(t, "5: a=alive b=alive c=alive d=failed e=failed", a, b, c)
		holds(t, "the others have their time", func() bool { return a.Snapshot().Known() == 5 })
		d, e = net.restart(t, d, soon), net.restart(t, e, soon)
		await(t, "5: a=alive b=alive c=alive d=alive e=alive", a, b, c, d, e)
	})
}

func TestRepeatedWipesLeaveNoStaleLearners(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		b.kill()
		for range 2 {
			b = net.start(t, named("b"), seedsOf(a), unsynced())
			awaitLive(t, a, b.id, true)
			b.kill()
		}
		b = net.start(t, named("b"), seedsOf(a))
		await(t, "3: a=alive b=alive c=alive", a, b, c)
	})
}

func TestLearnerWithAMembersNameIsKeptWhileItGossips(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a, b := pair(t, net)
		other := net.start(t, named("b"), seedsOf(a), unsynced())
		await(t, "2: a=alive b=alive b=syncing", a, b)
		for _, n := range []*node{a, b} {
			n.Failed(other.id, time.Now(), errors.New("slow"))
		}
		holds(t, "a learner that gossips is kept", func() bool {
			_, known := a.Snapshot().Member(other.id)
			return known
		})
		other.SetSynced(true)
		a.Responded(other.id)
		b.Responded(other.id)
		await(t, "3: a=alive b=alive b=alive", a, b, other)
	})
}

// Clients of both nodes wait for this, because neither serves without the other.
func TestSyncedStateReachesTheOtherMemberImmediately(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		b := net.start(t, named("b"), seedsOf(a))
		var counts, synced time.Time
		for began := time.Now(); synced.IsZero(); time.Sleep(time.Millisecond) {
			m, _ := a.Snapshot().Member(b.id)
			if m.Counted && counts.IsZero() {
				counts = time.Now()
			}
			if m.Counted && m.Synced {
				synced = time.Now()
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("a sees %+v", m)
			}
		}
		// It announces that within 5 ms; gossip sends each tenth of a probe interval.
		if took := synced.Sub(counts); took > 20*time.Millisecond {
			t.Errorf("a member was heard to be synced %v after it began to count, want 20ms at most", took)
		}
	})
}

func TestSmallClusterNeedsNoGossipToLearnThatANodeIsSynced(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		b := net.start(t, named("b"), seedsOf(a))
		c := net.start(t, named("c"), seedsOf(a), unsynced())
		await(t, "2: a=alive b=alive c=syncing", a, b, c)
		c.SetSynced(true)
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		for range 5 {
			c.SetSynced(false)
			time.Sleep(5037 * time.Millisecond) // on the fake clock, and out of step with gossip
			c.SetSynced(true)
			time.Sleep(10 * time.Millisecond)
			if m, _ := b.Snapshot().Member(c.id); !m.Synced {
				t.Fatalf("b sees %+v", m)
			}
		}
	})
}

package membership_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

// replicaTime is the LearnerTime of the members in these tests.
const replicaTime = 60 * pace

func asReplica(n *node) { n.config.Replica = true }

func removesReplicas(n *node) {
	n.config.LearnerTime = replicaTime
	n.config.BrokenDisks = []string{"failed"}
}

// simulateWithReplica runs a test with the members a, b and c, and the replica r.
func simulateWithReplica(t *testing.T, test func(t *testing.T, net *network, a, b, c, r *node), options ...option) {
	t.Helper()
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		start := func(more ...option) *node {
			return net.start(t, append(append(more, options...), removesReplicas)...)
		}
		a := start(named("a"))
		b := start(named("b"), seedsOf(a))
		c := start(named("c"), seedsOf(a))
		r := start(named("r"), seedsOf(a), asReplica)
		await(t, "3: a=alive b=alive c=alive r=alive", a, b, c, r)
		test(t, net, a, b, c, r)
	})
}

func withClusterSize(n *node) { n.config.ClusterSize = 3 }

// awaitFatal waits until n has to stop, and checks the reason.
func awaitFatal(t *testing.T, n *node, want error) {
	t.Helper()
	select {
	case err := <-n.Fatal():
		if !errors.Is(err, want) {
			t.Errorf("%s stops with %v, want %v", n.config.Name, err, want)
		}
	case <-time.After(100 * pace):
		t.Errorf("%s does not stop, want %v", n.config.Name, want)
	}
}

func TestReplicaIsPromotedOnlyAfterARestartWithoutTheRole(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, b, c, r *node) {
		time.Sleep(30 * pace)
		if m, _ := a.Snapshot().Member(r.id); !m.Replica || !m.Synced || !m.Live || m.Counted {
			t.Fatalf("got %+v, want a live, synced replica", m)
		}
		r.stop()
		r = net.restart(t, r)
		await(t, "4: a=alive b=alive c=alive r=alive", a, b, c, r)
		if m, _ := a.Snapshot().Member(r.id); m.Replica || !m.Counted {
			t.Errorf("got %+v, want a member", m)
		}
	})
}

func TestReplicaNeverFillsAVacancy(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, b, c, r *node) {
		c.kill()
		twin := net.start(t, named("c"), at(c.address), seedsOf(a), asReplica)
		time.Sleep(2 * replicaTime)
		await(t, "3: a=alive b=alive c=alive c=failed r=alive", a, b, r, twin)
		must(t, a.Vacate(t.Context(), c.id))
		time.Sleep(30 * pace)
		for _, id := range []string{r.id, twin.id} {
			if m, _ := a.Snapshot().Member(id); m.Counted || !m.Replica {
				t.Errorf("got %+v, want a replica", m)
			}
		}
	}, withClusterSize)
}

func TestDepartedReplicaIsRemovedAfterItsTime(t *testing.T) {
	for state, end := range map[string]func(*node){"failed": (*node).kill, "stopped": (*node).stop} {
		simulateWithReplica(t, func(t *testing.T, net *network, a, b, c, r *node) {
			end(r)
			await(t, "3: a=alive b=alive c=alive r="+state, a, b, c)
			time.Sleep(replicaTime / 2)
			if _, isListed := a.Snapshot().Member(r.id); !isListed {
				t.Fatal("the replica was removed before it had time to restart")
			}
			await(t, "3: a=alive b=alive c=alive", a, b, c)
			awaitFatal(t, net.restart(t, r, seedsOf(a), asReplica), membership.ErrReplicaRemoved)
		}, withClusterSize)
	}
}

func TestTimeWithoutAMajorityRemovesNoReplica(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, b, c, r *node) {
		b.kill()
		c.kill()
		r.kill()
		time.Sleep(2 * replicaTime)
		b = net.restart(t, b)
		time.Sleep(replicaTime / 2)
		await(t, "3: a=alive b=alive c=failed r=failed", a, b)
	})
}

func TestPartitionedReplicaIsRemovedAndLearnsIt(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, b, c, r *node) {
		net.split(r)
		time.Sleep(replicaTime)
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		net.heal()
		awaitFatal(t, r, membership.ErrReplicaRemoved)
	})
}

func TestReplicaIsRemovedOnlyIfItsDiskCannotStoreTombstones(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, _ *network, a, b, c, r *node) {
		r.SetDisk("full")
		time.Sleep(2 * replicaTime)
		await(t, "3: a=alive b=alive c=alive r=alive", a)
		r.SetDisk("failed")
		await(t, "3: a=alive b=alive c=alive", a, b, c)
	})
}

func TestNewReplicaReplacesOneWithItsName(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, _, _, r *node) {
		r.stop()
		began := time.Now()
		net.start(t, named("r"), seedsOf(a), asReplica)
		awaitGone(t, a, r)
		if took := time.Since(began); took > replicaTime/4 {
			t.Errorf("the old replica was removed after %v", took)
		}
	})
}

func TestReplicaLeaves(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, _ *network, a, b, c, r *node) {
		began := time.Now()
		must(t, r.Leave(t.Context()))
		if took := time.Since(began); took > replicaTime/4 {
			t.Errorf("leaving took %v", took)
		}
		awaitFatal(t, r, membership.ErrReplicaRemoved)
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		r.stop()
		if _, err := r.reopen(clusterName); !errors.Is(err, membership.ErrReplicaRemoved) {
			t.Errorf("the next start got %v, want ErrReplicaRemoved", err)
		}
	})
}

// Its data may be the last copy, so the error must not allow the caller to delete it.
func TestReplicaThatFindsANewClusterKeepsItsData(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, b, c, r *node) {
		for _, n := range []*node{a, b, c, r} {
			n.kill()
		}
		a = net.start(t, named("a"), at(a.address))
		r = net.restart(t, r, seedsOf(a), asReplica, func(n *node) { n.config.Writes = func() uint64 { return 1 } })
		if err := <-r.Fatal(); !errors.Is(err, membership.ErrRemoved) || errors.Is(err, membership.ErrReplicaRemoved) {
			t.Errorf("got %v, want only ErrRemoved", err)
		}
	})
}

func TestReplicaRemovesMembersOnlyWithoutAMajority(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, _ *network, a, b, c, r *node) {
		a.kill()
		await(t, "3: a=failed b=alive c=alive r=alive", r)
		if err := r.Forget(t.Context(), "a", true); !errors.Is(err, membership.ErrNotMember) {
			t.Fatalf("got %v, want ErrNotMember", err)
		}
		b.kill()
		c.kill()
		await(t, "3: a=failed b=failed c=failed r=alive", r)
		for _, name := range []string{"a", "b", "c"} {
			must(t, r.Forget(t.Context(), name, true))
		}
		await(t, "1: r=alive", r)
	})
}

func TestReplicasDoNotCountAsFounders(t *testing.T) {
	const seed = "10.1.0.1:9000"
	startReplicas := func(t *testing.T, net *network) {
		for range 4 {
			net.start(t, named("r"), seeds(seed), asReplica)
		}
	}
	awaitFormed := func(t *testing.T, n *node, members int) {
		until(t, func() string {
			s := n.Snapshot()
			return unless(s.Joined() && s.Known() == members && s.Awaited == 0 && len(s.Members) == members+4,
				"%s, and %d more members are awaited", n.picture(), s.Awaited)
		})
	}
	t.Run("a node that is its own seed", func(t *testing.T) {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			startReplicas(t, net)
			awaitFormed(t, net.start(t, named("a"), at(seed), seeds(seed)), 1)
		})
	})
	t.Run("with a cluster size", func(t *testing.T) {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			startReplicas(t, net)
			a := net.start(t, named("a"), at(seed), seeds(seed), withClusterSize)
			net.start(t, named("b"), seeds(seed), withClusterSize)
			time.Sleep(30 * pace)
			if a.Snapshot().Joined() {
				t.Fatalf("two of three members have bootstrapped a cluster: %s", a.picture())
			}
			net.start(t, named("c"), seeds(seed), withClusterSize)
			awaitFormed(t, a, 3)
		})
	})
	t.Run("a node whose seed is a replica", func(t *testing.T) {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			r := net.start(t, named("r"), seeds(seed), asReplica)
			a := net.start(t, named("a"), seedsOf(r))
			time.Sleep(30 * pace)
			await(t, "0: a=joining r=joining", a, r)
		})
	})
}

func TestDeadLearnerIsSurplusWithAClusterSize(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, _, _, _ *node) {
		d := net.start(t, named("d"), seedsOf(a), unsynced())
		await(t, "3: a=alive b=alive c=alive d=syncing r=alive", a, d)
		d.stop()
		began := time.Now()
		awaitGone(t, a, d)
		if took := time.Since(began); took > replicaTime/4 {
			t.Errorf("the learner was removed after %v", took)
		}
		d = net.restart(t, d, seedsOf(a), unsynced())
		if err := <-d.Fatal(); !errors.Is(err, membership.ErrRemoved) || errors.Is(err, membership.ErrReplicaRemoved) {
			t.Errorf("got %v, want only ErrRemoved, so that its data is set aside", err)
		}
	}, withClusterSize)
}

func TestMembersTakeTurnsToLeave(t *testing.T) {
	simulateTrio(t, func(t *testing.T, _ *network, a, b, c *node) {
		turns := make(chan *node, 3)
		for _, n := range []*node{a, b, c} {
			go func() {
				if n.AwaitTurnToLeave(t.Context()) == nil {
					turns <- n
				}
			}()
		}
		for range 3 {
			time.Sleep(5 * pace)
			if len(turns) != 1 {
				t.Fatalf("%d members have the turn, want 1", len(turns))
			}
			(<-turns).EndTurnToLeave()
		}
	})
}

func TestZonesReachAllNodes(t *testing.T) {
	zone := strings.Repeat("z", 63)
	simulateWithReplica(t, func(t *testing.T, _ *network, a, _, _, r *node) {
		if m, _ := r.Snapshot().Member(a.id); m.Zone != zone {
			t.Errorf("got the zone %q, want %q", m.Zone, zone)
		}
	}, func(n *node) { n.config.Zone = zone })
}

func TestReplicasCauseNoWorkAcrossTheFleet(t *testing.T) {
	var suspicions atomic.Int32
	simulateWithReplica(t, func(t *testing.T, net *network, a, b, _, r *node) {
		other := net.start(t, named("s"), seedsOf(a), asReplica)
		await(t, "3: a=alive b=alive c=alive r=alive s=alive", a, r, other)
		if got := len(r.Neighbours()); got != 3 {
			t.Errorf("a replica has %d neighbours, want the 3 members", got)
		}
		a.Failed(r.id, time.Now(), context.DeadlineExceeded)
		other.Failed(b.id, time.Now(), context.DeadlineExceeded)
		time.Sleep(5 * pace)
		if got := suspicions.Load(); got != 0 {
			t.Errorf("%d nodes were asked to probe another", got)
		}
	}, func(n *node) { n.config.OnSuspicion = func(string) { suspicions.Add(1) } })
}

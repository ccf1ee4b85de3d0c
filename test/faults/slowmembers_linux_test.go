//go:build system

package faults

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/histories"
)

// TestTransactionsAndJobsWithSlowMembers starves each member in turn, which includes the owner, and then lets its
// link lose packets. Finally one member is dead and another one is slow.
func TestTransactionsAndJobsWithSlowMembers(t *testing.T) {
	t.Parallel()
	topologies := maps.Clone(otherTopologies)
	topologies["three members"] = topology{members: 3}
	for name, c := range topologies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := c.start(t, faultNamed(t, "packet loss"))
			load := &history.Transactions{Nodes: s.createDatabase(t), Pause: 50 * time.Millisecond, Seed: *seed}
			checkJobs := startJobs(t, load.Nodes)
			load.Start()
			s.slowDownByTurns(t, c.members, load)
			s.Await(time.Minute, "the final state can be read", func() error {
				wrong, err := load.Check(load.Nodes[0])
				if len(wrong) > 0 {
					t.Fatalf("seed %d: %s", *seed, histories.Summary(wrong))
				}
				return err
			})
			checkJobs()
			t.Logf("%d transactions", load.Succeeded())
		})
	}
}

// slowDownByTurns injects the faults, checks that transactions succeed during each, and stops the load.
func (s *testbed) slowDownByTurns(t *testing.T, members int, load *history.Transactions) {
	defer load.Stop()
	hold := func(heal func()) {
		defer heal()
		time.Sleep(3 * time.Second)
		target := load.Succeeded() + 20
		cluster.Await(t, time.Minute, "transactions succeed", func() error {
			if n := load.Succeeded(); n < target {
				return fmt.Errorf("%d of %d have succeeded", n, target)
			}
			return nil
		})
	}
	for victim := range members {
		hold(cluster.Throttle(s.Node(victim).PID(), 5*time.Millisecond))
	}
	for victim := range members {
		for _, other := range s.allBut(victim) {
			s.Shape(victim, other, cluster.Link{Loss: 0.05})
			s.Shape(other, victim, cluster.Link{Loss: 0.05})
		}
		hold(s.Heal)
	}
	s.Node(0).Kill()
	hold(cluster.Throttle(s.Node(1).PID(), 10*time.Millisecond))
	s.Node(0).Start()
	s.Await(2*time.Minute, "all nodes are synced", s.checkMembers)
}

// starveOne lets each member in turn run for a tenth of the time.
func starveOne(s *testbed, _ *rand.Rand) activeFault {
	victim := s.rounds % members
	return activeFault{
		victims: []int{victim}, what: fmt.Sprintf("n%d starved", victim),
		heal: cluster.Throttle(s.Node(victim).PID(), 10*time.Millisecond),
	}
}

// starveOneAndKillAnother makes the majority depend on a member that is already lagging.
func starveOneAndKillAnother(s *testbed, random *rand.Rand) activeFault {
	starved := starveOne(s, random)
	time.Sleep(2 * time.Second) // the first part of the fault
	dead := (starved.victims[0] + 1) % members
	s.Node(dead).Kill()
	return activeFault{
		victims: append(starved.victims, dead), what: fmt.Sprintf("%s, n%d killed", starved.what, dead),
		heal: func() {
			starved.heal()
			s.Node(dead).Start()
		},
	}
}

func TestPlainKeysWithSlowMembers(t *testing.T) {
	t.Parallel()
	for name, binary := range map[string]string{"one release": "", "two releases": buildPrevious(t)} {
		t.Run(name, func(t *testing.T) {
			f := fault{name: "slow members", hold: between(3*time.Second, 4*time.Second), inject: starveOne}
			f.prepare = func(s *testbed, _ string) { s.Node(0).Binary = cmp.Or(binary, s.Node(0).Binary) }
			s := newTestbed(t, f, cluster.Options{})
			s.database = ""
			for i := range members + max(1, *rounds) {
				if i == members {
					f.inject = starveOneAndKillAnother
				}
				r := s.runRound(f, *seed+uint64(i))
				if len(r.violations)+len(r.failed) > 0 {
					t.Fatalf("seed %d: %s: %d failed requests, history in %s:\n  %s",
						r.seed, r.what, len(r.failed), saveHistory(t, f, r), histories.Summary(r.violations))
				}
				t.Logf("%s: %d operations, recovered after %v", r.what, r.operations, r.recovery)
			}
		})
	}
}

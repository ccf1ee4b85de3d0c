//go:build system

package faults

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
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
			load := &history.Transactions{Nodes: s.createAtomic(t), Pause: 50 * time.Millisecond, Seed: *seed}
			checkJobs := startJobs(t, load.Nodes)
			load.Start()
			s.slowDownByTurns(t, c.members, load)
			s.Await(time.Minute, "the final state can be read", func() error {
				wrong, err := load.Check(load.Nodes[0])
				if len(wrong) > 0 {
					t.Fatalf("seed %d: %s", *seed, history.Summary(wrong))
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

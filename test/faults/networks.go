package faults

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// networkFaults drop, delay, duplicate or reorder packets.
var networkFaults = []fault{
	networkFault("one node partitioned", func(s *testbed, v int, _ *rand.Rand) activeFault {
		s.Cut([]int{v}, s.allBut(v))
		return activeFault{victims: []int{v}, minority: []int{v}}
	}),
	networkFault("outbound packets dropped", func(s *testbed, v int, _ *rand.Rand) activeFault {
		for _, o := range s.allBut(v) {
			s.CutOneWay(v, o)
		}
		return activeFault{victims: []int{v}, minority: []int{v}}
	}),
	networkFault("inbound packets dropped", func(s *testbed, v int, _ *rand.Rand) activeFault {
		for _, o := range s.allBut(v) {
			s.CutOneWay(o, v)
		}
		return activeFault{victims: []int{v}, minority: []int{v}}
	}),
	networkFault("one link cut", func(s *testbed, v int, _ *rand.Rand) activeFault {
		s.Cut([]int{v}, []int{s.allBut(v)[0]})
		return activeFault{}
	}),
	longPartition,
	networkFault("all nodes partitioned", func(s *testbed, _ int, _ *rand.Rand) activeFault {
		s.Cut([]int{0}, []int{1}, []int{2})
		return activeFault{victims: s.allBut(), minority: s.allBut()}
	}),
	networkFault("HTTP cut, gossip alive", shapeVictimLinks(cluster.Link{NoHTTP: true}, func(v int) activeFault {
		return activeFault{victims: []int{v}, minority: []int{v}}
	})),
	networkFault("gossip cut, HTTP alive", shapeVictimLinks(cluster.Link{NoGossip: true}, func(v int) activeFault {
		return activeFault{victims: []int{v}}
	})),
	networkFault("large packets lost", shapeVictimLinks(cluster.Link{MTU: 900}, func(v int) activeFault {
		return activeFault{victims: []int{v}}
	})),
	shapeAllLinks("UDP blocked", cluster.Link{NoUDP: true}, false),
	shapeAllLinks("delay and jitter", cluster.Link{Delay: 20 * time.Millisecond, Jitter: 60 * time.Millisecond}, false),
	shapeAllLinks("jitter", cluster.Link{Jitter: 25 * time.Millisecond}, false),
	shapeAllLinks("packet loss", cluster.Link{Loss: 0.05}, true),
	shapeAllLinks("duplicated and reordered packets", cluster.Link{Duplicated: 0.1, Reordered: 0.1}, false),
	networkFault("flapping link", flapLink),
	lateReplies(),
}

// lateReplies delays the packets to one node, but not those from it. The other two then complete
// writes while their replies to that node's earlier requests are still in flight.
func lateReplies() fault {
	f := networkFault("inbound packets delayed", func(s *testbed, v int, _ *rand.Rand) activeFault {
		for _, o := range s.allBut(v) {
			s.Shape(o, v, cluster.Link{Delay: 150 * time.Millisecond})
		}
		return activeFault{}
	})
	f.plain = "m"
	f.mixed = "d"
	f.load = 100
	f.hold = between(3*time.Second, 4*time.Second)
	return f
}

// longPartition isolates one node, or all nodes in one of three rounds.
var longPartition = newLongPartition("long partition", 3)

// longPartitionOfAll always isolates all nodes. Only a planted bug uses it.
var longPartitionOfAll = newLongPartition("long partition of all nodes", 1)

// newLongPartition returns a partition that outlasts both the tombstones and memberlist's memory of
// dead members. It isolates all nodes with probability 1/n, and otherwise one. The clients are
// slow, to keep the history short enough to check.
func newLongPartition(name string, n int) fault {
	return fault{
		name: name, network: cluster.Relayed, needs: needsNetworks, pause: 100 * time.Millisecond,
		hold: between(61*time.Second, 75*time.Second),
		inject: func(s *testbed, random *rand.Rand) activeFault {
			lone := random.IntN(len(s.nodes))
			alone := []int{lone}
			if random.IntN(n) == 0 {
				alone = s.allBut()
				s.Cut([]int{0}, []int{1}, []int{2})
			} else {
				s.Cut(alone, s.allBut(lone))
			}
			what := fmt.Sprintf("%v partitioned", alone)
			return activeFault{victims: alone, minority: alone, what: what, heal: s.Heal}
		},
	}
}

// allBut returns the indexes of all nodes except the given ones.
func (s *testbed) allBut(some ...int) (others []int) {
	for i := range s.nodes {
		if !slices.Contains(some, i) {
			others = append(others, i)
		}
	}
	return others
}

// needsNetworks returns an error if this machine lacks the tool for network namespaces.
func needsNetworks() error {
	_, err := exec.LookPath("ip")
	return err
}

// networkFault returns a network fault with a random victim. It adds a description to the result of
// inject, and by default heals all links.
func networkFault(name string, inject func(s *testbed, victim int, random *rand.Rand) activeFault) fault {
	return fault{
		name: name, network: cluster.Relayed, needs: needsNetworks, hold: between(time.Second, 2500*time.Millisecond),
		inject: func(s *testbed, random *rand.Rand) activeFault {
			victim := random.IntN(len(s.nodes))
			i := inject(s, victim, random)
			i.what = fmt.Sprintf("%s: n%d", name, victim)
			if i.heal == nil {
				i.heal = s.Heal
			}
			return i
		},
	}
}

// shapeVictimLinks applies w to the links between the victim and all other nodes, in both
// directions.
func shapeVictimLinks(
	w cluster.Link, describe func(victim int) activeFault,
) func(*testbed, int, *rand.Rand) activeFault {
	return func(s *testbed, v int, _ *rand.Rand) activeFault {
		for _, o := range s.allBut(v) {
			s.Shape(v, o, w)
			s.Shape(o, v, w)
		}
		return describe(v)
	}
}

// shapeAllLinks applies w to all links. If harsh is true, requests may fail on any node.
func shapeAllLinks(name string, w cluster.Link, harsh bool) fault {
	return networkFault(name, func(s *testbed, _ int, _ *rand.Rand) activeFault {
		for from := range s.nodes {
			for _, to := range s.allBut(from) {
				s.Shape(from, to, w)
			}
		}
		if harsh {
			return activeFault{victims: s.allBut()}
		}
		return activeFault{}
	})
}

// flapLink repeatedly partitions and reconnects a node, each time for up to a third of a second.
func flapLink(s *testbed, v int, random *rand.Rand) activeFault {
	turns := rand.New(rand.NewPCG(random.Uint64(), 1)) // the round uses random concurrently
	whole := false
	stop := cluster.Repeat(time.Millisecond, func() {
		w := cluster.Link{Loss: 1}
		if whole {
			w.Loss = 0
		}
		whole = !whole
		for _, o := range s.allBut(v) {
			s.Shape(v, o, w)
			s.Shape(o, v, w)
		}
		time.Sleep(time.Duration(turns.Int64N(int64(330 * time.Millisecond))))
	})
	return activeFault{victims: []int{v}, heal: func() {
		stop()
		s.Heal()
	}}
}

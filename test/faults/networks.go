package faults

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"time"

	"github.com/protocol7/snakes/test/cluster"
)

// networkFaults are about packets that do not arrive, or late, twice, or in another order.
var networkFaults = []fault{
	cutNetwork("one cut off", func(s *subject, v int, _ *rand.Rand) injury {
		s.Cut([]int{v}, s.allBut(v))
		return injury{victims: []int{v}, outvoted: []int{v}}
	}),
	cutNetwork("one heard by nobody", func(s *subject, v int, _ *rand.Rand) injury {
		for _, o := range s.allBut(v) {
			s.CutOneWay(v, o)
		}
		return injury{victims: []int{v}, outvoted: []int{v}}
	}),
	cutNetwork("one hears nobody", func(s *subject, v int, _ *rand.Rand) injury {
		for _, o := range s.allBut(v) {
			s.CutOneWay(o, v)
		}
		return injury{victims: []int{v}, outvoted: []int{v}}
	}),
	cutNetwork("two cut off from each other", func(s *subject, v int, _ *rand.Rand) injury {
		s.Cut([]int{v}, []int{s.allBut(v)[0]})
		return injury{}
	}),
	split,
	cutNetwork("all cut off", func(s *subject, _ int, _ *rand.Rand) injury {
		s.Cut([]int{0}, []int{1}, []int{2})
		return injury{victims: s.allBut(), outvoted: s.allBut()}
	}),
	cutNetwork("HTTP cut, gossip alive", shapeWays(cluster.Link{NoHTTP: true}, func(v int) injury {
		return injury{victims: []int{v}, outvoted: []int{v}}
	})),
	cutNetwork("gossip cut, HTTP alive", shapeWays(cluster.Link{NoGossip: true}, func(v int) injury {
		return injury{victims: []int{v}}
	})),
	cutNetwork("large packets lost", shapeWays(cluster.Link{MTU: 900}, func(v int) injury {
		return injury{victims: []int{v}}
	})),
	shapeAllWays("UDP blocked", cluster.Link{NoUDP: true}, false),
	shapeAllWays("delay and jitter", cluster.Link{Delay: 20 * time.Millisecond, Jitter: 60 * time.Millisecond}, false),
	shapeAllWays("jitter", cluster.Link{Jitter: 25 * time.Millisecond}, false),
	shapeAllWays("one packet of twenty lost", cluster.Link{Loss: 0.05}, true),
	shapeAllWays("doubled and overtaken", cluster.Link{Duplicated: 0.1, Reordered: 0.1}, false),
	cutNetwork("flapping link", flapLink),
	lateReplies(),
}

// lateReplies delays the packets to one node, but not those from it. The other two then complete
// writes while their replies to that node's earlier requests are still in flight.
func lateReplies() fault {
	f := cutNetwork("one hears all late", func(s *subject, v int, _ *rand.Rand) injury {
		for _, o := range s.allBut(v) {
			s.Shape(o, v, cluster.Link{Delay: 150 * time.Millisecond})
		}
		return injury{}
	})
	f.plain, f.mixed, f.load, f.hold = "m", "d", 100, between(3*time.Second, 4*time.Second)
	return f
}

// split is a cut that is longer than memberlist remembers dead members and than tombstones are
// kept, of one node or of all. Its clients are few, since what they do in such a time has to be
// checked.
var split = fault{
	name: "split of more than a minute", network: cluster.Relayed, needs: needsNetworks, pause: 100 * time.Millisecond,
	hold: between(61*time.Second, 75*time.Second),
	inject: func(s *subject, random *rand.Rand) injury {
		lone := random.IntN(len(s.nodes))
		alone := []int{lone}
		if random.IntN(3) == 0 {
			alone = s.allBut()
			s.Cut([]int{0}, []int{1}, []int{2})
		} else {
			s.Cut(alone, s.allBut(lone))
		}
		return injury{victims: alone, outvoted: alone, what: fmt.Sprintf("%v cut off", alone), heal: s.Heal}
	},
}

// allBut returns all nodes but some.
func (s *subject) allBut(some ...int) (others []int) {
	for i := range s.nodes {
		if !slices.Contains(some, i) {
			others = append(others, i)
		}
	}
	return others
}

// needsNetworks returns what this machine lacks for networks of its own.
func needsNetworks() error {
	_, err := exec.LookPath("ip")
	return err
}

// cutNetwork is a fault that hits the ways of one node. What inject returns is filled in.
func cutNetwork(name string, inject func(s *subject, victim int, random *rand.Rand) injury) fault {
	return fault{
		name: name, network: cluster.Relayed, needs: needsNetworks, hold: between(time.Second, 2500*time.Millisecond),
		inject: func(s *subject, random *rand.Rand) injury {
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

// shapeWays spoils the ways between a victim and all others.
func shapeWays(w cluster.Link, injured func(victim int) injury) func(*subject, int, *rand.Rand) injury {
	return func(s *subject, v int, _ *rand.Rand) injury {
		for _, o := range s.allBut(v) {
			s.Shape(v, o, w)
			s.Shape(o, v, w)
		}
		return injured(v)
	}
}

// shapeAllWays spoils all ways. If it is harsh, requests may fail anywhere.
func shapeAllWays(name string, w cluster.Link, harsh bool) fault {
	return cutNetwork(name, func(s *subject, _ int, _ *rand.Rand) injury {
		for from := range s.nodes {
			for _, to := range s.allBut(from) {
				s.Shape(from, to, w)
			}
		}
		if harsh {
			return injury{victims: s.allBut()}
		}
		return injury{}
	})
}

// flapLink cuts a node off and heals it, again and again, each for up to a third of a second.
func flapLink(s *subject, v int, random *rand.Rand) injury {
	turns := rand.New(rand.NewPCG(random.Uint64(), 1)) // random stays with the round, which goes on meanwhile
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
		time.Sleep(time.Duration(turns.Int64N(int64(330 * time.Millisecond)))) // the fault itself
	})
	return injury{victims: []int{v}, heal: func() {
		stop()
		s.Heal()
	}}
}

//go:build system

package faults

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
	"github.com/protocol7/snakes/test/support/histories"
)

// offerDelay is the one-way delay of all links. Offers need a round trip above twice the latency of a write, so this
// allows for a busy disk.
const offerDelay = 40 * time.Millisecond

var takenOffers = regexp.MustCompile(`(?m)^snakes_offers_total\{.*result="taken".*\} (\S+)$`)

// Loopback is too fast for offers, so the other fault tests rarely use them.
func TestCheckOfOffersUnderCommonFaults(t *testing.T) {
	t.Parallel()
	kill, freeze := faultNamed(t, "kill -9 of one"), faultNamed(t, "frozen node")
	partition := withDelayedLinks(faultNamed(t, "one node partitioned"))
	t.Run("current", func(t *testing.T) {
		t.Parallel()
		oneWay := withDelayedLinks(faultNamed(t, "inbound packets dropped"))
		checkOffers(t, "", amidOffers(partition), amidOffers(freeze), amidOffers(kill), amidOffers(oneWay))
	})
	t.Run("upgrade", func(t *testing.T) {
		t.Parallel()
		previous, current := buildPrevious(t), cluster.Binary(t)
		checkOffers(t, previous,
			restartAs(0, current), partition, restartAs(1, current), freeze, restartAs(2, current),
			amidOffers(kill), amidOffers(restartAs(0, previous)))
	})
}

// checkOffers runs 'snakes check' during the faults. The nodes start with the given binary, unless that is empty.
func checkOffers(t *testing.T, binary string, faults ...fault) {
	setup := fault{network: cluster.Relayed, prepare: func(s *testbed, _ string) {
		s.delayLinks() // before the start, because nodes remember their shortest round trips
		for _, n := range s.Nodes() {
			n.Binary = cmp.Or(binary, n.Binary)
		}
	}}
	faults[0].load = 100
	faults[0].interval = 4 * time.Second
	s := newTestbed(t, setup, cluster.Options{})
	checkQuietKeys := s.startQuietKeys()
	result, reconnected, err := s.runCheckIgnoring(faults, *seed, max(len(faults), *rounds), nil)
	checkQuietKeys()
	if err != nil || len(result.Violations) > 0 || !reconnected || !result.Recovered || result.Operations == 0 {
		t.Errorf("error %v, reconnected %t, recovered %t, %+v\n%s",
			err, reconnected, result.Recovered, result.Counts, histories.Summary(result.Violations))
	}
	t.Logf("%+v", result.Counts)
}

// startQuietKeys adds load on keys that one node writes, and that the others read and only rarely write. The keys of
// 'snakes check' are too contended for most offers. check stops the clients, and verifies that the keys are linearizable.
func (s *testbed) startQuietKeys() (check func()) {
	h := history.New()
	var nodes []history.Endpoint
	for _, n := range s.Nodes() {
		e := contents.EndpointOf(n)
		e.Redis = nil
		nodes = append(nodes, e)
	}
	var stops []func()
	for home := range nodes {
		prefix := fmt.Sprint("quiet", home)
		start := func(nodes []history.Endpoint, pause time.Duration) *history.Clients {
			c := &history.Clients{
				History: h, Nodes: nodes, Prefix: prefix, Plain: "dqc", Mixed: "m", Seed: *seed + uint64(len(stops)),
				Rest: restFor(pause),
			}
			c.Start()
			stops = append(stops, c.Stop)
			return c
		}
		start(nodes[home:home+1], offerDelay)
		visitors := start(nodes, 4*time.Second)
		stops = append(stops, cluster.Repeat(offerDelay, func() {
			key := fmt.Sprint(prefix, "d", rand.IntN(6))
			visitors.Send(history.Operation{Kind: history.Get, Key: key, Node: rand.IntN(len(nodes))})
		}))
	}
	stop := sync.OnceFunc(func() {
		for _, stop := range stops {
			stop()
		}
	})
	s.t.Cleanup(stop)
	return func() {
		stop()
		undecided := 0
		for _, letter := range []string{"d", "q", "c", "m"} {
			found := history.OrderOf(h.Operations, letter, linearLimit)
			if wrong := found.Violations(); len(wrong) > 0 {
				s.t.Error(histories.Summary(wrong))
			}
			undecided += found.Undecided
		}
		s.t.Logf("%d operations on quiet keys, %d keys undecided", len(h.Operations), undecided)
	}
}

func (s *testbed) delayLinks() {
	for from := range members {
		for to := range members {
			if from != to {
				s.Shape(from, to, cluster.Link{Delay: offerDelay})
			}
		}
	}
}

// withDelayedLinks makes a network fault end with delayed links, instead of perfect ones.
func withDelayedLinks(f fault) fault {
	inject := f.inject
	f.inject = func(s *testbed, random *rand.Rand) activeFault {
		active := inject(s, random)
		active.heal = s.delayLinks
		return active
	}
	return f
}

// restartAs is a step of a rolling upgrade or downgrade.
func restartAs(node int, binary string) fault {
	return fault{inject: func(s *testbed, _ *rand.Rand) activeFault {
		n := s.Node(node)
		n.Stop()
		n.Binary = binary
		return activeFault{victims: []int{node}, heal: func() { n.Start() }}
	}}
}

// amidOffers delays a fault until each node has had another offer taken, and fails the test if that does not happen.
func amidOffers(f fault) fault {
	inject := f.inject
	f.inject = func(s *testbed, random *rand.Rand) activeFault {
		deadline := time.Now().Add(settleLimit)
		var before []float64
		for _, n := range s.Nodes() {
			before = append(before, countTakenOffers(n))
		}
		for i, n := range s.Nodes() {
			for countTakenOffers(n) <= before[i] && !s.t.Failed() {
				if time.Now().After(deadline) {
					s.t.Errorf("no offer of %s was taken within %v", n, settleLimit) // the check may have stopped
				}
				time.Sleep(100 * time.Millisecond)
			}
		}
		s.t.Logf("offers taken so far: %v", before)
		return inject(s, random)
	}
	return f
}

// countTakenOffers returns 0 if the node does not report the counter.
func countTakenOffers(n *cluster.Node) (count float64) {
	if found := takenOffers.FindStringSubmatch(n.Do("GET", "/-/metrics", "").Body); found != nil {
		count, _ = strconv.ParseFloat(found[1], 64)
	}
	return count
}

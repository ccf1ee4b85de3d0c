package membership_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
	"github.com/protocol7/snakes/test/support/seed"
)

// longWait exceeds every timeout after which a node without a size would bootstrap a cluster.
const longWait = 80 * pace

func joinOnly() option { return func(n *node) { n.config.JoinOnly = true } }

// withID gives a node an id that consists of one repeated digit, to determine the founder.
func withID(digit int) option { return func(n *node) { n.id = strings.Repeat(fmt.Sprint(digit), 32) } }

func logging(log *lines) option {
	return func(n *node) { n.config.Logger = hclog.New(&hclog.LoggerOptions{Output: log}) }
}

// discovering makes a node find the addresses that found returns, as with mDNS.
func discovering(found func() []string) option {
	return func(n *node) {
		n.config.Nearby = func(context.Context) (all []netip.AddrPort, err error) {
			for _, address := range found() {
				all = append(all, netip.MustParseAddrPort(address))
			}
			return all, nil
		}
	}
}

// newAddresses returns n addresses that the network does not assign by itself.
func newAddresses(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf("10.2.0.%d:9000", i+1))
	}
	return all
}

// startEach starts a node at each address. The first one has the lowest id.
func (n *network) startEach(t *testing.T, addresses []string, options ...option) (nodes []*node) {
	t.Helper()
	for i, address := range addresses {
		nodes = append(nodes, n.start(t, append([]option{at(address), withID(i + 1)}, options...)...))
	}
	return nodes
}

// watchClusters fails the test if, within d, one of the nodes is in a cluster other than the one with
// the given id. With an empty id, no node may be in any cluster.
func watchClusters(t *testing.T, d time.Duration, id string, nodes ...*node) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(pace / 4) {
		for _, n := range nodes {
			if got := n.Snapshot().ClusterID; got != "" && got != id {
				t.Fatalf("%s is in a new cluster: %s", n.config.Name, n.picture())
			}
		}
	}
}

// awaitOneCluster waits until the nodes are exactly the members of one cluster.
func awaitOneCluster(t *testing.T, nodes ...*node) {
	t.Helper()
	(&fleet{t: t, running: nodes}).awaitMembers()
}

// Old members become unreachable, replacements start at random times, and the old members return.
func TestReplacementsNeverFormASecondCluster(t *testing.T) {
	for s := range seed.Series(12) {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) {
			simulateFleet(t, []int{3, 3, 3}, func(t *testing.T, f *fleet) { replaceUnreachableMembers(t, f, s) })
		})
	}
}

func replaceUnreachableMembers(t *testing.T, f *fleet, s uint64) {
	dice := rand.New(rand.NewPCG(s, 0))
	old := f.running
	clusterID := old[0].Snapshot().ClusterID
	refuses := s%2 == 0 // otherwise connections time out
	if refuses {
		for _, n := range old {
			n.kill()
		}
	} else {
		f.split(old...)
	}

	fresh := newAddresses(2 + dice.IntN(4))
	all := slices.Concat(fresh, addresses(old...))
	var isBack atomic.Bool
	listed := func() []string { // discovery that omits unreachable machines
		if isBack.Load() {
			return all
		}
		return fresh
	}
	var options []option
	switch s % 3 {
	case 0: // a static list of all addresses
		options = []option{sized(3), seeds(all...)}
	case 1: // fewer nodes than the size find only each other
		fresh = fresh[:2]
		all = slices.Concat(fresh, addresses(old...))
		options = []option{sized(3), discovering(listed)}
	case 2: // any number of nodes find only each other
		options = []option{sized(3), joinOnly(), discovering(listed)}
	}
	var replacements []*node
	for _, address := range fresh {
		replacements = append(replacements, f.start(t, append(options, at(address))...))
		watchClusters(t, time.Duration(dice.IntN(8))*pace, "", replacements...)
	}
	watchClusters(t, longWait, "", replacements...)

	if refuses {
		for i, n := range old {
			old[i] = f.restart(t, n, sized(3))
		}
	}
	f.heal()
	isBack.Store(true)
	for _, n := range replacements {
		until(t, func() string {
			return unless(n.Snapshot().ClusterID == clusterID, "%s has not joined: %v", n.config.Name, n.JoinProblem())
		})
	}
	watchClusters(t, 10*pace, clusterID, slices.Concat(old, replacements)...)
}

func TestSizedClusterFormsWhenItsLastNodeStarts(t *testing.T) {
	for _, how := range []string{"seeds", "mDNS"} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			all := newAddresses(3)
			var started atomic.Int32
			find := seeds(all...)
			if how == "mDNS" {
				find = discovering(func() []string { return all[:started.Load()] })
			}
			var log lines
			var nodes []*node
			for i, address := range all {
				watchClusters(t, longWait, "", nodes...)
				if i > 0 {
					awaitApart(t, nodes[0], fmt.Sprintf("only %d of the 3 empty nodes", i))
				}
				started.Add(1)
				nodes = append(nodes, net.start(t, at(address), sized(3), find, logging(&log)))
			}
			awaitOneCluster(t, nodes...)
			if log.count("only 2 of the 3 empty nodes") == 0 || log.count("once without --join") == 0 {
				t.Errorf("%s: the log lacks the reason for waiting or the override", how)
			}
			if why := nodes[0].Snapshot().Waiting; why != "" {
				t.Errorf("%s: a member is waiting: %s", how, why)
			}
		})
	}
}

// A DNS name lists only the node itself while all other machines are unhealthy.
func TestGuardedNodeThatIsItsOnlySeedWaits(t *testing.T) {
	for why, guard := range map[string]option{"only 1 of the 3": sized(3), "--join-only is set": joinOnly()} {
		membertest.Simulate(t, func(t *testing.T) {
			own := newAddresses(1)
			n := newNetwork().startEach(t, own, guard, seeds(own...))[0]
			watchClusters(t, longWait, "", n)
			awaitApart(t, n, why)
		})
	}
}

func TestDeadSeedOfAnyNodePreventsBootstrapUntilOverridden(t *testing.T) {
	for _, lister := range []int{0, 2} { // the founder, and another node
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			all := newAddresses(4)
			var nodes []*node
			for i, address := range all[:3] {
				listed := all[:3]
				if i == lister {
					listed = all
				}
				nodes = append(nodes, net.start(t, at(address), withID(i+1), sized(3), seeds(listed...)))
			}
			watchClusters(t, longWait, "", nodes...)
			awaitApart(t, nodes[lister], all[3]+": connection refused")
			awaitApart(t, nodes[0], "has not responded")
			nodes[1].stop()
			nodes[1] = net.restart(t, nodes[1], sized(3)) // without seeds
			awaitOneCluster(t, nodes...)
		})
	}
}

func TestTwoGroupsThatListEachOtherFormOneCluster(t *testing.T) {
	for _, partition := range []time.Duration{0, longWait} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			all := newAddresses(6)
			net.Split(all[3:]...)
			var log lines
			nodes := net.startEach(t, all, sized(3), seeds(all...), logging(&log))
			watchClusters(t, partition, "", nodes...)
			net.heal()
			awaitOneCluster(t, nodes...)
			if got := log.count("bootstrapped a cluster"); got != 1 {
				t.Errorf("%d nodes bootstrapped a cluster, want 1", got)
			}
		})
	}
}

// The founder is paused or killed at each point in time from its start until the cluster has formed.
// The other nodes are enough for a cluster of their own.
func TestInterruptedFounderLeavesOneCluster(t *testing.T) {
	for step := range 16 {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			all := newAddresses(4)
			options := []option{sized(3), seeds(all...)}
			nodes := net.startEach(t, all, options...)
			time.Sleep(time.Duration(step/2) * pace / 2)
			net.split(nodes[0])
			if step%2 == 0 {
				nodes[0].kill()
			}
			clusterID := nodes[0].Snapshot().ClusterID
			if nodes[0].Snapshot().Known() == len(all) {
				return // it would be removed as a surplus member
			}
			watchClusters(t, 30*pace, clusterID, nodes[1:]...)
			if step%2 == 0 {
				nodes[0] = net.restart(t, nodes[0], options...)
			}
			net.heal()
			for _, n := range nodes[1:] {
				until(t, func() string {
					got := n.Snapshot().ClusterID
					return unless(got != "" && got == nodes[0].Snapshot().ClusterID, "step %d: %s", step, n.picture())
				})
			}
		})
	}
}

func TestJoinOnlyNodesLeaveBootstrappingToAnotherNode(t *testing.T) {
	for _, size := range []int{0, 3} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			all := newAddresses(3)
			nodes := net.startEach(t, all[:2], sized(size), joinOnly(), seeds(all...))
			nodes = append(nodes, net.start(t, at(all[2]), withID(9), sized(size), seeds(all...)))
			awaitOneCluster(t, nodes...)
		})
	}
}

func TestRemovedNodePreventsBootstrap(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		awaitSaved(t, a, "a")
		a.kill()
		a = net.start(t, named("a"), setAside(a), at(a.address), withID(9))
		nodes := net.startEach(t, newAddresses(3), sized(3), seedsOf(a))
		watchClusters(t, longWait, "", nodes...)
		awaitApart(t, nodes[0], "it was in a cluster before")
	})
}

// A package starts the node once before the machine is configured.
func TestUnusedSingleNodeClusterCountsAsEmpty(t *testing.T) {
	written := func(n *node) { n.config.Writes = func() uint64 { return 1 } }
	for name, c := range map[string]struct {
		options []option
		keeps   bool
	}{
		"size":        {[]option{sized(3)}, false},
		"join only":   {[]option{joinOnly()}, false},
		"neither":     {nil, false},
		"with writes": {[]option{joinOnly(), written}, true},
	} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			n := net.start(t, named("a"))
			awaitSaved(t, n, "a")
			for range 2 {
				n.stop()
				n = net.restart(t, n, append(c.options, seeds(newAddresses(1)...))...)
				time.Sleep(longWait)
				if got := n.Snapshot().Joined(); got != c.keeps {
					t.Errorf("%s: in a cluster: got %t, want %t", name, got, c.keeps)
				}
			}
		})
	}
}

// awaitForeign waits until one of the nodes reports a foreign node, or until none does.
func awaitForeign(t *testing.T, want bool, nodes ...*node) {
	t.Helper()
	until(t, func() string {
		got := slices.ContainsFunc(nodes, func(n *node) bool { return len(n.Snapshot().Foreign) > 0 })
		return unless(got == want, "the side of %s reports foreign nodes: got %t, want %t", nodes[0].address, got, want)
	})
}

func TestBothOfTwoClustersReportEachOtherUntilRecovery(t *testing.T) {
	for _, how := range []string{"seeds", "mDNS"} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			all := newAddresses(4)
			find := seeds(all...)
			if how == "mDNS" {
				find = discovering(func() []string { return all })
			}
			var keptLog, otherLog lines
			net.Split(all[2:]...)
			kept := []*node{net.start(t, at(all[0]), logging(&keptLog))}
			kept = append(kept, net.start(t, at(all[1]), seeds(all[0]), logging(&keptLog)))
			other := []*node{net.start(t, at(all[2]), logging(&otherLog))}
			other = append(other, net.start(t, at(all[3]), find, logging(&otherLog))) // only this side looks for the other
			awaitOneCluster(t, kept...)
			awaitOneCluster(t, other...)
			net.heal()
			time.Sleep(longWait)
			awaitForeign(t, true, kept...)
			awaitForeign(t, true, other...)
			const message = "[ERROR] membership: two clusters have the same name"
			if keptLog.count(message) == 0 || otherLog.count(message) == 0 {
				t.Errorf("%s: a side has not logged the error", how)
			}

			for _, n := range other {
				n.stop()
			}
			awaitForeign(t, false, kept...)
			rejoined := net.startEach(t, all[2:], find, joinOnly())
			awaitOneCluster(t, slices.Concat(kept, rejoined)...)
			awaitForeign(t, false, slices.Concat(kept, rejoined)...)
		})
	}
}

func TestOtherNamesAndJoiningNodesAreNotReportedAsASecondCluster(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		var log lines
		all := newAddresses(4)
		other := net.start(t, at(all[2]), cluster("other"), logging(&log))
		single := net.start(t, at(all[3]), logging(&log))
		single.stop()
		nodes := []*node{net.start(t, at(all[0]), logging(&log)), net.start(t, at(all[1]), seeds(all...), logging(&log))}
		awaitOneCluster(t, nodes...)
		single = net.restart(t, single, seeds(all[0]), logging(&log))
		awaitOneCluster(t, append(nodes, single)...)
		time.Sleep(longWait)
		if log.count("two clusters") > 0 || other.JoinProblem() != nil {
			t.Errorf("got %d errors about two clusters, and %v on the other cluster", log.count("two clusters"), other.JoinProblem())
		}
	})
}

func TestJoinOnlyRequiresSeeds(t *testing.T) {
	if err := (membership.Config{JoinOnly: true}).Validate(); !strings.Contains(fmt.Sprint(err), "needs seeds") {
		t.Errorf("got %v, want an error about seeds", err)
	}
}

func TestWaitingForOtherNodesIsAWarningOnlyIfItLasts(t *testing.T) {
	for _, size := range []int{0, 3} {
		membertest.Simulate(t, func(t *testing.T) {
			var log lines
			newNetwork().start(t, seeds(newAddresses(2)...), sized(size), logging(&log))
			time.Sleep(20 * time.Second)
			if log.count("[WARN]") != 0 || log.count("seeds=") == 0 {
				t.Errorf("size %d: want the reason, but no warning yet", size)
			}
			time.Sleep(time.Minute)
			if log.count("[WARN]") == 0 {
				t.Errorf("size %d: got no warning", size)
			}
		})
	}
}

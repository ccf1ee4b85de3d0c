package membership_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/membertest"
)

// identifying sets the result of Config.IsNode for all addresses.
func identifying(isNode bool, err error) option {
	return func(n *node) { n.config.IsNode = func(context.Context, string) (bool, error) { return isNode, err } }
}

// The founder starts only after the survivor has gone silent, so it depends on the other node's report.
func TestSeedWithAnotherSecretPreventsBootstrapEvenAfterItGoesSilent(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		all := newAddresses(3)
		survivor := net.start(t, at(all[0]), keyed(1))
		var log lines
		b := net.start(t, at(all[1]), withID(2), keyed(2), seeds(all...), identifying(true, nil), logging(&log))
		awaitApart(t, b, all[0]+": it has a different cluster secret")
		survivor.kill()
		founder := net.start(t, at(all[2]), withID(1), keyed(2), seeds(all[1:]...), identifying(true, nil))
		watchClusters(t, longWait, "", b, founder)
		awaitApart(t, b, "remove the seed from --join")
		awaitApart(t, founder, "snakes status --server "+b.address)
		if log.count(b.JoinProblem().Error()) == 0 {
			t.Errorf("the log lacks the reason %q", b.JoinProblem())
		}
		awaitOneCluster(t, net.restart(t, survivor, keyed(2)), b, founder)
	})
}

func TestEmptySeedWithAMistypedSecretPreventsBootstrapUntilCorrected(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		all := newAddresses(3)
		mistyped := net.start(t, at(all[2]), keyed(1), seeds(all...))
		nodes := net.startEach(t, all[:2], keyed(2), seeds(all...), identifying(true, nil))
		watchClusters(t, longWait, "", nodes...)
		mistyped.stop()
		awaitOneCluster(t, append(nodes, net.restart(t, mistyped, keyed(2), seeds(all...)))...)
	})
}

func TestOnlyAListedSeedPreventsBootstrap(t *testing.T) {
	all := newAddresses(3)
	for name, row := range map[string]struct {
		find, identify option
		wantCluster    bool
	}{
		"loading node":  {seeds(all...), identifying(true, nil), false},
		"other service": {seeds(all...), identifying(false, nil), false},
		"timeout":       {seeds(all...), identifying(false, context.DeadlineExceeded), false},
		"mDNS":          {discovering(func() []string { return all }), identifying(true, nil), true},
	} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			defer saysNothing(t, net, all[2])()
			nodes := net.startEach(t, all[:2], row.find, row.identify)
			time.Sleep(longWait) // beyond every bootstrap timeout
			if got := nodes[0].Snapshot().Joined(); got != row.wantCluster {
				t.Errorf("%s: bootstrapped: got %t, want %t", name, got, row.wantCluster)
			}
		})
	}
}

func TestSilentSeedPreventsBootstrapUntilResolved(t *testing.T) {
	for _, way := range []string{"seed starts", "seed is unlisted", "node starts without seeds"} {
		t.Run(way, func(t *testing.T) {
			membertest.Simulate(t, func(t *testing.T) {
				net := newNetwork()
				all := newAddresses(3)
				founder := net.start(t, at(all[0]), withID(1), seeds(all[:2]...)) // it does not list the silent seed
				b := net.start(t, at(all[1]), withID(2), seeds(all...))
				watchClusters(t, longWait, "", founder, b)
				awaitApart(t, b, all[2]+": connection refused")
				awaitApart(t, founder, "snakes status --server "+b.address)
				if b.Snapshot().Waiting == "" {
					t.Error("the node does not report that it waits")
				}
				switch way {
				case "seed starts":
					awaitOneCluster(t, founder, b, net.start(t, at(all[2]), seeds(all...)))
				case "seed is unlisted":
					b.stop()
					awaitOneCluster(t, founder, net.restart(t, b, seeds(all[:2]...)))
				case "node starts without seeds":
					founder.stop()
					awaitOneCluster(t, b, net.restart(t, founder))
				}
			})
		})
	}
}

func expecting(nodes int) option { return func(n *node) { n.config.BootstrapExpect = nodes } }

func TestBootstrapExpectWaitsForAllFoundersAndRemovesNoMember(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		all := newAddresses(3)
		nodes := net.startEach(t, all[:2], expecting(3), seeds(all...))
		watchClusters(t, longWait, "", nodes...)
		nodes = append(nodes, net.start(t, at(all[2]), expecting(3), seeds(all...)))
		nodes = append(nodes, net.start(t, expecting(3), seeds(all...)))
		awaitOneCluster(t, nodes...)
		nodes[3].kill()
		time.Sleep(longWait) // long enough for an unwanted removal
		if s := nodes[0].Snapshot(); s.Known() != 4 {
			t.Errorf("got %s, want four members", nodes[0].picture())
		}
	})
}

// The founder does not list the survivor, so it relies on the other node until that one is in the cluster.
func TestSeedPreventsBootstrapUntilItsClusterIsJoined(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		survivor := net.start(t, keyed(1))
		var isDelayed atomic.Bool
		b := net.start(t, withID(2), keyed(2), seedsOf(survivor), identifying(true, nil), excludedWhile(&isDelayed))
		founder := net.start(t, withID(1), keyed(2), seedsOf(b))
		awaitApart(t, founder, "has met a snakes node that it has not joined")
		survivor.kill()
		survivor = net.restart(t, survivor, keyed(2))
		watchClusters(t, longWait, survivor.Snapshot().ClusterID, b, founder)
		isDelayed.Store(false)
		awaitOneCluster(t, survivor, b, founder)
	})
}

package membership_test

import (
	"context"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership/membertest"
)

// identifying sets the result of Config.IsNode for all addresses.
func identifying(isNode bool, err error) option {
	return func(n *node) { n.config.IsNode = func(context.Context, string) (bool, error) { return isNode, err } }
}

// The founder starts only after the survivor has gone silent, so it depends on the other node's report.
func TestASeedWithAnotherSecretPreventsBootstrapEvenAfterItGoesSilent(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		all := newAddresses(3)
		survivor := net.start(t, at(all[0]), keyed(1))
		var log lines
		b := net.start(t, at(all[1]), withID(2), keyed(2), seeds(all...), identifying(true, nil), logging(&log))
		awaitApart(t, b, all[0]+": it has a different cluster secret")
		survivor.kill()
		founder := net.start(t, at(all[2]), withID(1), keyed(2), seeds(all...), identifying(true, nil))
		watchClusters(t, longWait, "", b, founder)
		awaitApart(t, b, "remove the seed from --join")
		awaitApart(t, founder, "snakes status --server "+b.address)
		if log.count(b.JoinProblem().Error()) == 0 {
			t.Errorf("the log lacks the reason %q", b.JoinProblem())
		}
		awaitOneCluster(t, net.restart(t, survivor, keyed(2)), b, founder)
	})
}

func TestAnEmptySeedWithAMistypedSecretPreventsBootstrapUntilCorrected(t *testing.T) {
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

func TestOnlyAListedSeedThatIsANodePreventsBootstrap(t *testing.T) {
	all := newAddresses(3)
	for name, row := range map[string]struct {
		find, identify option
		wantCluster    bool
	}{
		"loading node":  {seeds(all...), identifying(true, nil), false},
		"other service": {seeds(all...), identifying(false, nil), true},
		"timeout":       {seeds(all...), identifying(false, context.DeadlineExceeded), true},
		"mDNS":          {discovering(func() []string { return all }), identifying(true, nil), true},
	} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			defer saysNothing(t, net, all[2])()
			nodes := net.startEach(t, all[:2], row.find, row.identify)
			time.Sleep(longWait)
			if got := nodes[0].Snapshot().Joined(); got != row.wantCluster {
				t.Errorf("%s: bootstrapped: got %t, want %t", name, got, row.wantCluster)
			}
		})
	}
}

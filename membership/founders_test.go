package membership_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/membertest"
)

func TestNewClusterAwaitsAMajorityOfItsFounders(t *testing.T) {
	for _, size := range []int{0, 5} {
		membertest.Simulate(t, func(t *testing.T) {
			net := newNetwork()
			all := newAddresses(5)
			nodes := net.startEach(t, all, seeds(all...), sized(size))
			sawForming := false
			for end := time.Now().Add(longWait); time.Now().Before(end); time.Sleep(pace / 100) {
				for _, n := range nodes {
					s := n.Snapshot()
					sawForming = sawForming || s.Awaited > 0
					if s.Joined() && s.Awaited != max(0, 3-len(s.Rosters[0])) {
						t.Fatalf("%s awaits %d members with the roster %v", n.config.Name, s.Awaited, s.Rosters[0])
					}
				}
			}
			if !sawForming {
				t.Error("no node has waited")
			}
			awaitOneCluster(t, nodes...)
		})
	}
}

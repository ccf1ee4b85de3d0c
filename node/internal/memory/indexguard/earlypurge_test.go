package indexguard

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

func TestEarlyPurgingNeedsAnUninterruptedHealthyPeriod(t *testing.T) {
	const age = replication.MinTombstoneAge
	healthy := membership.Member{Enrolled: true, Live: true, Protocol: membership.Protocol}
	observeFor := func(n *Guard, d time.Duration, other membership.Member) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second / 4) {
			n.health.observe([]membership.Member{healthy, other, {Name: "waits to join"}})
		}
	}
	for name, interrupt := range map[string]func(n *Guard){
		"a member is down": func(n *Guard) {
			observeFor(n, time.Second, membership.Member{Enrolled: true, Protocol: membership.Protocol})
		},
		"this node is paused": func(*Guard) { time.Sleep(10 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := New(1000, nil, nil, nil)
				want := func(allowed bool, when string) {
					t.Helper()
					if got := n.PurgeEarly(age); got != allowed {
						t.Errorf("%s: purges early = %t", when, got)
					}
				}
				observeFor(n, age, membership.Member{Enrolled: true, Vacant: true})
				want(false, "with enough memory")
				n.decision.Store(&decision{isShort: true})
				want(true, "with a vacant seat")
				interrupt(n)
				want(false, "during the interruption")
				observeFor(n, age-time.Second, healthy)
				want(false, "soon after the interruption")
				observeFor(n, time.Second, healthy)
				want(true, "long after the interruption")
			})
		})
	}
}

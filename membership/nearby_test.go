package membership_test

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/membertest"
)

// On a network that drops multicast there seem to be no other nodes. Such a node hears at most
// itself.
func TestNodeWithoutNearbyNodesBootstrapsNoCluster(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		nearby := func(found ...netip.AddrPort) option {
			return func(n *node) {
				n.config.Nearby = func(context.Context) ([]netip.AddrPort, error) { return found, nil }
			}
		}
		first, second := netip.MustParseAddrPort("10.1.0.1:9000"), netip.MustParseAddrPort("10.1.0.2:9000")
		a := net.start(t, named("a"), at(first.String()), nearby(first))
		await(t, "0: a=joining", a)
		time.Sleep(8 * pace) // longer than BootstrapAfter and SettleFor
		await(t, "0: a=joining", a)
		b := net.start(t, named("b"), at(second.String()), nearby(first, second))
		await(t, "2: a=alive b=alive", a, b)
		sameCluster(t, a, b)
	})
}

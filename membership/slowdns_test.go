package membership_test

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

// withSlowDNS adds a seed, and makes all names lead to the given address once finished is closed. If the address is
// empty, the lookups fail then.
func withSlowDNS(seed, address string, finished chan struct{}) option {
	await := func(ctx context.Context) error {
		select {
		case <-finished:
		case <-ctx.Done():
			return ctx.Err()
		}
		if address == "" {
			return &net.DNSError{IsTimeout: true, UnwrapErr: context.DeadlineExceeded}
		}
		return nil
	}
	return func(n *node) {
		n.config.Seeds = append(n.config.Seeds, seed)
		n.config.LookupHost = func(ctx context.Context, host string) ([]netip.Addr, error) {
			if ip, err := netip.ParseAddr(host); err == nil {
				return []netip.Addr{ip}, nil
			}
			if err := await(ctx); err != nil {
				return nil, err
			}
			return []netip.Addr{netip.MustParseAddrPort(address).Addr()}, nil
		}
		n.config.LookupSRV = func(ctx context.Context, _ string) ([]*net.SRV, error) {
			if err := await(ctx); err != nil {
				return nil, err
			}
			return []*net.SRV{{Target: "db.test", Port: 9000}}, nil
		}
	}
}

func TestNoBootstrapBeforeTheSeedsHaveBeenLookedUp(t *testing.T) {
	for _, seed := range []string{"db.test:9000", membership.SRVPrefix + "db.test"} {
		for _, hasCluster := range []bool{true, false} {
			membertest.Simulate(t, func(t *testing.T) {
				network := newNetwork()
				var all []*node
				var address string
				if hasCluster {
					address = "10.3.0.1:9000"
					all = append(all, network.start(t, at(address)))
				}
				finished := make(chan struct{})
				addresses := newAddresses(2)
				knowEachOther := func(n *node) { n.config.Seeds = addresses[:2:2] }
				newcomers := network.startEach(t, addresses, knowEachOther, withSlowDNS(seed, address, finished))
				watchClusters(t, time.Minute, "", newcomers...)
				close(finished)
				if hasCluster {
					awaitOneCluster(t, append(all, newcomers...)...)
				} else {
					watchClusters(t, time.Minute, "", newcomers...) // a failed lookup is a silent seed
				}
			})
		}
	}
}

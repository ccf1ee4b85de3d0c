package simulation

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// ipv6Address is the address of a machine without IPv4, or one that no machine has.
const ipv6Address = "[fd00::1]:9000"

// requireOneCluster waits until all machines have formed a cluster.
func (w *world) requireOneCluster() {
	w.require("one cluster", func() bool { return w.checkHealthy() == nil })
}

// requireNoCluster fails the program if any machine bootstraps within a minute.
func (w *world) requireNoCluster() {
	w.sleep(time.Minute)
	for _, m := range w.present() {
		if m.view().Cluster != "" {
			w.fail("second cluster: %s has bootstrapped without a machine that its seed lists", m.name)
		}
	}
}

func TestNodesIgnoreAnUnroutableAddressOfTheirSeed(t *testing.T) {
	for _, test := range []struct{ seeds, size int }{{1, 0}, {3, 0}, {3, 3}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			simulate(t, 0, func(w *world) {
				w.net.IsDualStack = true
				w.net.Point(seedName, []string{ipv6Address, addressOf(0), addressOf(1), addressOf(2)}[:1+test.seeds]...)
				for range 3 {
					w.add(&machine{seeds: []string{seedName}, size: test.size, hasRoute: netip.Addr.Is4})
				}
				w.requireOneCluster()
			})
		})
	}
}

func TestNodesWaitForARoutableSeedOfTheOtherFamily(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.net.IsDualStack = true
		w.net.Point(seedName, addressOf(0), addressOf(1), ipv6Address)
		for range 2 {
			w.add(&machine{seeds: []string{seedName}})
		}
		w.requireNoCluster()
		w.add(&machine{seeds: []string{seedName}, address: ipv6Address})
		w.requireOneCluster()
	})
}

func TestSeedsWithoutACommonFamilyDoNotBootstrap(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.net.IsDualStack = true
		w.net.Point(seedName, addressOf(0), ipv6Address)
		w.add(&machine{seeds: []string{seedName}, hasRoute: netip.Addr.Is4})
		w.add(&machine{seeds: []string{seedName}, hasRoute: netip.Addr.Is6, address: ipv6Address})
		w.requireNoCluster()
	})
}

// withLoopbackAlias returns a machine that resolves its own name, such as n1, to 127.0.1.1.
func withLoopbackAlias(index int, seeds ...string) *machine {
	return &machine{seeds: seeds, lookupHost: func(_ context.Context, host string) ([]netip.Addr, error) {
		switch i := slices.Index([]string{"n1", "n2", "n3"}, host); {
		case i == index || host == "localhost":
			host = "127.0.1.1"
		case i >= 0:
			host = netip.MustParseAddrPort(addressOf(i)).Addr().String()
		}
		ip, err := netip.ParseAddr(host)
		return []netip.Addr{ip}, err
	}}
}

func TestNodesRecognizeTheirLoopbackAlias(t *testing.T) {
	for _, seeds := range [][]string{{"n1:9000"}, {"n1:9000", "n2:9000", "n3:9000"}} {
		simulate(t, 0, func(w *world) {
			for i := range 3 {
				w.add(withLoopbackAlias(i, seeds...))
			}
			w.requireOneCluster()
		})
	}
}

func TestNodeWaitsForOtherLoopbackSeeds(t *testing.T) {
	for _, seed := range []string{"n1:9001", "localhost:9000", "127.0.1.1:9000"} {
		simulate(t, 0, func(w *world) {
			w.add(withLoopbackAlias(0, seed))
			w.requireNoCluster()
		})
	}
}

func TestNodeJoinsAMemberAtItsLoopbackAlias(t *testing.T) {
	simulate(t, 0, func(w *world) {
		w.add(&machine{address: "127.0.1.1:9000"})
		w.add(withLoopbackAlias(1, "n2:9000"))
		w.requireOneCluster()
	})
}

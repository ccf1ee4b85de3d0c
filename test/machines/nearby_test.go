//go:build e2e

package machines_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/machines"
)

// Machines on one switch need no seeds. A machine that finds no other keeps waiting, because the
// network may be dropping its queries.
func TestNodesOnOneNetworkFindEachOther(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	m.Launch(0, "--join", "mdns")
	m.Await(patience, "the first says that it is alone", func() error {
		if log := m.Node(0).Log(); !strings.Contains(log, "no other node responded on this network") {
			return errors.New(log)
		}
		return nil
	})
	m.Launch(1, "--join", "mdns")
	m.Launch(2, "--join", "MDNS")
	m.AwaitMembers(patience)
	m.AwaitWrites(patience)
}

// Firewalls allow multicast DNS by a rule for its group and port. They allow unicast responses by
// connection tracking, which does not match responses to a multicast query.
func TestNodesFindEachOtherBehindFirewalls(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	const node, multicastDNS = "meta l4proto { tcp, udp } th dport 9000", "ip daddr 224.0.0.251 udp dport 5353"
	m.Close(0, node)
	m.Launch(0, "--join", "mdns")
	m.Await(patience, "the first says that its firewall is in the way", func() error {
		if log := m.Node(0).Log(); !strings.Contains(log, "a firewall on this machine drops UDP to port 5353 (multicast DNS) on eth0") {
			return errors.New(log)
		}
		return nil
	})
	m.Open(0)
	for i := range m.Nodes() {
		m.Close(i, node, multicastDNS)
		if i > 0 {
			m.Launch(i, "--join", "mdns")
		}
	}
	m.AwaitMembers(patience)
	m.AwaitWrites(patience)
}

//go:build e2e

package machines_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/machines"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// patience is the timeout for steps that normally take a few seconds.
const patience = time.Minute

// Each case is a temporary fault. Writes must succeed again without intervention.
func TestNodesGoOnWhenTheCauseHasGone(t *testing.T) {
	t.Parallel()
	for _, s := range []machines.Story{
		{
			Name:  "a firewall is opened later",
			Begin: func(m *machines.Machines) { m.Start(0); m.Close(2); m.Launch(1); m.Launch(2) },
			Mend:  func(m *machines.Machines) { m.Open(2) },
		},
		{
			Name:   "after a power cut the switch is slower than the nodes",
			Break:  powerCut,
			Status: "n0 cannot reach n1 and n2: its own machine has no network",
			Mend:   func(m *machines.Machines) { plug(m, 0) },
		},
		{
			Name: "one machine after the other gets another address",
			Break: func(m *machines.Machines) {
				m.Unplug(2)
				m.AwaitStatus(2, "n2 cannot reach n0 and n1: its own machine has no network")
			},
			Status: "the address is wrong, or the machine is off",
			Mend: func(m *machines.Machines) {
				for _, i := range []int{2, 1, 0} {
					m.Unplug(i)
					m.Plug(i, address(100+i))
					m.AwaitMembers(patience)
				}
			},
		},
		{
			Name:  "all get another address at once, and the names after --join follow",
			Begin: startByName,
			Mend:  func(m *machines.Machines) { unplug(m); plug(m, 100); name(m) },
		},
		{
			Name:  "one interface more, and a restart",
			Break: func(m *machines.Machines) { addDocker(m); restart(m) },
			Mend:  func(*machines.Machines) {},
		},
		{
			Name:  "two networks from the start, and a restart",
			Begin: func(m *machines.Machines) { addDocker(m); m.StartAll() },
			Break: restart,
			Mend:  func(*machines.Machines) {},
		},
	} {
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			s.Run(t)
		})
	}
}

// powerCut starts all nodes before their machines have an address. As members they need no --join.
func powerCut(m *machines.Machines) {
	for _, n := range m.Nodes() {
		n.Kill()
	}
	unplug(m)
	m.Cluster.StartAll()
	m.Throughout(2*time.Second, "a search in vain", func() error {
		if m.Node(0).Put("foo", "bar").Status == 201 {
			return errors.New("a node without a network takes a write")
		}
		return nil
	})
}

func unplug(m *machines.Machines) {
	for i := range m.Nodes() {
		m.Unplug(i)
	}
}

// plug gives the machines consecutive addresses, starting at address(after).
func plug(m *machines.Machines, after int) {
	for i := range m.Nodes() {
		m.Plug(i, address(after+i))
	}
}

func address(i int) string { return fmt.Sprintf("10.77.0.%d", i+1) }

// name lets all machines resolve the names of the others.
func name(m *machines.Machines) {
	var hosts strings.Builder
	for _, n := range m.Nodes() {
		fmt.Fprintln(&hosts, n.Host, n.Name)
	}
	for i := range m.Nodes() {
		m.Names(i, hosts.String())
	}
}

func startByName(m *machines.Machines) {
	name(m)
	for i := range m.Nodes() {
		m.Launch(i, "--join", "n0,n1,n2")
	}
	m.AwaitMembers(patience)
}

// addDocker gives all machines a public address and that of Docker, which is private and the same
// everywhere.
func addDocker(m *machines.Machines) {
	for i := range m.Nodes() {
		m.AddDocker(i)
		if !m.Node(i).Running() {
			m.Unplug(i)
			m.Plug(i, fmt.Sprintf("192.0.2.%d", i+1))
		}
	}
}

// restart is the rolling restart in the documentation, without --join.
func restart(m *machines.Machines) {
	for _, n := range m.Nodes() {
		n.Restart()
		m.AwaitMembers(patience)
	}
}

// A node with seeds joins only their cluster, even if another cluster with the same secret and name
// looks for a member at its address.
func TestWhoGetsTheAddressOfADeadMemberIsLeftAlone(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	m.StartAll()
	a, b, heir := m.Node(0), m.Node(1), m.Node(2)
	heir.Kill()
	m.AwaitState(patience, "failed", heir)
	heir.Wipe()
	heir.Name = "staging1"
	m.Launch(2, "--join", address(200))
	heir.AwaitResponse(patience)
	m.Throughout(8*time.Second, "two clusters", func() error { // the others dial every five seconds
		seen, err := heir.Members()
		if err == nil && len(seen.Members) != 1 {
			err = fmt.Errorf("%s sees %s", heir, seen)
		}
		for _, n := range []*cluster.Node{a, b} {
			seen, theirs := n.Members()
			if theirs == nil && (seen.Known != 3 || len(seen.Members) != 3) {
				theirs = fmt.Errorf("%s sees %s", n, seen)
			}
			err = errors.Join(err, theirs)
		}
		return err
	})
}

// The configured address, interface or host name may become usable only once the network is up.
func TestANodeWaitsForTheAddressThatItWasGiven(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	m.Start(0)
	for i, args := range [][]string{{"--bind", m.Node(1).Host}, {"--advertise", "eth0"}} {
		m.Unplug(i + 1)
		m.Launch(i+1, append(args, "--join", m.Node(0).Host)...)
	}
	m.Await(patience, "both say what they wait for", func() error {
		for i, want := range []string{"cannot assign requested address", "interface eth0 has no address yet"} {
			if log := m.Node(i + 1).Log(); !strings.Contains(log, "is not available yet; waiting") || !strings.Contains(log, want) {
				return fmt.Errorf("n%d says %q", i+1, log)
			}
		}
		return nil
	})
	m.Plug(1, "")
	m.Plug(2, "")
	m.AwaitState(patience, "alive", m.Node(1), m.Node(0))
	m.AwaitState(patience, "alive", m.Node(2), m.Node(0))
}

// Debian maps a machine's own name to 127.0.1.1 in /etc/hosts. Other machines resolve the name to
// its real address.
func TestAMachinesOwnNameMayMeanLoopback(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	for i, n := range m.Nodes() {
		var hosts strings.Builder
		for j, other := range m.Nodes() {
			if ip := other.Host; i != j {
				fmt.Fprintln(&hosts, ip, other.Name)
			}
		}
		m.Names(i, hosts.String()+"127.0.1.1 "+n.Name+"\n")
		m.Launch(i, "--advertise", n.Name, "--join", "n0,n1,n2")
	}
	allAlive := func() error {
		for _, n := range m.Nodes() {
			if seen, err := n.Members(); err != nil || seen.Alive != 3 {
				return fmt.Errorf("%s sees %s (%v)", n, seen, err)
			}
		}
		return nil
	}
	m.Await(patience, "all alive", allAlive)
	// This is longer than gossip needs to mark an unreachable node as failed.
	m.Throughout(6*time.Second, "all alive", allAlive)
}

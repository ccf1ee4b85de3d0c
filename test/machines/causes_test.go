//go:build e2e

package machines_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/machines"
	"github.com/protocol7/snakes/test/support/cluster"
)

// cause is a network problem that firewall rules simulate on the third machine.
type cause struct {
	name  string
	rules string // nft rules for the chains "in" and "out"
	says  string // the output of `snakes status` on the first machine
}

// begin causes the problem.
func (c cause) begin(t *testing.T, m *machines.Machines) {
	t.Helper()
	cluster.NeedPrograms(t, "nft")
	m.On(2, "nft", "add table inet c; add chain inet c in { type filter hook input priority 0; }; "+
		"add chain inet c out { type filter hook output priority 0; }; add rule inet c in iif lo accept; add rule inet c out oif lo accept; "+c.rules)
}

// awaitEnd removes the problem and waits until status is OK again.
func (c cause) awaitEnd(t *testing.T, m *machines.Machines) {
	t.Helper()
	m.On(2, "nft", "delete table inet c")
	awaitOK(m, c.name+" is over")
}

func awaitOK(m *machines.Machines, why string) {
	m.Await(time.Minute, "status OK: "+why, func() error {
		out, err := status(m, 0)
		if err != nil || !strings.HasPrefix(out, "OK") {
			return fmt.Errorf("got %w: %s", err, out)
		}
		return nil
	})
}

func status(m *machines.Machines, i int) (string, error) {
	return m.Node(i).Exec(m.Program(), "status")
}

// Status names the cause of a broken link while it lasts, on the isolated machine too, and stops
// naming it afterwards.
func TestStatusNamesWhatKeepsMachinesFromEachOther(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	m.Start(0)
	closed := cause{
		"a firewall", "add rule inet c in ct state established,related accept; add rule inet c in meta l4proto { tcp, udp } drop",
		"n0 and n1 cannot reach n2 at 10.77.0.3:9000: connections time out, so a firewall",
	}
	closed.begin(t, m)
	m.Launch(1)
	m.Launch(2)
	m.AwaitStatus(0, closed.says)
	m.Await(time.Minute, "the newcomer says why it is not ready", func() error {
		ready := m.Node(2).Do("GET", "/-/ready", "")
		if !strings.Contains(ready.Body, "[!] n0 cannot reach this node at 10.77.0.3:9000: connections time out") {
			return fmt.Errorf("it says %d %s", ready.Status, ready.Body)
		}
		return ready.Expect(503)
	})

	// The node was never promoted, so status does not advise waiting for it.
	m.Node(2).Kill()
	m.AwaitStatus(0, "n2, which has not become a member yet, failed at")
	m.On(0, m.Program(), "forget", "n2", "--yes")
	awaitOK(m, "the newcomer was forgotten")
	m.On(2, "nft", "delete table inet c")
	m.Node(2).Start("--join", m.Node(0).Host) // it rejoins as a new node automatically
	m.AwaitMembers(time.Minute)

	// Otherwise the kernel leaves segmentation to the interface.
	for i := range m.Nodes() {
		m.On(i, "ip", "link", "set", "eth0", "gso_max_segs", "1")
	}
	for _, c := range []cause{
		{
			"a tunnel", "add rule inet c in meta length > 1300 drop; add rule inet c out meta length > 1300 drop",
			"n0 and n1 cannot reach n2 at 10.77.0.3:9000: small packets arrive but full-size packets are lost",
		},
	} {
		c.begin(t, m)
		m.AwaitStatus(0, c.says)
		c.awaitEnd(t, m)
	}
}

// To the nodes that a firewall refuses, the machine looks as if its process had exited.
func TestAMemberIsKeptThatRefusesOneOfTheOthers(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	m.StartAll()
	c := cause{
		"a refusal", "add rule inet c in ip saddr 10.77.0.1 meta l4proto tcp reject with tcp reset; add rule inet c in ip saddr 10.77.0.1 drop",
		"n0 cannot reach n2 at 10.77.0.3:9000: the connection is refused, so the node is not running or a firewall rejects it",
	}
	c.begin(t, m)
	m.AwaitStatus(0, c.says)
	m.Throughout(3*time.Second, "n2 is not given up", func() error {
		all, err := m.Node(0).Members()
		// The state changes from alive to suspect.
		if n2, _ := all.Find(m.Node(2)); err != nil || n2.State != "suspect" && n2.State != "alive" {
			return fmt.Errorf("n0 sees %s (%w)", all, err)
		}
		return nil
	})
	if _, err := m.Node(0).Do("DELETE", "/-/members/n2?force=1", "").ExpectProblem(409, "conflict"); err != nil {
		t.Error(err)
	}
	c.awaitEnd(t, m)
}

package membership_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/membertest"
)

// hostNamed gives a node a name that counts as derived from its host name.
func hostNamed(name string) option {
	return func(n *node) { n.config.Name, n.config.NameFromHost = name, true }
}

// own is the name of a node if others have the same host name.
func own(n *node) string { return n.config.Name + "-" + n.id[:6] }

// awaitNames waits until all nodes have these names for the members, and for themselves.
func awaitNames(t *testing.T, names map[*node]string) {
	t.Helper()
	var all []string
	var nodes []*node
	for n, name := range names {
		all, nodes = append(all, name+"=alive"), append(nodes, n)
	}
	slices.Sort(all)
	await(t, "3: "+strings.Join(all, " "), nodes...)
	for n, name := range names {
		if got := n.Name(); got != name {
			t.Errorf("%s calls itself %s", name, got)
		}
	}
}

// Machines made from one image have the same host name. The first node keeps it, and no name
// changes later.
func TestNodesWithTheSameHostNameGetUniqueNames(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, hostNamed("debian-9000"))
		b := net.start(t, hostNamed("debian-9000"), seedsOf(a))
		c := net.start(t, hostNamed("debian-9000"), seedsOf(a))
		awaitNames(t, map[*node]string{a: "debian-9000", b: own(b), c: own(c)})

		b.stop()
		b = net.start(t, hostNamed("debian-9000"), data(b), at(b.address))
		if got := b.Name(); got != own(b) {
			t.Errorf("after a restart it is called %s, before %s", got, own(b))
		}
		awaitNames(t, map[*node]string{a: "debian-9000", b: own(b), c: own(c)})
	})
}

func TestChosenNameStays(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, hostNamed("debian"))
		b := net.start(t, named("debian"), seedsOf(a))
		c := net.start(t, named("debian"), seedsOf(a))
		awaitNames(t, map[*node]string{a: own(a), b: "debian", c: "debian"})
	})
}

// The first machine is off when the third one joins. The third must not be mistaken for the first
// with a new disk.
func TestMachineWithTheSameHostNameReplacesNoNode(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, hostNamed("localhost"))
		b := net.start(t, hostNamed("localhost"), seedsOf(a))
		c := net.start(t, named("c"), seedsOf(a))
		awaitNames(t, map[*node]string{a: "localhost", b: own(b), c: "c"})
		a.kill()
		await(t, "3: c=alive "+own(b)+"=alive localhost=failed", b)
		d := net.start(t, hostNamed("localhost"), seedsOf(b))
		both := []string{own(b) + "=alive", own(d) + "=alive"}
		slices.Sort(both)
		await(t, "4: c=alive "+strings.Join(both, " ")+" localhost=failed", b, d)
	})
}

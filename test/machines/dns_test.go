//go:build e2e

package machines_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/test/machines"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestNewMachineBehindTheSeedNameJoins(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	seed := m.Node(0)
	pointNameAtSeed := func() {
		for i := range m.Nodes() {
			m.Names(i, seed.Host+" seed\n")
		}
	}
	pointNameAtSeed()
	m.Cluster.StartAll("--join", "seed")
	m.AwaitMembers(patience)
	cluster.Must(t, m.Node(1).Retry("PUT", "/key", "old").Expect(201))

	seed.Kill()
	seed.Wipe()
	m.Unplug(0)
	m.Plug(0, address(50))
	pointNameAtSeed()
	m.AwaitState(patience, "failed", seed)
	m.Start(0, "--join", "seed")
	cluster.Must(t, seed.Retry("GET", "/key", "").Expect(200, "old"))
	m.AwaitMembers(patience)
}

func TestClusterFormsAlthoughSeedNamesHaveUnusableAddresses(t *testing.T) {
	t.Parallel()
	for _, problem := range []string{"unroutable IPv6", "loopback alias"} {
		t.Run(problem, func(t *testing.T) {
			t.Parallel()
			// With a secret, the nodes listen on all addresses of both families, and otherwise only on their own.
			m := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces, Secret: problem == "unroutable IPv6"})
			for i, n := range m.Nodes() {
				var hosts string
				for j, other := range m.Nodes() {
					switch {
					case problem == "unroutable IPv6":
						hosts += fmt.Sprintf("%s n%d\n2001:db8::%[2]d n%[2]d\n", other.Host, j)
					case i == j:
						hosts += fmt.Sprintf("127.0.1.1 n%d\n", j)
					default:
						hosts += fmt.Sprintf("%s n%d\n", other.Host, j)
					}
				}
				n.Hosts = filepath.Join(t.TempDir(), "hosts")
				cluster.Must(t, os.WriteFile(n.Hosts, []byte(hosts), 0o644))
				n.Launch("--join", "n0,n1,n2")
			}
			m.AwaitMembers(patience)
			cluster.Must(t, m.Node(0).Retry("PUT", "/key?w=all", "v").Expect(201))
		})
	}
}

func TestMembersReconnectWhileTheirNamesDoNotResolve(t *testing.T) {
	t.Parallel()
	m := machines.New(t)
	name(m)
	for i, n := range m.Nodes() {
		m.Launch(i, "--advertise", n.Name, "--join", "n0,n1,n2", "--cluster-size", "3")
	}
	awaitStates := func(state string) {
		for _, n := range m.Nodes() {
			m.AwaitState(patience, state, n)
		}
	}
	awaitStates("alive")
	for i := range m.Nodes() {
		m.Names(i, "")
	}
	m.Cut([]int{0}, []int{1}, []int{2})
	awaitStates("failed")
	m.Heal()
	awaitStates("alive")
	for _, n := range m.Nodes() {
		cluster.Must(t, n.Retry("PUT", "/"+n.Name+"?w=all", "v").Expect(201))
	}
}

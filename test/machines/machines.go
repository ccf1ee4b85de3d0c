package machines

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	// startTime limits the time for forming a cluster, and for "snakes status" to report a problem.
	startTime = time.Minute
	// recovery is how long each node may take to accept a write after the repair.
	recovery = 15 * time.Second
)

// Machines are three machines on a switch, with a node on each.
type Machines struct {
	*cluster.Cluster
	t testing.TB
}

// New returns three machines without running nodes.
func New(t testing.TB) *Machines {
	t.Helper()
	options := cluster.Options{Nodes: 3, Network: cluster.Namespaces, Secret: true, ClusterName: "snakes"}
	return &Machines{cluster.New(t, options), t}
}

// Program returns the path of the snakes binary.
func (m *Machines) Program() string {
	m.t.Helper()
	return cluster.Binary(m.t)
}

// StartAll starts the first node, then the others, which join it, and waits until all are members.
func (m *Machines) StartAll() {
	m.t.Helper()
	m.Start(0)
	m.Launch(1)
	m.Launch(2)
	m.AwaitMembers(startTime)
}

// Start is like Launch, but waits until the node responds.
func (m *Machines) Start(i int, args ...string) {
	m.t.Helper()
	m.Launch(i, args...)
	m.Node(i).AwaitResponse(startTime)
}

// Launch starts the node on machine i and returns immediately. Without args, all nodes but the
// first get --join and the address of the first machine, as in the quickstart.
func (m *Machines) Launch(i int, args ...string) {
	m.t.Helper()
	if len(args) == 0 && i > 0 {
		args = []string{"--join", m.Node(0).Host}
	}
	m.Node(i).Launch(args...)
}

// On runs a program on machine i and returns its output. It fails the test if the program fails.
func (m *Machines) On(i int, program string, args ...string) string {
	m.t.Helper()
	out, err := m.Node(i).Exec(program, args...)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// Unplug removes the address of machine i, as while a cable is out or before DHCP assigns one.
func (m *Machines) Unplug(i int) {
	m.t.Helper()
	m.On(i, "ip", "address", "flush", "dev", "eth0")
}

// Plug gives machine i an address in the network of the switch, 10.77.0.0/24. An empty address
// means the one that the machine had.
func (m *Machines) Plug(i int, address string) {
	m.t.Helper()
	if address != "" {
		m.Node(i).Host = address
	}
	m.On(i, "ip", "address", "add", m.Node(i).Host+"/24", "dev", "eth0")
}

// AddDocker adds a network interface to machine i, with the address that Docker uses on all
// machines.
func (m *Machines) AddDocker(i int) {
	m.t.Helper()
	m.On(i, "ip", "link", "add", "docker0", "type", "bridge")
	m.On(i, "ip", "address", "add", "172.17.0.1/16", "dev", "docker0")
	m.On(i, "ip", "link", "set", "docker0", "up")
}

// Names makes machine i resolve the names in hosts, which has the format of /etc/hosts. The first
// call takes effect when the node next starts, and later calls immediately.
func (m *Machines) Names(i int, hosts string) {
	m.t.Helper()
	n := m.Node(i)
	if n.Hosts == "" {
		n.Hosts = filepath.Join(m.t.TempDir(), "hosts")
	}
	if err := os.WriteFile(n.Hosts, []byte("127.0.0.1 localhost\n"+hosts), 0o644); err != nil {
		m.t.Fatal(err)
	}
}

// Close adds a firewall to machine i that drops all connections from other machines, except those
// that match a rule of nft in accepted, such as "udp dport 5353".
func (m *Machines) Close(i int, accepted ...string) {
	m.t.Helper()
	cluster.NeedPrograms(m.t, "nft")
	rules := "add table inet f; " +
		"add chain inet f in { type filter hook input priority 0; }; " +
		"add rule inet f in iif lo accept; " +
		"add rule inet f in ct state established,related accept; "
	for _, rule := range accepted {
		rules += "add rule inet f in " + rule + " accept; "
	}
	m.On(i, "nft", rules+"add rule inet f in meta l4proto { tcp, udp } drop")
}

// Open removes the firewall.
func (m *Machines) Open(i int) {
	m.t.Helper()
	m.On(i, "nft", "delete table inet f")
}

// AwaitWrites waits until each node has accepted a write at the default level, and fails the test
// after d.
func (m *Machines) AwaitWrites(d time.Duration) {
	m.t.Helper()
	began := time.Now()
	m.Await(d, "writes at every node", func() error {
		var errs []error
		for _, n := range m.Nodes() {
			errs = append(errs, n.Put("at"+n.Name, fmt.Sprint(time.Now())).Expect(201))
		}
		return errors.Join(errs...)
	})
	m.t.Logf("writes pass after %v", time.Since(began).Round(100*time.Millisecond))
}

// AwaitStatus waits until `snakes status` on machine i prints text.
func (m *Machines) AwaitStatus(i int, text string) {
	m.t.Helper()
	m.Await(startTime, fmt.Sprintf("status of n%d with %q", i, text), func() error {
		out, err := m.Node(i).Exec(cluster.Binary(m.t), "status")
		if strings.Contains(out, text) {
			return nil // its exit code may be that of a failure
		}
		return fmt.Errorf("got %q (%v)", out, err)
	})
}

// Story is a test case, see the package documentation.
type Story struct {
	Name string
	// Begin starts the nodes; nil means StartAll.
	Begin func(*Machines)
	// Break causes the problem, and may be nil. Mend repairs it.
	Break, Mend func(*Machines)
	// Status is text that `snakes status` must print on the first machine before Mend. If it is
	// empty, the command is not run.
	Status string
}

// Run runs the test case. It fails the test if a node accepts no write 15 s after Mend, or was
// restarted.
func (s Story) Run(t testing.TB) {
	t.Helper()
	m := New(t)
	if s.Begin != nil {
		s.Begin(m)
	} else {
		m.StartAll()
	}
	if s.Break != nil {
		s.Break(m)
	}
	if s.Status != "" {
		m.AwaitStatus(0, s.Status)
	}
	var before []int
	for _, n := range m.Nodes() {
		before = append(before, n.PID())
	}
	s.Mend(m)
	m.AwaitWrites(recovery)
	for i, n := range m.Nodes() {
		if n.PID() != before[i] {
			t.Errorf("%s was restarted during the repair", n)
		}
	}
}

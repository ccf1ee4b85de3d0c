package cluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Network selects how nodes reach each other.
type Network int

const (
	// Loopback gives each node its own port on 127.0.0.1. It works everywhere.
	Loopback Network = iota

	// Namespaces gives each node its own network stack, port 9000, and an address 10.77.0.x that
	// only its cluster can reach. Cut and Heal need it. Nodes are started with --bind ADDRESS
	// --insecure. It requires Linux, root and iproute2; without them, the test is skipped, or fails
	// with CI=true.
	Namespaces

	// Relayed is like Namespaces, but all packets pass through the test process. Shape needs it. It
	// also requires TUN devices, and uses more CPU time.
	Relayed
)

// Link describes the faults of the packets from one node to another. The zero Link delivers all
// packets immediately.
type Link struct {
	// Each packet is delayed by Delay plus a random time of up to Jitter. Jitter also reorders
	// packets.
	Delay, Jitter time.Duration
	// Loss, Duplicated and Reordered are the shares of packets, from 0 to 1, that are lost, arrive
	// twice, or arrive after later ones.
	Loss, Duplicated, Reordered float64
	// MTU is the size in bytes of the largest packet that arrives; 0 means no limit.
	MTU int
	// NoUDP drops all UDP packets. NoGossip also drops memberlist's TCP connections. NoHTTP drops
	// all other TCP connections. The TCP handshake passes, because the first byte of data
	// identifies the protocol.
	NoUDP, NoGossip, NoHTTP bool
}

// startDeadline is how long a process may take to send its first response. It is generous, because
// tests of the startup time check that themselves.
const startDeadline = time.Minute

// Options configures a cluster. The zero value is a cluster without nodes.
type Options struct {
	// Nodes is the initial number of nodes. They are named n0, n1, ...
	Nodes int

	// Network selects how nodes reach each other, and how the test reaches them.
	Network Network

	// ClusterName is the --cluster flag of all nodes. If it is empty, a unique name is generated.
	ClusterName string

	// Unnamed starts nodes without --name, so that they choose their own names.
	Unnamed bool

	// Secret gives the nodes a shared secret and no --bind, as in production. Each node listens on
	// all addresses of its namespace, and detects the address to advertise. The test connects to
	// 127.0.0.1 in the namespace. Secret does not work on Loopback. Without Password, the nodes
	// also get --open-to-clients, which has no effect if the test adds a token file.
	Secret bool

	// Protected gives the nodes a secret, a token file and a TLS certificate, which Node.Do and
	// Node.Exec then use. It works only on Loopback.
	Protected bool
	// Password gives the nodes an admin token, which Node.Do and Node.Exec then use. It needs Secret.
	Password bool

	// Args are added to the command line of each node.
	Args []string

	// Binary is the executable of the nodes; by default it is built from ./cmd/snakes. Env is added
	// to its environment.
	Binary string
	Env    []string

	// Memory is the memory limit of each node in bytes, enforced by a control group; 0 means no
	// limit. The test fails if the kernel kills a node for exceeding it. It requires Linux and
	// root; without them, the test is skipped, or fails with CI=true.
	Memory int64
}

// Cluster is a set of nodes, each of which may or may not be running. Its methods must be called
// from the test's goroutine.
type Cluster struct {
	clientTLS *tls.Config // nil without Options.Protected

	t       testing.TB
	options Options
	dir     string
	nodes   []*Node
	network *virtualNetwork // nil on loopback
}

var clusterCount atomic.Int64

// Start starts a cluster on loopback, in which all nodes join the first, and waits until each node
// sees all of them alive. The nodes are killed when the test finishes.
func Start(t testing.TB, nodes int) *Cluster {
	t.Helper()
	c := New(t, Options{Nodes: nodes})
	c.Start()
	return c
}

// New creates a cluster without starting its nodes. Nodes that are started later are killed when
// the test finishes.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.ClusterName == "" {
		o.ClusterName = fmt.Sprintf("t%d-%d", os.Getpid(), clusterCount.Add(1))
	}
	c := &Cluster{t: t, options: o, dir: t.TempDir()}
	if o.Network != Loopback {
		w, err := newVirtualNetwork(o.Network)
		if err != nil {
			SkipMissing(t, "this test partitions networks and requires %v", err)
		}
		c.network = w
	}
	t.Cleanup(c.close)
	TrackSources(t)
	if o.Binary == "" {
		c.options.Binary = Binary(t)
	}
	if o.Secret {
		if out, err := exec.Command(c.options.Binary, "secret", c.secretFile()).CombinedOutput(); err != nil {
			t.Fatalf("generate a secret: %v\n%s", err, out)
		}
	}
	if o.Password {
		c.options.Env = append([]string{"SNAKES_PASSWORD=" + adminToken}, o.Env...)
	}
	if o.Protected {
		c.protect()
	}
	for range o.Nodes {
		c.AddNode()
	}
	return c
}

func (c *Cluster) secretFile() string { return filepath.Join(c.dir, "secret.txt") }

// AddNode adds a node with an empty data directory and its own address, but does not start it. args
// are added to its command line.
func (c *Cluster) AddNode(args ...string) *Node {
	c.t.Helper()
	i := len(c.nodes)
	name := fmt.Sprintf("n%d", i)
	n := &Node{
		cluster: c,
		Host:    "127.0.0.1",
		Port:    9000,
		Data:    filepath.Join(c.dir, name),
		Args:    args,
		logPath: filepath.Join(c.dir, name+".log"),
	}
	if !c.options.Unnamed {
		n.Name = name
	}
	var err error
	if c.network != nil {
		n.namespace, n.Host, err = c.network.addNode()
	} else {
		n.Port, err = processPorts.allocate()
	}
	if err != nil {
		c.t.Fatalf("add node %s: %v", name, err)
	}
	if c.options.Memory > 0 {
		n.group, err = newMemoryGroup(c.options.ClusterName+"-"+name, c.options.Memory)
		if err != nil {
			SkipMissing(c.t, "this test limits memory and requires %v", err)
		}
	}
	n.client = newClient(n.dial)
	n.client.Transport.(*http.Transport).TLSClientConfig = c.clientTLS.Clone()
	c.nodes = append(c.nodes, n)
	return n
}

// Node returns the node with the zero-based index i.
func (c *Cluster) Node(i int) *Node { return c.nodes[i] }

// Nodes returns all nodes, whether or not they are running.
func (c *Cluster) Nodes() []*Node { return slices.Clone(c.nodes) }

// Running returns the nodes whose process has not exited, including frozen ones.
func (c *Cluster) Running() []*Node {
	return slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return !n.Running() })
}

// Start starts the first node, then all others, which join it, and waits until each node sees all
// of them alive.
func (c *Cluster) Start() {
	c.t.Helper()
	c.nodes[0].Start()
	for _, n := range c.nodes[1:] {
		n.Launch("--join", c.nodes[0].Addr())
	}
	for _, n := range c.nodes[1:] {
		n.AwaitResponse(startDeadline)
	}
	c.AwaitMembers(time.Minute)
}

// StartAll starts all stopped nodes with args added to their command lines, and waits until each
// responds. It does not add --join.
func (c *Cluster) StartAll(args ...string) {
	c.t.Helper()
	var started []*Node
	for _, n := range c.nodes {
		if !n.Running() {
			n.Launch(args...)
			started = append(started, n)
		}
	}
	for _, n := range started {
		n.AwaitResponse(startDeadline)
	}
}

// Cut partitions the network until Heal is called, by dropping all packets between the sides. Each
// side lists node indexes, and nodes that are not listed still reach all others. Connections time
// out instead of failing. Cuts accumulate. Cut does not work on Loopback.
func (c *Cluster) Cut(sides ...[]int) {
	c.t.Helper()
	c.requireNetwork("Cut")
	for s, side := range sides {
		for o, other := range sides {
			if s == o {
				continue
			}
			for _, from := range side {
				for _, to := range other {
					if err := c.network.block(from, to); err != nil {
						c.t.Fatalf("cut n%d from n%d: %v", from, to, err)
					}
				}
			}
		}
	}
}

// CutOneWay drops all packets from one node to another until Heal, but none in the other direction.
// It does not work on Loopback.
func (c *Cluster) CutOneWay(from, to int) {
	c.t.Helper()
	c.requireNetwork("CutOneWay")
	if err := c.network.block(from, to); err != nil {
		c.t.Fatalf("cut the link from n%d to n%d: %v", from, to, err)
	}
}

// Shape sets the faults of the link from one node to another, until Heal is called. It only works
// with Relayed.
func (c *Cluster) Shape(from, to int, w Link) {
	c.t.Helper()
	if c.options.Network != Relayed {
		c.t.Fatal("Shape needs Options.Network = Relayed")
	}
	c.network.shape(from, to, w)
}

// Heal undoes all calls of Cut, CutOneWay and Shape.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.requireNetwork("Heal")
	if err := c.network.heal(); err != nil {
		c.t.Fatalf("heal the network: %v", err)
	}
}

func (c *Cluster) requireNetwork(method string) {
	c.t.Helper()
	if c.network == nil {
		c.t.Fatalf("%s needs Options.Network = Namespaces or Relayed", method)
	}
}

// close kills all nodes, and fails the test if one has crashed or exceeded its memory limit.
func (c *Cluster) close() {
	for _, n := range c.nodes {
		if err := n.killAtCleanup(); err != nil {
			c.t.Errorf("stop %s: %v", n, err)
		}
	}
	for _, n := range c.nodes {
		if n.group == "" {
			continue
		}
		killed, err := countMemoryKills(n.group)
		if err = errors.Join(err, removeControlGroup(n.group)); err != nil || killed > 0 {
			c.t.Errorf("%s was killed %d times for exceeding its memory limit of %d MiB; error: %v",
				n, killed, c.options.Memory>>20, err)
		}
	}
	for _, n := range c.nodes {
		for _, sign := range []string{"WARNING: DATA RACE", "\npanic: ", "\nfatal error: "} {
			if !n.Crashes && strings.Contains("\n"+n.Log(), sign) {
				c.t.Errorf("the log of %s contains %q", n, strings.TrimSpace(sign))
			}
		}
	}
	if c.t.Failed() {
		for _, n := range c.nodes {
			c.t.Logf("log of %s (%s):\n%s", n, n.describeState(), lastLines(n.Log(), 60))
		}
	}
	if c.network != nil {
		if err := c.network.close(); err != nil {
			c.t.Errorf("close the network: %v", err)
		}
	}
}

// lastLines returns the last lines of text, preceded by the number of omitted lines.
func lastLines(text string, lines int) string {
	all := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if cut := len(all) - lines; cut > 0 {
		all = append([]string{fmt.Sprintf("... %d lines omitted", cut)}, all[cut:]...)
	}
	return strings.Join(all, "\n")
}

// Await calls the function [Await] with the cluster's test.
func (c *Cluster) Await(d time.Duration, what string, condition func() error) {
	c.t.Helper()
	Await(c.t, d, what, condition)
}

// Await polls condition until it returns nil. If that takes longer than d, it fails the test with
// the last error. what describes the expected state in the message.
func Await(t testing.TB, d time.Duration, what string, condition func() error) {
	t.Helper()
	start := time.Now()
	pause := 5 * time.Millisecond
	for {
		err := condition()
		if err == nil {
			return
		}
		if waited := time.Since(start); waited > d {
			t.Fatalf("timed out after %v waiting for %q: %v", waited.Round(time.Millisecond), what, err)
		}
		time.Sleep(pause)
		pause = min(pause*3/2, 100*time.Millisecond)
	}
}

// Throughout polls condition for d, and fails the test at the first error. what describes the
// expected state in the message.
func (c *Cluster) Throughout(d time.Duration, what string, condition func() error) {
	c.t.Helper()
	for start := time.Now(); time.Since(start) < d; time.Sleep(50 * time.Millisecond) {
		if err := condition(); err != nil {
			c.t.Fatalf("%q lasted only %v: %v", what, time.Since(start).Round(time.Millisecond), err)
		}
	}
}

// AwaitMembers waits until CheckMembers succeeds for the given nodes, by default all running nodes.
func (c *Cluster) AwaitMembers(d time.Duration, nodes ...*Node) {
	c.t.Helper()
	if len(nodes) == 0 {
		nodes = c.Running()
	}
	c.Await(d, fmt.Sprintf("%d members, all alive", len(nodes)), func() error { return CheckMembers(nodes...) })
}

// CheckMembers returns an error unless each of the nodes sees exactly these nodes as members, all
// alive, synced and at their addresses. The error describes each differing view.
func CheckMembers(nodes ...*Node) error {
	var errs []error
	for _, observer := range nodes {
		m, err := observer.Members()
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if m.Known != len(nodes) || m.Alive != len(nodes) || len(m.Members) != len(nodes) {
			errs = append(errs, fmt.Errorf("%s sees known=%d alive=%d, want %d of each: %s",
				observer, m.Known, m.Alive, len(nodes), m))
			continue
		}
		for _, n := range nodes {
			if got, ok := m.Find(n); !ok || got.State != "alive" || !got.Synced || got.Address != n.Addr() {
				errs = append(errs, fmt.Errorf("%s sees %s, want %s alive and synced at %s", observer, m, n, n.Addr()))
			}
		}
	}
	return errors.Join(errs...)
}

// AwaitState waits until each observer sees subject in the given state. The default observers are
// all other running nodes.
func (c *Cluster) AwaitState(d time.Duration, state string, subject *Node, observers ...*Node) {
	c.t.Helper()
	if len(observers) == 0 {
		observers = slices.DeleteFunc(c.Running(), func(n *Node) bool { return n == subject })
	}
	c.Await(d, fmt.Sprintf("%s is %s", subject, state), func() error {
		var errs []error
		for _, o := range observers {
			m, err := o.Members()
			if err != nil {
				errs = append(errs, err)
				continue
			}
			if got, ok := m.Find(subject); !ok || got.State != state {
				errs = append(errs, fmt.Errorf("%s sees %s", o, m))
			}
		}
		return errors.Join(errs...)
	})
}

// AwaitConverged waits until the given nodes, by default all running nodes, have equal digests.
func (c *Cluster) AwaitConverged(d time.Duration, nodes ...*Node) {
	c.t.Helper()
	if len(nodes) == 0 {
		nodes = c.Running()
	}
	c.Await(d, "equal digests", func() error {
		first, err := nodes[0].Digest()
		if err != nil {
			return err
		}
		for _, n := range nodes[1:] {
			d, err := n.Digest()
			if err != nil {
				return err
			}
			if d.Digest != first.Digest || d.Keys != first.Keys {
				return fmt.Errorf("%s has %d keys, digest %s; %s has %d keys, digest %s",
					nodes[0], first.Keys, first.Digest, n, d.Keys, d.Digest)
			}
		}
		return nil
	})
}

// Repeat calls do in a loop in a new goroutine, with a pause before each call. stop terminates the
// loop and waits for the last call to return.
func Repeat(pause time.Duration, do func()) (stop func()) {
	end := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-end:
				return
			case <-time.After(pause):
				do()
			}
		}
	})
	return func() {
		close(end)
		running.Wait()
	}
}

// Must fails the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

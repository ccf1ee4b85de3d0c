package cluster

import (
	"errors"
	"fmt"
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

	// Namespaces gives each node its own network stack, port 9000, and an address 10.77.0.x that only
	// its cluster can reach. Cut and Heal need it. Nodes are started with --bind ADDRESS --insecure.
	// It needs Linux, root and iproute2; without them, the test is skipped, or fails with CI=true.
	Namespaces

	// Relayed is Namespaces with a relay: all packets pass through the test process. Shape needs it.
	// It also needs TUN devices, and takes more processor time.
	Relayed
)

// Link describes what happens to the packets from one node to another. The zero Link delivers all
// of them at once.
type Link struct {
	// Delay is added to each packet, and a random time up to Jitter. With jitter, packets overtake
	// each other.
	Delay, Jitter time.Duration
	// Loss, Duplicated and Reordered are the shares of packets, from 0 to 1, that are lost, arrive
	// twice, or arrive after later ones.
	Loss, Duplicated, Reordered float64
	// MTU is the size in bytes of the largest packet that arrives; 0 means no limit.
	MTU int
	// NoUDP drops all UDP packets. NoGossip drops these and the TCP connections of memberlist. NoHTTP
	// drops all other TCP connections, from the first data on.
	NoUDP, NoGossip, NoHTTP bool
}

// startDeadline is how long a process may take until its first answer. It is generous: tests that
// measure the start check the time themselves.
const startDeadline = time.Minute

// Options declares a cluster. The zero value declares one without nodes.
type Options struct {
	// Nodes is the initial number of nodes. They are named n0, n1, ...
	Nodes int

	// Network selects how nodes reach each other, and how the test reaches them.
	Network Network

	// ClusterName is --cluster of all nodes; empty means a unique name.
	ClusterName string

	// Unnamed starts nodes without --name, so that they choose their own names.
	Unnamed bool

	// Secret gives the nodes a shared secret and no --bind, as on real machines: each listens on all
	// addresses of its namespace and finds out under which address others reach it. The test uses
	// 127.0.0.1 in the namespace. It does not work on Loopback.
	Secret bool

	// Args are added to the command line of each node.
	Args []string

	// Binary is the program to run; empty means the one built from ./cmd/snakes. Env is added to its
	// environment.
	Binary string
	Env    []string

	// Memory limits the memory of each node, in bytes, by a control group; 0 means no limit. If the
	// kernel kills a node for it, the test fails. It needs Linux and root; without them, the test is
	// skipped, or fails with CI=true.
	Memory int64
}

// Cluster is a set of declared nodes, of which some run. Its methods must be called in the
// goroutine of the test.
type Cluster struct {
	t       testing.TB
	options Options
	dir     string
	nodes   []*Node
	network *virtualNetwork // nil on loopback
}

var clustersMade atomic.Int64

// Start starts a cluster on loopback, in which all nodes join the first, and returns when each node
// sees all of them alive. The nodes end with the test.
func Start(t testing.TB, nodes int) *Cluster {
	t.Helper()
	c := New(t, Options{Nodes: nodes})
	c.Start()
	return c
}

// New declares a cluster without starting nodes. Nodes that are started later end with the test.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.ClusterName == "" {
		o.ClusterName = fmt.Sprintf("t%d-%d", os.Getpid(), clustersMade.Add(1))
	}
	c := &Cluster{t: t, options: o, dir: t.TempDir()}
	if o.Network != Loopback {
		w, err := newVirtualNetwork(o.Network)
		if err != nil {
			SkipMissing(t, "this test cuts networks and lacks %v", err)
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
			t.Fatalf("make a secret: %v\n%s", err, out)
		}
	}
	for range o.Nodes {
		c.AddNode()
	}
	return c
}

func (c *Cluster) secretFile() string { return filepath.Join(c.dir, "secret.txt") }

// AddNode declares another node, with an empty data directory and its own address. args are added
// to its command line.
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
		c.t.Fatalf("declare node %s: %v", name, err)
	}
	if c.options.Memory > 0 {
		if n.group, err = newMemoryGroup(c.options.ClusterName+"-"+name, c.options.Memory); err != nil {
			SkipMissing(c.t, "this test limits memory and lacks %v", err)
		}
	}
	n.client = newClient(n.dial)
	c.nodes = append(c.nodes, n)
	return n
}

// Node returns the declared node with an index, from 0.
func (c *Cluster) Node(i int) *Node { return c.nodes[i] }

// Nodes returns all declared nodes, running or not.
func (c *Cluster) Nodes() []*Node { return slices.Clone(c.nodes) }

// Running returns the nodes whose process has not ended, including frozen ones.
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
		n.AwaitAnswer(startDeadline)
	}
	c.AwaitMembers(time.Minute)
}

// StartAll starts all nodes that do not run, with args added to their command lines, and waits
// until each answers. It adds no --join.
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
		n.AwaitAnswer(startDeadline)
	}
}

// Cut drops all packets between the sides, in both directions, until Heal. Each side lists the
// indexes of nodes. Connections see silence, not errors. Nodes on no side still reach all others.
// Cuts accumulate. It does not work on Loopback.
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
		c.t.Fatalf("cut the way from n%d to n%d: %v", from, to, err)
	}
}

// Shape sets what happens to the packets from one node to another, until Heal. It works only with
// Relayed.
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

// close ends all processes and fails the test if their logs show crashes.
func (c *Cluster) close() {
	for _, n := range c.nodes {
		if err := n.endProcess(); err != nil {
			c.t.Errorf("end %s: %v", n, err)
		}
	}
	for _, n := range c.nodes {
		if n.group == "" {
			continue
		}
		killed, err := countMemoryKills(n.group)
		if err = errors.Join(err, removeControlGroup(n.group)); err != nil || killed > 0 {
			c.t.Errorf("%s, which may have %d MiB of memory: killed %d times because it needed more, %v", n, c.options.Memory>>20, killed, err)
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

// lastLines returns the last lines of text, and how many it left out.
func lastLines(text string, lines int) string {
	all := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if cut := len(all) - lines; cut > 0 {
		all = append([]string{fmt.Sprintf("... %d lines before", cut)}, all[cut:]...)
	}
	return strings.Join(all, "\n")
}

// Await does what the function Await does. If it fails, the logs of all nodes follow, as in each
// failed test.
func (c *Cluster) Await(d time.Duration, what string, condition func() error) {
	c.t.Helper()
	Await(c.t, d, what, condition)
}

// Await calls condition until it returns nil. If that takes longer than d, it fails the test with
// the last error. what names the state in the message.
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
			t.Fatalf("no %q after %v: %v", what, waited.Round(time.Millisecond), err)
		}
		time.Sleep(pause)
		pause = min(pause*3/2, 100*time.Millisecond)
	}
}

// Throughout calls condition repeatedly for d, and fails the test at the first error. what names
// the state in the message.
func (c *Cluster) Throughout(d time.Duration, what string, condition func() error) {
	c.t.Helper()
	for start := time.Now(); time.Since(start) < d; time.Sleep(50 * time.Millisecond) {
		if err := condition(); err != nil {
			c.t.Fatalf("%q lasted only %v: %v", what, time.Since(start).Round(time.Millisecond), err)
		}
	}
}

// AwaitMembers waits until CheckMembers returns nil for nodes, or for all that run if none are
// given.
func (c *Cluster) AwaitMembers(d time.Duration, nodes ...*Node) {
	c.t.Helper()
	if len(nodes) == 0 {
		nodes = c.Running()
	}
	c.Await(d, fmt.Sprintf("%d members, all alive", len(nodes)), func() error { return CheckMembers(nodes...) })
}

// CheckMembers returns an error unless each of the nodes sees exactly these nodes as members, all
// alive and synced, at their addresses. The error has what each node sees instead.
func CheckMembers(nodes ...*Node) error {
	var errs []error
	for _, observer := range nodes {
		m, err := observer.Members()
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if m.Known != len(nodes) || m.Alive != len(nodes) || len(m.Members) != len(nodes) {
			errs = append(errs, fmt.Errorf("%s sees known=%d alive=%d, want %d of each: %s", observer, m.Known, m.Alive, len(nodes), m))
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

// AwaitState waits until each observer sees subject in state. Without observers, all other running
// nodes observe.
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

// AwaitConverged waits until the nodes, or all that run if none are given, have equal digests.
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

// Repeat calls do repeatedly, with a pause before each call, until the caller calls stop. stop
// waits for the last call to return.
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
	return func() { close(end); running.Wait() }
}

// Must fails the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

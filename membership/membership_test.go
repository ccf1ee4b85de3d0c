package membership_test

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

func TestMain(m *testing.M) {
	// A memberlist probe in progress only returns when it times out, which may be after Shutdown.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probe"))
}

// pace is the probe interval of the tests. It makes their clusters five times as fast as real ones.
const pace = 200 * time.Millisecond

// network connects the nodes of a test.
type network struct{ *membertest.Network }

func newNetwork() *network { return &network{membertest.NewNetwork()} }

// clusterName is the default name of clusters.
const clusterName = "test"

// node is one membership with its disk.
type node struct {
	*membertest.Node
	id, address string
	config      membership.Config
	disk        *disk
	unsynced    bool
}

// disk is a Storage in memory.
type disk struct {
	mu     sync.Mutex // guards values and fault
	values map[string][]byte
	fault  error
}

// fail makes all saves fail with err, or succeed if it is nil.
func (d *disk) fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault = err
}

func (d *disk) LoadState(name string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if value, saved := d.values[name]; saved {
		return value, nil
	}
	return nil, fs.ErrNotExist
}

func (d *disk) SaveState(name string, value []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault == nil {
		d.values[name] = slices.Clone(value)
	}
	return d.fault
}

func (d *disk) RemoveState(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault == nil {
		delete(d.values, name)
	}
	return d.fault
}

func (d *disk) copy() *disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &disk{values: maps.Clone(d.values)}
}

// split partitions the given nodes from all others until heal.
func (n *network) split(side ...*node) { n.Split(addresses(side...)...) }

func (n *network) heal() { n.Heal() }

// lose drops the messages for which the given function returns true.
func (n *network) lose(which func(message string) bool) { n.Lose(which) }

type option func(*node)

func named(name string) option { return func(n *node) { n.config.Name = name } }
func seeds(addresses ...string) option {
	return func(n *node) { n.config.Seeds = addresses }
}
func data(of *node) option       { return func(n *node) { n.id, n.disk = of.id, of.disk } }
func copied(of *node) option     { return func(n *node) { n.id, n.disk = of.id, of.disk.copy() } }
func at(address string) option   { return func(n *node) { n.address = address } }
func cluster(name string) option { return func(n *node) { n.config.Cluster = name } }
func unsynced() option           { return func(n *node) { n.unsynced = true } }
func seedsOf(nodes ...*node) option {
	return seeds(addresses(nodes...)...)
}

func addresses(nodes ...*node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.address)
	}
	return all
}

// start runs a node until the test ends or the node is stopped or killed.
func (n *network) start(t *testing.T, options ...option) *node {
	t.Helper()
	one := &node{id: membertest.RandomID(), disk: &disk{values: map[string][]byte{}}}
	one.config = membership.Config{
		Cluster: clusterName, Version: "test", ProbeInterval: pace, RejoinEvery: 4 * pace, BootstrapAfter: 4 * pace, SettleFor: pace,
	}
	for _, option := range options {
		option(one)
	}
	one.config.ID, one.config.Address, one.config.Storage = one.id, one.address, one.disk
	if testing.Verbose() && one.config.Logger == nil {
		one.config.Logger = hclog.New(&hclog.LoggerOptions{Name: one.config.Name, Level: hclog.Info, Output: logTo{t}})
	}
	var err error
	if one.Node, err = n.Start(one.config, !one.unsynced); err != nil {
		t.Fatal(err)
	}
	one.config, one.address = one.Config, one.Config.Address
	t.Cleanup(one.kill)
	return one
}

// restart starts a stopped or killed node again, with its data and at its address.
func (n *network) restart(t *testing.T, ended *node, options ...option) *node {
	t.Helper()
	return n.start(t, append([]option{named(ended.config.Name), data(ended), at(ended.address)}, options...)...)
}

// reopen creates a membership from the data of a stopped node, for a cluster of another name.
func (n *node) reopen(cluster string) (*membership.Membership, error) {
	config := n.config
	config.Cluster = cluster
	return membership.New(config)
}

// logTo writes log lines to a test.
type logTo struct{ t *testing.T }

func (l logTo) Write(b []byte) (int, error) {
	l.t.Log(strings.TrimSpace(string(b)))
	return len(b), nil
}

// kill simulates a crash, which notifies no other node.
func (n *node) kill() { n.Kill() }

// stop shuts the node down gracefully.
func (n *node) stop() { n.Close() }

func (n *node) hello() membership.Hello { return n.Hello() }

func randomID() string { return membertest.RandomID() }

// picture returns N and the states of all nodes in n's snapshot: "3: a=alive b=failed c=alive".
func (n *node) picture() string {
	s := n.Snapshot()
	known := 0
	if s.Joined() {
		known = len(s.Rosters[0])
	}
	var members []string
	for _, m := range s.Members {
		members = append(members, m.Name+"="+string(m.State))
	}
	slices.Sort(members)
	return fmt.Sprintf("%d: %s", known, strings.Join(members, " "))
}

// until polls look until it returns "". After a timeout, it fails the test with the last result.
func until(t *testing.T, look func() (wrong string)) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		wrong := look()
		if wrong == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(wrong)
		}
	}
}

// unless returns the formatted message if ok is false, and "" otherwise.
func unless(ok bool, format string, args ...any) (wrong string) {
	if ok {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await waits until the picture of each node is want.
func await(t *testing.T, want string, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		until(t, func() string {
			got := n.picture()
			return unless(got == want, "%s sees %q, want %q", n.config.Name, got, want)
		})
	}
}

// sameCluster fails the test if the nodes do not have the same roster.
func sameCluster(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes[1:] {
		if got, want := n.Stamp(), nodes[0].Stamp(); got != want {
			t.Errorf("%s goes by roster %s, %s by %s", n.config.Name, got, nodes[0].config.Name, want)
		}
	}
}

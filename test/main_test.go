package test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMain(m *testing.M) {
	parallel := "10" // the tests wait nearly all the time; a flag on the command line overrides this
	if cluster.RaceEnabled() {
		parallel = "4" // nodes need more CPU time then
	}
	_ = flag.Set("test.parallel", parallel)
	os.Exit(cluster.Main(m))
}

var must = cluster.Must

// execSnakes runs a client command against a node, or without --server if n is nil. It returns the
// standard output, standard error and exit code.
func execSnakes(t *testing.T, n *cluster.Node, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if n != nil {
		args = append(args, "--server", "http://"+n.Addr())
	}
	cmd := exec.CommandContext(ctx, cluster.Binary(t), args...)
	var out, words bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &words
	err := cmd.Run()
	if cmd.ProcessState == nil {
		t.Fatalf("snakes %s: %v", strings.Join(args, " "), err)
	}
	return out.String(), words.String(), cmd.ProcessState.ExitCode()
}

// mustSnakes runs a command that must succeed, and returns its standard output.
func mustSnakes(t *testing.T, n *cluster.Node, args ...string) string {
	t.Helper()
	stdout, stderr, code := execSnakes(t, n, args...)
	if code != 0 {
		t.Fatalf("snakes %s: exit code %d: %s", strings.Join(args, " "), code, stderr)
	}
	return stdout
}

// awaitReady waits until the node is ready, and returns how long that took.
func awaitReady(t *testing.T, n *cluster.Node, d time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	cluster.Await(t, d, fmt.Sprintf("%s is ready", n), func() error { return n.Do(http.MethodGet, "/-/ready", "").Expect(200) })
	return time.Since(began)
}

func others(c *cluster.Cluster, victim *cluster.Node) []*cluster.Node {
	return slices.DeleteFunc(c.Nodes(), func(n *cluster.Node) bool { return n == victim })
}

func readFile(t testing.TB, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	must(t, err)
	return string(b)
}

// seesKnown returns an error unless each of the nodes sees exactly that many members.
func seesKnown(want int, nodes ...*cluster.Node) error {
	var errs []error
	for _, n := range nodes {
		m, err := n.Members()
		if err == nil && m.Known != want {
			err = fmt.Errorf("%s sees %s, want known=%d", n, m, want)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// stateOfItself returns an error unless the node reports itself in state.
func stateOfItself(n *cluster.Node, state string) error {
	m, err := n.Members()
	if err != nil {
		return err
	}
	if me, ok := m.Me(); !ok || me.State != state {
		return fmt.Errorf("%s sees itself in %s, want %s", n, m, state)
	}
	return nil
}

// idOf returns the id of a node.
func idOf(t testing.TB, n *cluster.Node) string {
	t.Helper()
	m, err := n.Members()
	must(t, err)
	me, ok := m.Me()
	if !ok || len(me.ID) != 32 {
		t.Fatalf("%s reports %+v as itself, want a member with an id of 32 hexadecimal digits", n, me)
	}
	return me.ID
}

// startReplicas adds n replicas that join the first node, and waits until they are ready.
func startReplicas(t *testing.T, c *cluster.Cluster, n int) (replicas []*cluster.Node) {
	t.Helper()
	for range n {
		r := c.AddNode("--join", c.Node(0).Addr(), "--replica")
		r.Launch()
		replicas = append(replicas, r)
	}
	for _, r := range replicas {
		awaitReady(t, r, 2*time.Minute)
	}
	return replicas
}

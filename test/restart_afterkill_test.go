//go:build e2e

package test

import (
	"flag"
	"path/filepath"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/test/support/cluster"
)

var startKeys = flag.Uint64("start-keys", 3_000, "how many keys there are when a node is killed or stopped; for figures, on a quiet machine: 1000000, with -v -timeout 1h")

// putBurst writes the given number of keys through one node as fast as possible.
func putBurst(t *testing.T, keys uint64, n *cluster.Node) {
	t.Helper()
	l, err := load.Start(t.Context(), load.Config{
		Servers: []string{n.Addr()}, Format: load.Snakes("", "1"), Op: load.Put, Prefix: "key", Value: load.Value(64),
		Connections: 64, Requests: keys, Timeout: time.Minute,
	})
	must(t, err)
	if put := l.Wait(); put.Failures() > 0 {
		t.Fatalf("%d of %d keys could not be put", put.Failures(), keys)
	}
}

// The startup time must not depend on the work that a node had pending when it was killed or
// stopped.
func TestANodeIsReadySoonAfterItsEnd(t *testing.T) {
	t.Parallel()
	patience := 30*time.Second + time.Duration(*startKeys)*200*time.Microsecond // other tests run concurrently
	c := cluster.New(t, cluster.Options{Nodes: 3})
	first, second, third := c.Node(0), c.Node(1), c.Node(2)
	again := func(after string, n *cluster.Node) {
		t.Helper()
		for _, end := range []struct {
			how string
			do  func()
		}{{"killed", n.Kill}, {"stopped", n.Stop}} {
			began := time.Now()
			end.do()
			ended := time.Since(began)
			n.Launch()
			ready := awaitReady(t, n, patience)
			t.Logf("%d keys, %s after %s in %v: ready after %v, goal 3s", *startKeys, end.how, after, ended.Round(time.Millisecond), ready.Round(time.Millisecond))
			if m, err := n.Members(); err != nil {
				t.Error(err)
			} else if me, _ := m.Me(); uint64(me.Keys) != *startKeys {
				t.Errorf("%s has %d keys, want %d", n, me.Keys, *startKeys)
			}
		}
	}

	first.Start()
	awaitReady(t, first, patience)
	putBurst(t, *startKeys, first)
	again("a burst", first)

	second.Start("--join", first.Addr())
	t.Logf("joined in %v", awaitReady(t, second, patience).Round(time.Millisecond))
	again("joining", second)

	second.Stop()
	putBurst(t, *startKeys, first)
	second.Start()
	began := time.Now()
	c.AwaitConverged(patience, first, second)
	t.Logf("caught up in %v", time.Since(began).Round(time.Millisecond))
	again("catching up", second)

	// A backup needs both nodes, and the first may not have noticed yet that the second is back.
	c.AwaitMembers(patience, first, second)
	file := filepath.Join(t.TempDir(), "backup")
	mustSnakes(t, first, "backup", file)
	third.Start()
	awaitReady(t, third, patience)
	began = time.Now()
	mustSnakes(t, third, "restore", file, "--yes")
	t.Logf("restored in %v", time.Since(began).Round(time.Millisecond))
	again("a restore", third)
}

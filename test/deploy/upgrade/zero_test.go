//go:build system

package upgrade

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/cluster"
)

func TestAnAtomicDatabaseZeroKeepsRelease140OutUntilItIsDropped(t *testing.T) {
	t.Parallel()
	old := build(t, "1.4.0")
	current := cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 2, Args: []string{"--keys", "any"}})
	a := c.Node(0)
	b := c.Node(1)
	awaitText := func(want string, text func() string) {
		t.Helper()
		c.Await(patience, want, func() error {
			if got := text(); !strings.Contains(got, want) {
				return fmt.Errorf("got %s", got)
			}
			return nil
		})
	}
	run := func(n *cluster.Node, binary, want string, args ...string) {
		t.Helper()
		awaitText(want, func() string { return fmt.Sprint(n.Exec(binary, args...)) })
	}
	restart := func(n *cluster.Node, binary string) {
		t.Helper()
		n.Stop()
		n.Binary = binary
		n.Start()
		c.AwaitMembers(patience, a, b)
	}
	b.Binary = old
	c.Start()
	run(a, current, "needs release 1.5.0 or later on all members", "db", "create", "0", "--atomic")
	run(a, current, "is atomic", "db", "create", "9", "--atomic")
	restart(b, current)
	run(a, current, "is atomic", "db", "create", "0", "--atomic")
	cluster.Must(t, a.Retry(http.MethodPut, "/0/key", "atomic").Expect(http.StatusCreated))
	file := filepath.Join(t.TempDir(), "zero.backup")
	run(a, current, "atomic databases 0 and 9", "backup", file)

	b.Kill()
	b.Binary = old
	b.Launch()
	if code := b.AwaitExit(patience); code == 0 || !strings.Contains(b.Log(), "snakes data format 5") {
		t.Fatalf("1.4.0 exited with %d: %s", code, b.Log())
	}
	b.Binary = current
	b.Start()
	c.AwaitMembers(patience)

	joiner := c.AddNode()
	joiner.Binary = old
	joiner.Launch("--join", a.Addr())
	awaitText("upgrade it to 1.5.0 or later", a.Log)
	cluster.Must(t, joiner.Put("0/key", "bypassed").Expect(http.StatusServiceUnavailable))
	c.AwaitMembers(patience, a, b)
	joiner.Stop()

	run(a, current, "database 0 was dropped", "db", "drop", "0", "--yes")
	c.AwaitConverged(patience, a, b)
	restart(a, old)
	restart(b, old)
	run(a, old, "unsupported backup format", "restore", file)
	run(a, current, "unsupported backup format", "restore", file)
	run(a, old, "9         ready", "db", "list")
	cluster.Must(t, a.Retry(http.MethodPut, "/0/key", "ordinary", "If-None-Match: *").Expect(http.StatusCreated))
	cluster.Must(t, b.Retry(http.MethodGet, "/0/key", "").Expect(http.StatusOK, "ordinary"))
}

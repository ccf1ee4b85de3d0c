//go:build system

package upgrade

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/cluster"
)

func TestAnAtomicDatabaseKeepsOlderReleasesOutUntilItIsDropped(t *testing.T) {
	t.Parallel()
	old := build(t, "1.3.0")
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
	run := func(n *cluster.Node, args, want string) {
		t.Helper()
		awaitText(want, func() string { return fmt.Sprint(n.Exec(current, strings.Fields(args)...)) })
	}
	b.Binary = old
	c.Start()
	run(a, "db create 9 --atomic", "need release 1.4.0 or later on all members. Upgrade")
	run(b, "db create 9 --atomic", "upgrade this node first")

	b.Stop()
	b.Binary = current
	b.Start()
	c.AwaitMembers(patience)
	run(a, "db create 9 --atomic --redeliver", "list-based semaphore")
	run(b, "db create 9 --atomic", "redelivery is on")
	run(b, "db create 9 --atomic --redeliver=false", "redelivery is off")
	cluster.Must(t, a.Retry(http.MethodPut, "/9/key", "atomic").Expect(http.StatusCreated))
	run(b, "db list", "9         ready  off         1")
	run(b, "status", "atomic databases: 9\n")

	b.Stop()
	b.Binary = old
	b.Launch()
	if code := b.AwaitExit(patience); code == 0 || !strings.Contains(b.Log(), "snakes data format 4") {
		t.Fatalf("1.3.0 exited with %d: %s", code, b.Log())
	}
	b.Binary = current
	b.Start()
	c.AwaitMembers(patience)

	joiner := c.AddNode()
	joiner.Binary = old
	joiner.Launch("--join", a.Addr())
	awaitText("upgrade it to 1.4.0 or later", a.Log)
	cluster.Must(t, joiner.Put("9/key", "bypassed").Expect(http.StatusServiceUnavailable))
	c.AwaitMembers(patience, a, b)
	joiner.Stop()

	run(a, "db drop 9", "deletes database 9 with 1 key.\nPass --yes")
	cluster.Must(t, b.Retry(http.MethodGet, "/9/key", "").Expect(http.StatusOK, "atomic"))
	run(a, "db drop 9 --yes", "database 9 was dropped")
	c.AwaitConverged(patience, a, b)
	for _, n := range []*cluster.Node{a, b} {
		n.Stop()
		n.Binary = old
		n.Start()
		c.AwaitMembers(patience, a, b)
	}
	cluster.Must(t, a.Retry(http.MethodGet, "/9/key", "").Expect(http.StatusNotFound))
	cluster.Must(t, a.Retry(http.MethodPut, "/9/key", "ordinary", "If-None-Match: *").Expect(http.StatusCreated))
	cluster.Must(t, b.Retry(http.MethodGet, "/9/key", "").Expect(http.StatusOK, "ordinary"))
}

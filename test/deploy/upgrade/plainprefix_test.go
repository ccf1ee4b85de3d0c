//go:build system

package upgrade

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/release"
)

func TestNumberedKeysSurviveAnUpgradeAndARollbackWithoutFlags(t *testing.T) {
	t.Parallel()
	old := buildPrevious(t)
	current := cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: old})
	c.Start()
	var keys []string
	put := func(n *cluster.Node, key string) {
		t.Helper()
		c.Await(patience, "the write of "+key, func() error { return n.Put(key, key).Expect(http.StatusCreated) })
		keys = append(keys, key)
	}
	putEverywhere := func(number int) {
		t.Helper()
		for _, n := range c.Nodes() {
			put(n, fmt.Sprintf("%d/key%d", number, len(keys)))
		}
	}
	wantDatabase := func(number int, want bool) {
		t.Helper()
		list := c.Node(0).MustSnakes(t, "db", "list")
		if got := strings.Contains(list, fmt.Sprint(number)); got != want {
			t.Fatalf("database %d exists: %t, want %t, in:\n%s", number, got, want, list)
		}
	}
	restart := func(n *cluster.Node, binary string) {
		t.Helper()
		n.Stop()
		n.Binary = binary
		n.Start()
		c.Await(patience, "the node is ready", func() error { return n.Get("-/ready").Expect(http.StatusOK) })
		c.AwaitMembers(patience)
		for _, key := range keys {
			for _, n := range c.Nodes() {
				c.Await(patience, "the read of "+key, func() error { return n.Get(key).Expect(http.StatusOK, key) })
			}
		}
	}

	restart(c.Node(0), current)
	putEverywhere(2024)
	wantDatabase(2024, true)
	put(c.Node(0), "app/db-host")
	c.Node(1).Stop()
	put(c.Node(0), "2023/user:1") // in a mixed cluster, a majority creates a database
	wantDatabase(2023, true)
	c.Node(1).Start()
	restart(c.Node(1), current)
	restart(c.Node(2), current)

	c.Await(patience, "all nodes know of the upgrade", func() error {
		for _, n := range c.Nodes() {
			view, err := n.Members()
			isOld := func(m cluster.Member) bool { return strings.HasPrefix(m.Version, release.Previous().Version) }
			if err != nil || slices.ContainsFunc(view.Members, isOld) {
				return fmt.Errorf("%s sees %+v: %v", n, view.Members, err)
			}
		}
		return nil
	})
	putEverywhere(2024)
	putEverywhere(2025)
	put(c.Node(1), "2025/user:1")
	wantDatabase(2025, false)

	restart(c.Node(2), old)
	put(c.Node(0), "2025/during-rollback")
	restart(c.Node(1), old)
	restart(c.Node(0), old)
	putEverywhere(2024)
	c.Await(patience, "a Redis client converts the plain keys", func() error {
		got, err := doRedis(c.Node(0), 2025, "get user:1")
		if got != "2025/user:1" {
			return fmt.Errorf("got %q, %v", got, err)
		}
		return nil
	})
}

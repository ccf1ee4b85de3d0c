//go:build system

package upgrade

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestAMemberThatMissedACreationReturnsAsThePreviousRelease(t *testing.T) {
	t.Parallel()
	old := buildPrevious(t)
	c := cluster.New(t, cluster.Options{Nodes: 3})
	c.Start()
	absent := c.Node(2)
	absent.Stop()
	awaitReply := func(n *cluster.Node, command, want string) {
		t.Helper()
		c.Await(patience, command, func() error {
			if got, err := doRedis(n, 7, command); got != want {
				return fmt.Errorf("got %q, %v, want %q", got, err, want)
			}
			return nil
		})
	}
	awaitReply(c.Node(0), "set key committed", "OK")
	for _, n := range c.Running() {
		n.Stop()
	}
	absent.Binary = old
	absent.Start("--keys", "any")
	for _, key := range []string{"7/key", "7/new"} {
		c.Await(patience, "a plain write", func() error { return absent.Put(key+"?w=1", "stray").Expect(http.StatusCreated) })
	}
	c.StartAll()
	c.AwaitMembers(patience)
	c.AwaitConverged(patience)
	for _, n := range c.Nodes() {
		awaitReply(n, "get key", "committed")
		awaitReply(n, "dbsize", "1")
		awaitReply(n, "exists new", "0")
	}
	for _, key := range []string{"7/key", "7/new"} {
		if got := c.Node(0).MustSnakes(t, "conflicts", key); !strings.Contains(got, "stray") {
			t.Errorf("the acknowledged write of %s is not a conflict: %s", key, got)
		}
	}
}

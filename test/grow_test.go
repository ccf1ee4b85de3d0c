//go:build e2e

package test

import (
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// Clients write and read while nodes join and leave. Some use only the first node, which stays, and
// some use all nodes.
func TestClientsDoNotNoticeThatTheClusterGrowsAndShrinks(t *testing.T) {
	c := cluster.New(t, cluster.Options{Nodes: 5})
	first := c.Node(0)
	first.Start()
	c.Await(time.Minute, "the first node to be ready", func() error { return first.Do("GET", "/-/ready", "").Expect(200) })
	users := newUsers(t, time.Second)
	users.useAll(t, "first", first)
	users.useAll(t, "all", c.Nodes()...)
	size := 1
	for _, next := range []int{2, 1, 2, 3, 5, 3, 1, 3} {
		users.setPhase(fmt.Sprintf("from %d to %d nodes", size, next))
		for _, n := range c.Nodes()[next:max(size, next)] {
			leave(t, n)
		}
		joined, began := c.Nodes()[min(size, next):next], time.Now()
		for _, n := range joined {
			n.Launch("--join", first.Addr())
		}
		for _, n := range joined { // 3 s at most on a quiet machine
			c.Await(20*time.Second, fmt.Sprintf("%s to be ready", n), func() error { return n.Do("GET", "/-/ready", "").Expect(200) })
		}
		t.Logf("from %d to %d nodes: ready after %v", size, next, time.Since(began).Round(time.Millisecond))
		size = next
	}
	users.finish(t)
}

// useAll starts a client that knows the given nodes. It writes, reads, and then replaces its value
// on the condition that it has not changed.
func (u *users) useAll(t *testing.T, key string, known ...*cluster.Node) {
	c := clientOfNodes(t, known...)
	u.start(func(value string) {
		found := u.putAndGet(c, key, value)
		u.note("PUT on a condition of "+key, func() error {
			_, err := c.PutIf(t.Context(), key, client.Value{Data: []byte(value + " again")}, client.Condition{ETag: found.ETag}, client.Default)
			return err
		})
	})
}

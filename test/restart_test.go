//go:build e2e

package test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// A rolling restart, drained or not, loses no request of clients that know all nodes.
func TestRollingRestartLosesNoRequest(t *testing.T) {
	t.Parallel()
	for name, drained := range map[string]bool{"drained": true, "stopped at once": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.Start(t, 3)
			u := newUsers(t, 20*time.Second)
			for i := range 6 {
				first := i % 3
				users := clientOfNodes(t, slices.Concat(c.Nodes()[first:], c.Nodes()[:first])...)
				u.start(func(value string) { u.putAndGet(users, fmt.Sprintf("user%d", i), value) })
			}
			for _, n := range c.Nodes() {
				if drained {
					must(t, n.Do("POST", "/-/drain", "").Expect(202))
					must(t, n.Do("GET", "/-/ready", "").Expect(503))
					c.AwaitState(time.Minute, "draining", n)
				}
				n.Stop()
				before := u.requests()
				c.Await(time.Minute, "requests while it is away", func() error { return checkProgress(u, before) })
				n.Start()
				c.AwaitMembers(time.Minute)
				for _, other := range c.Nodes() {
					c.Await(time.Minute, "ready", func() error { return other.Do("GET", "/-/ready", "").Expect(200) })
				}
			}
			u.finish(t)
			c.AwaitConverged(time.Minute)
		})
	}
}

// checkProgress returns an error until the clients have made enough requests since before.
func checkProgress(u *users, before int) error {
	if done := u.requests() - before; done < 60 {
		return fmt.Errorf("%d requests so far", done)
	}
	return nil
}

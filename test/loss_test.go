//go:build e2e

package test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/cluster"
)

// A process that got no processor for a second, as in a virtual machine that is moved, finds the
// answers of the others when it goes on. They were not silent.
func TestPausedNodeBlamesNobody(t *testing.T) {
	c := cluster.Start(t, 3)
	paused := c.Node(0)
	users := newUsers(t, time.Minute) // a node that blames others refuses, and does so at once
	const many = 40                   // so that some requests are under way
	users.startPlain(slices.Repeat([]*cluster.Node{paused}, many)...)
	for range 4 {
		paused.Freeze()
		// the fault itself: longer than a peer may be silent
		time.Sleep(replication.DefaultSilence + 50*time.Millisecond)
		paused.Thaw()
		before := users.requests()
		c.Await(time.Minute, "answers to all clients", func() error {
			if got := users.requests() - before; got < 3*many {
				return fmt.Errorf("there are %d", got)
			}
			return nil
		})
	}
	users.finish(t)
}

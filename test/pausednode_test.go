//go:build e2e

package test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
)

// A process that was paused for a second, as during a VM migration, finds its peers' responses when
// it resumes. It must not consider those peers unresponsive.
func TestPausedNodeBlamesNobody(t *testing.T) {
	c := cluster.Start(t, 3)
	paused := c.Node(0)
	users := newUsers(t, time.Minute) // a node that blames its peers fails requests immediately
	const many = 40                   // so that some requests are in flight
	users.startPlain(slices.Repeat([]*cluster.Node{paused}, many)...)
	for range 4 {
		paused.Freeze()
		// The pause is longer than the timeout for a peer.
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

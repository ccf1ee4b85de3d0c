//go:build e2e

package test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// Docker gives the address of a stopped container to the next one.
func TestAStoppedMemberKeepsItsPlaceWhoeverHasItsAddress(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	stopped := c.Node(2)
	id := idOf(t, stopped)
	stopped.Stop()
	next := c.AddNode()
	next.Port = stopped.Port
	next.Start("--join", c.Node(0).Addr())
	awaitReady(t, next, time.Minute)
	must(t, seesKnown(4, c.Node(0)))

	stopped.NewPort()
	stopped.Start()
	c.AwaitMembers(time.Minute)
	if got := idOf(t, stopped); got != id {
		t.Errorf("the stopped member comes back as node %s, want %s as before", got, id)
	}
}

//go:build e2e

package test

import (
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMachinesAreReplacedWithoutAnOperator(t *testing.T) {
	t.Parallel()
	replaceMachines(t, startSized(t, 3), replacements)
}

// While the cluster is above its size, a restart removes the member, which then joins as a new node.
func TestARestartAboveTheClusterSizeLosesNothing(t *testing.T) {
	t.Parallel()
	c := startSized(t, 3)
	c.AddNode().Start("--join", c.Node(0).Addr())
	c.AwaitMembers(time.Minute)
	restarted := c.Node(1)
	id := idOf(t, restarted)
	must(t, restarted.Put("foo", "bar").Expect(201))
	users := plainClients(t, c.Node(0), c.Node(2))
	restarted.Stop()
	c.AwaitMembers(time.Minute)
	restarted.Start()
	c.AwaitMembers(time.Minute)
	users.finish(t)
	must(t, restarted.Get("foo?r=1").Expect(200, "bar"))
	if idOf(t, restarted) == id {
		t.Error("the removed member has returned with its old id")
	}
}

func TestOldMembersStopTogetherAfterADeployment(t *testing.T) {
	t.Parallel()
	c := startSized(t, 3)
	old := c.Nodes()
	for range old {
		c.AddNode().Start("--join", old[0].Addr())
	}
	c.AwaitMembers(time.Minute)
	must(t, old[0].Put("key", "old").Expect(201))
	for _, n := range old {
		n.Terminate()
	}
	for _, n := range old {
		n.AwaitExit(time.Minute)
	}
	c.AwaitMembers(time.Minute)
	must(t, c.Node(3).Retry("GET", "/key", "").Expect(200, "old"))
}

func TestTheDefaultConsistencyLevelCanBeQuorum(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--default-consistency", "quorum"}})
	c.Start()
	must(t, c.Node(0).Put("foo?w=all", "bar").Expect(201))
	for query, want := range map[string]string{"": "2/3", "?r=all": "3/3"} {
		c.Await(time.Minute, "a read of "+want+" replicas", func() error {
			if got := c.Node(0).Get("foo" + query); got.Header.Get("Snakes-Acks") != want {
				return fmt.Errorf("got %s with %v", got, got.Header)
			}
			return nil
		})
	}
}

//go:build e2e || system

package test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// replacement is a way in which an autoscaler replaces a machine.
type replacement struct {
	name     string
	newFirst bool // the new node becomes ready before the old one is terminated
	end      func(*cluster.Node)
}

var replacements = []replacement{
	{"new first, graceful", true, (*cluster.Node).Stop},
	{"old first, SIGKILL", false, (*cluster.Node).Kill},
	{"new first, SIGKILL", true, (*cluster.Node).Kill},
	{"old first, graceful", false, (*cluster.Node).Stop},
}

// startSized starts a cluster with --cluster-size.
func startSized(t *testing.T, size int) *cluster.Cluster {
	c := cluster.New(t, cluster.Options{Nodes: size, Args: []string{"--cluster-size", strconv.Itoa(size)}})
	c.Start()
	return c
}

// replaceMachines replaces the oldest node once for each of steps. The next step starts as soon as the
// new node is ready. No request to a surviving node may fail, and the cluster must end with its
// original size and all data.
func replaceMachines(t *testing.T, c *cluster.Cluster, steps []replacement) {
	for i, step := range steps {
		old, survivors := c.Running()[0], c.Running()[1:]
		must(t, old.Put(fmt.Sprint("kept", i), step.name).Expect(201))
		must(t, old.Put(fmt.Sprint("deleted", i), step.name).Expect(201))
		must(t, old.Delete(fmt.Sprint("deleted", i)).Expect(204))
		users := plainClients(t, survivors[0], survivors[len(survivors)-1])
		users.setPhase(fmt.Sprintf("replacement %d (%s)", i+1, step.name))
		if !step.newFirst {
			step.end(old)
		}
		next := c.AddNode()
		next.Start("--join", survivors[0].Addr())
		awaitReady(t, next, time.Minute)
		if step.newFirst {
			step.end(old)
		}
		// Terminating two machines in a row is safe only once the first has been removed.
		if isLast := i == len(steps)-1; isLast || step.newFirst && !steps[i+1].newFirst {
			c.AwaitMembers(time.Minute)
		}
		users.finish(t)
	}
	c.AwaitConverged(time.Minute)
	for i, step := range steps {
		for _, n := range c.Running() {
			must(t, n.Get(fmt.Sprint("kept", i, "?r=1")).Expect(200, step.name))
			must(t, n.Get(fmt.Sprint("deleted", i, "?r=1")).Expect(404))
		}
	}
}

//go:build e2e

package test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// makeImage returns the data directory of a node that ran once, as after a package installation.
func makeImage(t *testing.T) string {
	t.Helper()
	n := cluster.New(t, cluster.Options{Nodes: 1, ClusterName: "copies"}).Node(0)
	n.Start()
	awaitReady(t, n, time.Minute)
	must(t, n.Put("common", "of all").Expect(201))
	must(t, n.Put("deleted", "of all").Expect(201))
	n.Stop()
	return n.CopyData()
}

// newCopies returns a cluster of n nodes that do not run yet, each with a copy of the image.
func newCopies(t *testing.T, image string, n int) *cluster.Cluster {
	t.Helper()
	c := cluster.New(t, cluster.Options{Nodes: n, ClusterName: "copies"})
	for _, n := range c.Nodes() {
		n.RestoreData(image)
	}
	return c
}

// The service ran once before the image was made. Provisioning tools differ in which machines they
// give as seeds.
func TestMachinesOfOneImageBecomeOneCluster(t *testing.T) {
	t.Parallel()
	image := makeImage(t)
	for name, test := range map[string]struct {
		joins  [][]int // the seeds of each node
		isLate bool    // the first node starts after the others have formed a cluster
	}{
		"the second joins the first":           {joins: [][]int{nil, {0}}},
		"each joins the other":                 {joins: [][]int{{1}, {0}}},
		"all join the first, itself as well":   {joins: [][]int{{0}, {0}, {0}}},
		"each joins the next":                  {joins: [][]int{{1}, {2}, {0}}},
		"two join one that founds":             {joins: [][]int{nil, {0}, {0, 1}}},
		"a cluster joins one that starts last": {joins: [][]int{nil, {2}, {0, 1}}, isLate: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCopies(t, image, len(test.joins))
			launch := func(i int) {
				var args []string
				for _, to := range test.joins[i] {
					args = append(args, "--join", c.Node(to).Addr())
				}
				c.Node(i).Launch(args...)
			}
			for i := 1; i < len(test.joins); i++ {
				launch(i)
			}
			if test.isLate {
				c.AwaitMembers(time.Minute)
			}
			launch(0)
			c.AwaitMembers(3 * time.Minute) // takes up to a minute if nodes joined two clones before those met
			for _, n := range c.Nodes() {
				must(t, n.Get("common").Expect(200, "of all"))
			}
		})
	}
}

// The clones first run as separate clusters and accept writes.
func TestWhatCopiesHaveWrittenSinceIsInTheirCluster(t *testing.T) {
	t.Parallel()
	c := newCopies(t, makeImage(t), 2)
	nodes := c.Nodes()
	for i, n := range nodes {
		n.Start()
		awaitReady(t, n, time.Minute)
		must(t, n.Put(fmt.Sprintf("own%d", i), "value").Expect(201))
	}
	must(t, nodes[0].Delete("deleted").Expect(204))
	nodes[1].Stop()
	nodes[1].Start("--join", nodes[0].Addr())
	c.AwaitMembers(time.Minute)
	c.Await(time.Minute, "what both have written", func() error {
		var errs []error
		for _, n := range nodes {
			errs = append(errs, n.Get("own0").Expect(200, "value"), n.Get("own1").Expect(200, "value"), n.Get("common").Expect(200, "of all"),
				n.Get("deleted").Expect(404))
		}
		return errors.Join(errs...)
	})
}

// Each of two clones forms a cluster with other machines, before one node gets both as seeds.
func TestWhatCopiesWithOthersHaveWrittenIsInTheirCluster(t *testing.T) {
	t.Parallel()
	c := newCopies(t, makeImage(t), 5)
	nodes := c.Nodes()
	for i := range 2 {
		nodes[i].Start()
		awaitReady(t, nodes[i], time.Minute)
		nodes[i+2].Launch("--join", nodes[i].Addr())
		c.Await(time.Minute, "a cluster of two", func() error { return seesKnown(2, nodes[i], nodes[i+2]) })
	}
	for i := range 20 {
		must(t, nodes[i%4].Put(fmt.Sprintf("own%d", i), "value").Expect(201))
	}
	nodes[4].Start("--join", nodes[0].Addr(), "--join", nodes[1].Addr())
	c.AwaitMembers(time.Minute)
	c.Await(time.Minute, "what all have written", func() error {
		var errs []error
		for i := range 100 {
			errs = append(errs, nodes[i%5].Get(fmt.Sprintf("own%d", i/5)).Expect(200, "value"))
		}
		return errors.Join(errs...)
	})
}

// A seed may be a service name or a router that leads back to the node itself.
func TestANodeThatFindsItselfIsNoCopy(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 1, Network: cluster.Namespaces, Secret: true})
	n := c.Node(0)
	n.Start()
	awaitReady(t, n, time.Minute)
	id := idOf(t, n)
	n.Stop()
	n.Start("--join", fmt.Sprintf("127.0.0.2:%d", n.Port))
	awaitReady(t, n, time.Minute)
	c.Throughout(3*time.Second, "the same node", func() error {
		if got := idOf(t, n); got != id || strings.Contains(n.Log(), "copy") {
			return fmt.Errorf("it is node %s, and was %s", got, id)
		}
		return seesKnown(1, n)
	})
}

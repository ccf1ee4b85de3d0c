//go:build e2e

package test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/cluster"
)

// checkStatus returns an error unless "snakes status" on n reports a problem code, or does not.
func checkStatus(t *testing.T, n *cluster.Node, code string, want bool) error {
	out, _ := n.Exec(cluster.Binary(t), "status", "-o", "json", "--server", n.Addr()) // problems set the exit code
	if !strings.Contains(out, `"verdict"`) || strings.Contains(out, `"`+code+`"`) != want {
		return fmt.Errorf("status of %s: want %s: %t, got %s", n, code, want, out)
	}
	return nil
}

func TestReplacementsWaitForUnreachableMembers(t *testing.T) {
	t.Parallel()
	c := startSized(t, 3)
	old := c.Nodes()
	must(t, old[0].Retry("PUT", "/session", "ann").Expect(201))
	fresh := []*cluster.Node{c.AddNode(), c.AddNode(), c.AddNode()}
	var seeds []string
	for _, n := range c.Nodes() {
		seeds = append(seeds, n.Addr())
	}
	// As with the Debian package, this node has run once before it was configured.
	fresh[0].Start()
	awaitReady(t, fresh[0], time.Minute)
	fresh[0].Stop()
	for _, n := range old {
		n.Freeze()
	}
	for _, n := range fresh {
		n.Start("--join", strings.Join(seeds, ","))
	}
	waiting := func() error {
		return errors.Join(checkStatus(t, fresh[0], "bootstrap-waiting", true), fresh[1].Get("-/ready").Expect(503))
	}
	c.Await(time.Minute, "the new nodes to wait", waiting)
	c.Throughout(10*time.Second, "the new nodes waiting", waiting)
	for _, n := range old {
		n.Thaw()
	}
	for _, n := range fresh {
		c.Await(time.Minute, "the old data", func() error { return n.Get("session").Expect(200, "ann") })
	}
}

func TestTwoClustersAreReportedOnBothSidesUntilRecovery(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 4})
	kept := c.Nodes()[:2]
	other := c.Nodes()[2:]
	for _, side := range [][]*cluster.Node{kept, other} {
		side[0].Start()
		side[1].Start("--join", side[0].Addr())
		c.AwaitMembers(time.Minute, side...)
	}
	other[1].Stop()
	other[1].Start("--join", kept[0].Addr())
	c.Await(time.Minute, "both sides to report the other", func() error {
		return errors.Join(
			checkStatus(t, kept[1], "two-clusters", true), checkMetric(kept[0], "snakes_foreign_nodes 1"),
			checkStatus(t, other[0], "two-clusters", true), checkMetric(other[1], "snakes_foreign_nodes 1"),
		)
	})
	for _, n := range other {
		n.Stop()
		n.Wipe()
	}
	for _, n := range other {
		n.Start("--join", kept[0].Addr(), "--join-only")
	}
	c.AwaitMembers(time.Minute)
	c.Await(time.Minute, "the error to clear", func() error {
		return errors.Join(checkStatus(t, kept[1], "two-clusters", false), checkMetric(kept[0], "snakes_foreign_nodes 0"))
	})
}

//go:build e2e

package test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// checkStatus returns an error unless "snakes status" on n reports a problem code, or does not.
func checkStatus(t *testing.T, n *cluster.Node, code string, want bool) error {
	server := n.Addr()
	if _, config := n.Credentials(); config != nil {
		server = "https://" + server
	}
	out, _ := n.Exec(cluster.Binary(t), "status", "-o", "json", "--server", server) // problems set the exit code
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

// newProtectedTrio returns three stopped nodes with the production settings, and their --join.
func newProtectedTrio(t *testing.T) (c *cluster.Cluster, seeds string) {
	c = cluster.New(t, cluster.Options{Nodes: 3, Protected: true, Args: []string{"--atomic-db", "0-15", "--keys", "any"}})
	return c, c.Node(0).Addr() + "," + c.Node(1).Addr() + "," + c.Node(2).Addr()
}

func TestGrowingToThreeNodesKeepsAllKeysInEveryStartOrder(t *testing.T) {
	t.Parallel()
	keys := []string{"plain", "0/key", "1/key", "99/plain"}
	for _, order := range []string{"012", "021", "102", "201", "120", "210"} {
		t.Run(order, func(t *testing.T) {
			c, seeds := newProtectedTrio(t)
			old := c.Node(0)
			old.Start()
			for _, key := range keys {
				must(t, old.Retry("PUT", "/"+key, key).Expect(201))
			}
			old.Stop() // the others cannot reach a node that listens on localhost either
			for i, digit := range order {
				n := c.Node(int(digit - '0'))
				if n == old && i == 2 {
					c.Throughout(7*time.Second, "the new nodes waiting", func() error {
						return c.Node(1).Get("-/ready").Expect(503)
					})
				}
				n.Start("--join", seeds, "--bootstrap-expect", "3")
				if strings.Contains(order[:i+1], "0") {
					awaitReady(t, n, time.Minute)
				}
			}
			c.AwaitMembers(time.Minute)
			for _, n := range c.Nodes() {
				for _, key := range keys {
					must(t, n.Retry("GET", "/"+key, "").Expect(200, key))
				}
			}
		})
	}
}

func TestReplacementsWithAnOutdatedSecretWaitForTheSurvivor(t *testing.T) {
	t.Parallel()
	c, seeds := newProtectedTrio(t)
	rotated := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(rotated, []byte(rand.Text()), 0o600))
	c.Node(0).Start("--secret-file", rotated)
	c.Node(1).Start("--join", seeds)
	c.Node(2).Start("--join", seeds)
	waiting := func() error {
		want := "could not be joined: " + c.Node(0).Addr() + ": it has a different cluster secret"
		if got := c.Node(1).Get("-/ready").Body; !strings.Contains(got, want) {
			return fmt.Errorf("got %s, want %q", got, want)
		}
		return nil
	}
	c.Await(time.Minute, "the reason", waiting)
	c.Node(0).Kill()
	c.Throughout(8*time.Second, "the replacements waiting", waiting)
}

//go:build e2e

package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
)

// startBeforeDistantNodes starts the first members nodes of a cluster, and stores a key. The links of the other
// nodes are so slow that those stay newcomers for about a second after their promotion.
func startBeforeDistantNodes(t *testing.T, members, distant int, args ...string) *cluster.Cluster {
	c := cluster.New(t, cluster.Options{Nodes: members + distant, Network: cluster.Relayed, Args: args})
	for i := members; i < members+distant; i++ {
		for j := range members {
			c.Shape(i, j, cluster.Link{Delay: 100 * time.Millisecond})
			c.Shape(j, i, cluster.Link{Delay: 100 * time.Millisecond})
		}
	}
	c.Node(0).Start()
	for _, n := range c.Nodes()[1:members] {
		n.Start("--join", c.Node(0).Addr())
	}
	c.AwaitMembers(time.Minute)
	must(t, c.Node(0).Retry("PUT", "/key?w=all", "value").Expect(201))
	return c
}

// awaitPromotion returns as soon as observer counts one of the nodes as a member.
func awaitPromotion(t *testing.T, observer *cluster.Node, nodes ...*cluster.Node) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		members, _ := observer.Members() // empty after an error
		for _, n := range nodes {
			if m, found := members.Find(n); found && !m.Learner && m.State != "joining" {
				return
			}
		}
	}
	t.Fatalf("%s has seen no promotion", observer)
}

func awaitService(c *cluster.Cluster, n *cluster.Node) {
	c.Await(2*time.Minute, "reads and writes", func() error {
		return errors.Join(n.Get("key").Expect(200, "value"), n.Put("probe", "").Expect(201))
	})
}

// runLastResort waits until snakes status offers a command that contains text as a last resort, and runs it.
func runLastResort(t *testing.T, n *cluster.Node, text string) {
	t.Helper()
	var command string
	cluster.Await(t, time.Minute, "the advice "+text, func() error {
		output, _ := n.Snakes(t, "status", "-o", "json") // the exit code reflects the problems
		var v verdict.Verdict
		if err := json.NewDecoder(strings.NewReader(output)).Decode(&v); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		for _, p := range v.Problems {
			if p.LastResort != nil && strings.Contains(p.LastResort.Command, text) {
				command = p.LastResort.Command
				return nil
			}
		}
		return errors.New(output)
	})
	// forget asks for a retry while the members are still catching up or have not all noticed the failure.
	cluster.Await(t, time.Minute, command, func() error {
		_, err := n.Exec(cluster.Binary(t), append(strings.Fields(command)[1:], "--yes")...)
		if err != nil {
			t.Log(err)
		}
		return err
	})
}

func TestGrowthToFiveSurvivesLostMember(t *testing.T) {
	t.Parallel()
	c := startBeforeDistantNodes(t, 3, 2)
	newcomers := c.Nodes()[3:]
	for _, n := range newcomers {
		n.Launch("--join", c.Node(0).Addr())
	}
	awaitPromotion(t, c.Node(0), newcomers...)
	time.Sleep(600 * time.Millisecond) // enough for a second promotion, but not for a catch-up
	c.Node(1).Kill()
	awaitService(c, c.Node(0))
	runLastResort(t, c.Node(0), "forget n1 --server")
	c.AwaitMembers(2 * time.Minute)
}

func TestStatusNamesLostNewcomerThatBlocksGrowth(t *testing.T) {
	t.Parallel()
	c := startBeforeDistantNodes(t, 3, 2)
	c.Node(3).Launch("--join", c.Node(0).Addr())
	awaitPromotion(t, c.Node(0), c.Node(3))
	c.Node(3).Kill()
	c.Node(4).Launch("--join", c.Node(0).Addr())
	c.Await(time.Minute, "a blocked promotion", func() error {
		const want = "n4 cannot become a member yet, because n3 went down"
		if output, _ := c.Node(0).Snakes(t, "status"); !strings.Contains(output, want) {
			return errors.New(output)
		}
		return nil
	})
	runLastResort(t, c.Node(0), "forget n3 --server")
	c.AwaitMembers(2 * time.Minute)
}

func TestNodeStaysAfterAnotherHasDied(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	must(t, c.Node(0).Retry("PUT", "/key?w=all", "value").Expect(201))
	c.AwaitConverged(time.Minute)
	c.Node(2).Freeze()
	output, err := c.Node(1).Exec(cluster.Binary(t), "leave", "--yes")
	if err == nil || !strings.Contains(output, "remain") {
		t.Fatalf("leave: got %v and %q, want an error about the remaining members", err, output)
	}
	must(t, seesKnown(3, c.Node(0), c.Node(1)))
	awaitService(c, c.Node(0))
}

// loseWhileCatchingUp kills lost, and restarts newcomer with the data directory that it had right after its promotion.
func loseWhileCatchingUp(t *testing.T, lost, newcomer *cluster.Node) {
	newcomer.Kill()
	must(t, os.Remove(filepath.Join(newcomer.Data, "state", "synced")))
	lost.Kill()
	newcomer.Start()
}

// A cluster of two tolerates no loss, and its third member counts only once it has caught up again.
func TestRecoveryAfterLossWhileAddingThirdMember(t *testing.T) {
	t.Parallel()
	for _, advice := range []string{"recover --accept-loss", "forget n1 --force"} {
		t.Run(advice, func(t *testing.T) {
			t.Parallel()
			c := cluster.Start(t, 3)
			survivor := c.Node(0)
			must(t, survivor.Retry("PUT", "/key?w=all", "value").Expect(201))
			loseWhileCatchingUp(t, c.Node(1), c.Node(2))
			c.AwaitState(time.Minute, "failed", c.Node(1))
			c.AwaitState(time.Minute, "syncing", c.Node(2))
			if strings.HasPrefix(advice, "recover") {
				runLastResort(t, survivor, advice)
				awaitService(c, survivor)
				runLastResort(t, survivor, "forget n1 --server")
			} else if output, err := survivor.Exec(cluster.Binary(t), strings.Fields(advice+" --yes")...); err != nil {
				t.Fatalf("%s: %v: %s", advice, err, output)
			}
			c.AwaitMembers(2 * time.Minute)
			awaitService(c, survivor)
		})
	}
}

// The replaced member has all data, but its id is no longer valid.
func TestRecoveryAfterLossWhileReplacingRebootingMember(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--cluster-size", "3"}})
	c.Start()
	survivor, lost, rebooting := c.Node(0), c.Node(1), c.Node(2)
	must(t, survivor.Retry("PUT", "/key?w=all", "value").Expect(201))
	rebooting.Kill()
	newcomer := c.AddNode()
	newcomer.Start("--join", survivor.Addr())
	c.AwaitMembers(time.Minute)
	loseWhileCatchingUp(t, lost, newcomer)
	rebooting.Start("--join", survivor.Addr())
	runLastResort(t, survivor, "recover --accept-loss --server http://"+newcomer.Addr())
	awaitService(c, survivor)
	c.AwaitMembers(2 * time.Minute)
}

//go:build e2e

package test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// awaitListed waits until n lists want nodes.
func awaitListed(t *testing.T, n *cluster.Node, want int) {
	t.Helper()
	cluster.Await(t, time.Minute, fmt.Sprintf("%s lists %d nodes", n, want), func() error {
		m, err := n.Members()
		if err == nil && len(m.Members) != want {
			err = fmt.Errorf("it has %s", m)
		}
		return err
	})
}

func TestARemovedReplicaRejoinsWithoutResurrectingAKey(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--replica-timeout", "5s", "--tombstone-age", "1s"}})
	c.Start()
	members := c.Nodes()
	must(t, c.Node(0).Put("deleted?w=all", "old").Expect(http.StatusCreated))
	must(t, c.Node(0).Put("kept?w=all", "value").Expect(http.StatusCreated))
	r := startReplicas(t, c, 1)[0]
	id := idOf(t, r)
	r.Kill()
	must(t, c.Node(0).Retry(http.MethodDelete, "/deleted", "").Expect(http.StatusNoContent))
	for _, n := range members {
		awaitListed(t, n, 3)
		c.Await(time.Minute, "the tombstone is purged", func() error {
			m, err := n.Members()
			if err == nil && m.Tombstones > 0 {
				err = errors.New("it is still there")
			}
			return err
		})
	}
	mustSnakes(t, c.Node(0), "db", "create", "9")

	r.Start()
	awaitReady(t, r, time.Minute)
	if idOf(t, r) == id {
		t.Error("the replica has kept its id")
	}
	c.AwaitConverged(time.Minute)
	for _, n := range c.Nodes() {
		must(t, n.Get("deleted?r=1").Expect(http.StatusNotFound))
		must(t, n.Get("kept?r=1").Expect(http.StatusOK, "value"))
	}
	if aside, _ := os.ReadDir(filepath.Join(r.Data, "aside")); len(aside) > 0 {
		t.Errorf("the replica has kept its old data in %v", aside)
	}
}

func TestReplicasLeaveOrBecomeMembers(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	must(t, c.Node(0).Put("key", "value").Expect(http.StatusCreated))
	replicas := startReplicas(t, c, 2)
	mustSnakes(t, replicas[0], "leave", "--yes")
	if code := replicas[0].AwaitExit(time.Minute); code != 0 {
		t.Errorf("the replica has left with exit code %d", code)
	}
	awaitListed(t, c.Node(0), 4)
	must(t, seesKnown(3, c.Running()...))

	r := replicas[1]
	id := idOf(t, r)
	r.Stop()
	r.Args = nil
	r.Start()
	c.Await(time.Minute, "the replica is a member", func() error { return seesKnown(4, c.Running()...) })
	if idOf(t, r) != id {
		t.Error("the replica has joined as a new node")
	}
}

func TestRecoveryFromAReplica(t *testing.T) {
	t.Parallel()
	for name, isRestarted := range map[string]bool{"running": false, "restarted": true} {
		t.Run(name, func(t *testing.T) {
			c := cluster.Start(t, 3)
			members := c.Nodes()
			must(t, c.Node(0).Put("key?w=all", "value").Expect(http.StatusCreated))
			mustSnakes(t, c.Node(0), "db", "create", "9")
			replicas := startReplicas(t, c, 2)
			r := replicas[0]
			for _, n := range members {
				n.Kill()
			}
			if isRestarted {
				r.Restart()
				mustSnakes(t, r, "recover", "--accept-loss", "--yes")
			}
			for _, n := range members {
				c.AwaitState(time.Minute, "failed", n, replicas...)
			}
			mustSnakes(t, r, "forget", "n0", "n1", "n2", "--force", "--yes")
			for _, n := range replicas {
				awaitReady(t, n, time.Minute)
				must(t, n.Retry(http.MethodGet, "/key", "").Expect(http.StatusOK, "value"))
				must(t, n.Retry(http.MethodPut, "/after", n.Name).Expect(http.StatusCreated))
			}
			must(t, seesKnown(1, replicas...))
			c.Await(time.Minute, "the status reports the new role and the suspect database", func() error {
				out, _, _ := execSnakes(t, r, "status")
				if !strings.Contains(out, "runs with --replica, but is a member") || !strings.Contains(out, "suspect") {
					return errors.New(out)
				}
				return nil
			})
		})
	}
}

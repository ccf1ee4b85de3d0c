//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/cluster"
)

// Release 1.4.0 promotes every learner that announces that it is synced.
func TestMembersWithoutReplicaSupportPromoteNoReplica(t *testing.T) {
	old := build(t, "1.4.0")
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: old})
	c.Start()
	members := c.Nodes()
	cluster.Must(t, members[0].Put("key?w=all", "value").Expect(http.StatusCreated))
	r := c.AddNode("--join", members[0].Addr(), "--replica")
	r.Binary = cluster.Binary(t)
	r.Start()
	check := func(wantsReady bool) {
		t.Helper()
		c.Await(patience, fmt.Sprintf("the replica has ready=%t", wantsReady), func() error {
			response := r.Do(http.MethodGet, "/-/ready", "")
			if wantsReady {
				return response.Expect(http.StatusOK)
			}
			m, err := r.Members()
			if me, _ := m.Me(); err != nil || !me.Synced || !strings.Contains(response.Body, "release 1.5.0") {
				return errors.Join(err, fmt.Errorf("got %s from %s", response, m))
			}
			return nil
		})
		c.Throughout(3*time.Second, "the cluster has three members", func() error {
			m, err := r.Members()
			if err == nil && m.Known != 3 {
				err = fmt.Errorf("got %s", m)
			}
			return err
		})
	}
	check(false)
	for _, binary := range []string{r.Binary, old} {
		for i, n := range members {
			n.Stop()
			n.Binary = binary
			n.Start()
			c.Await(patience, "the member is ready", func() error {
				return n.Do(http.MethodGet, "/-/ready", "").Expect(http.StatusOK)
			})
			check(binary != old && i == len(members)-1)
		}
	}
}

func TestASmallReplicaOfRelease150CountsUntilItIsUpgraded(t *testing.T) {
	old := build(t, "1.5.0")
	c := cluster.New(t, cluster.Options{Nodes: 2, Env: []string{"GOMEMLIMIT=1GiB"}})
	c.Node(1).Binary = old
	c.Start()
	member := c.Node(0)
	cluster.Must(t, member.Put("key?w=all", "value").Expect(http.StatusCreated))
	r := c.AddNode("--join", c.Node(1).Addr(), "--replica")
	r.Env = []string{"GOMEMLIMIT=512MiB"}
	for _, binary := range []string{cluster.Binary(t), old, cluster.Binary(t)} {
		r.Binary = binary
		r.Start()
		c.Await(patience, "the replica is ready, and lowers the limit only on 1.5.0", func() error {
			view := member.Do(http.MethodGet, "/-/members", "").Body
			if strings.Contains(view, `"large-values"`) != (binary == old) {
				return fmt.Errorf("got %s", view)
			}
			return r.Do(http.MethodGet, "/-/ready", "").Expect(http.StatusOK)
		})
		cluster.Must(t, r.Get("key?r=1").Expect(http.StatusOK, "value"))
		r.Stop()
	}
}

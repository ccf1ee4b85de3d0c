//go:build system

package upgrade

import (
	"fmt"
	"slices"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestSentinelsOfBothReleasesAgree(t *testing.T) {
	t.Parallel()
	old, current := buildPrevious(t), cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: old})
	c.Start()
	members, err := c.Node(0).Members()
	cluster.Must(t, err)
	for _, binary := range []string{current, old} {
		for _, n := range slices.Backward(c.Nodes()) { // so that a node of the old release is the most senior
			n.Stop()
			n.Binary = binary
			n.Start()
			c.AwaitMembers(patience)
			checkSentinels(t, c, members.Cluster)
		}
	}
}

// checkSentinels waits until the nodes name the same master and list each other.
func checkSentinels(t *testing.T, c *cluster.Cluster, name string) {
	t.Helper()
	c.Await(patience, "the nodes agree", func() error {
		var first []string
		for _, n := range c.Nodes() {
			client := goredis.NewSentinelClient(&goredis.Options{Addr: n.Addr()})
			defer client.Close()
			master, err := client.GetMasterAddrByName(t.Context(), name).Result()
			if err != nil {
				return err
			}
			if first == nil {
				first = master
			}
			sentinels, err := client.Sentinels(t.Context(), name).Result()
			if err != nil || !slices.Equal(master, first) || len(sentinels) != len(c.Nodes())-1 {
				return fmt.Errorf("%s names %v and lists %v, %v; the first node names %v", n, master, sentinels, err, first)
			}
		}
		return nil
	})
}

//go:build system

package upgrade

import (
	"fmt"
	"net"
	"slices"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/cluster"
)

// Release 1.1.0 rejects SENTINEL and ROLE, so clients must not learn of its nodes as master or Sentinel.
func TestSentinelNamesOnlyUpgradedNodes(t *testing.T) {
	t.Parallel()
	old, current := build(t, "1.1.0"), cluster.Binary(t)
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
			checkSentinels(t, c, members.Cluster, slices.DeleteFunc(c.Nodes(), func(n *cluster.Node) bool { return n.Binary != current }))
		}
	}
}

// checkSentinels waits until the upgraded nodes name the same master and list each other. It fails the
// test as soon as one of them names another node as the master.
func checkSentinels(t *testing.T, c *cluster.Cluster, name string, upgraded []*cluster.Node) {
	t.Helper()
	isUpgraded := func(host, port string) bool {
		return slices.ContainsFunc(upgraded, func(n *cluster.Node) bool { return n.Addr() == net.JoinHostPort(host, port) })
	}
	c.Await(patience, "the upgraded nodes agree", func() error {
		var first []string
		for _, n := range upgraded {
			client := goredis.NewSentinelClient(&goredis.Options{Addr: n.Addr()})
			defer client.Close()
			master, err := client.GetMasterAddrByName(t.Context(), name).Result()
			if err != nil {
				return err
			}
			if !isUpgraded(master[0], master[1]) {
				t.Fatalf("%s names %v, which runs the old release", n, master)
			}
			if first == nil {
				first = master
			}
			sentinels, err := client.Sentinels(t.Context(), name).Result()
			isOld := func(s map[string]string) bool { return !isUpgraded(s["ip"], s["port"]) }
			if err != nil || !slices.Equal(master, first) || len(sentinels) != len(upgraded)-1 || slices.ContainsFunc(sentinels, isOld) {
				return fmt.Errorf("%s names %v and lists %v, %v; the first node names %v", n, master, sentinels, err, first)
			}
		}
		return nil
	})
}

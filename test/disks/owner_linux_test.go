//go:build system

package disks

import (
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

var forwardedCounter = regexp.MustCompile(`\nsnakes_atomic_forwarded_total.*`)

// startClients sends commands to each node on several connections, until the test finishes. A client continues after
// an error reply, because requests time out on a degraded disk.
func (c *rebooted) startClients(next func() []string) {
	const connections, pause = 8, 100 * time.Millisecond
	var clients sync.WaitGroup
	c.t.Cleanup(clients.Wait)
	for _, n := range slices.Repeat(c.Nodes(), connections) {
		tcp, err := net.Dial("tcp", n.Addr())
		must(c.t, err)
		c.t.Cleanup(func() { tcp.Close() })
		clients.Go(func() {
			for conn := redis.NewConn(tcp); c.t.Context().Err() == nil; time.Sleep(pause) {
				_, _ = conn.Do(next()...)
			}
		})
	}
}

// awaitOwner waits until all nodes but one forward their transactions, and returns that node. It must not be except.
func (c *rebooted) awaitOwner(except *cluster.Node) *cluster.Node {
	c.t.Helper()
	var owners []*cluster.Node
	c.Await(time.Minute, "a new owner", func() error {
		forwarded := func(n *cluster.Node) string { return forwardedCounter.FindString(n.Get("-/metrics").Body) }
		before := make(map[*cluster.Node]string)
		for _, n := range c.Nodes() {
			before[n] = forwarded(n)
		}
		time.Sleep(3 * time.Second) // the period of the sample
		owners = slices.DeleteFunc(slices.Clone(c.Nodes()), func(n *cluster.Node) bool { return forwarded(n) != before[n] })
		if len(owners) != 1 || owners[0] == except {
			return fmt.Errorf("the nodes that forward nothing are %v", owners)
		}
		return nil
	})
	return owners[0]
}

func TestColdNodesReplaceAnOwnerWithADegradedDisk(t *testing.T) {
	const count = 3000 // 65 MB of page cache, of which a warm-up loads half
	c := startRebooted(t, cluster.Options{Nodes: 3, Env: []string{"GOMEMLIMIT=64MiB"}})
	c.forKeys(c.Node(0), 0, count, "SET", strings.Repeat("v", 16<<10))
	for _, n := range c.Nodes() {
		c.awaitFiles(n)
		n.Stop()
		c.launchCold(n, volume.Speed{})
		c.awaitReadiness(n, "")
		c.awaitWarmUp(n)
	}
	t.Log("All nodes are cold.")
	var isReading atomic.Bool // the files stay uncached until the disk is degraded
	c.startClients(func() []string {
		if isReading.Load() && rand.N(10) > 0 {
			return []string{"GET", fmt.Sprint("k", rand.N(count))}
		}
		return []string{"INCR", "n"}
	})
	first := c.awaitOwner(nil)

	t.Log("The owner's reads become slow. Its writes stay fast, so the other members do not see it lag.")
	must(t, c.volumes[first].Limit(volume.Speed{IOPS: 1e5, BytesPerSecond: 1e9, ReadLatency: time.Second / 2}))
	isReading.Store(true)
	c.awaitOwner(first)
}

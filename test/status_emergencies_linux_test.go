//go:build e2e

package test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

func emergencies() []emergency {
	return []emergency{
		{
			name:    "two of three are down",
			happens: func(_ *testing.T, c *cluster.Cluster) { c.Node(1).Kill(); c.Node(2).Kill() },
			first:   `^NO WRITES  Reads and writes fail: 1 of 3 members is alive, but a quorum is 2\. \S+ and \S+ failed, `,
			offers:  `^snakes status --wait alive=3 `, leads: `^OK  All 3 members`,
			act: func(_ *testing.T, c *cluster.Cluster) { c.Node(1).Start(); c.Node(2).Start() },
		},
		{
			name:    "all are down",
			happens: func(_ *testing.T, c *cluster.Cluster) { c.Node(0).Kill(); c.Node(1).Kill(); c.Node(2).Kill() },
			first:   `(?s)^snakes: .*no server responded.*\nNo node is running at .*\nOtherwise start it( again| and check its log)`,
		},
		{
			name: "a split", options: cluster.Options{Network: cluster.Namespaces, Secret: true},
			happens: func(_ *testing.T, c *cluster.Cluster) { c.Cut([]int{0, 1}, []int{2}) },
			first:   `^DEGRADED  \S+ failed at .*Connections time out`,
			offers:  `^curl .*/-/healthy`, leads: `curl: \((7|28)\)`,
			act: func(_ *testing.T, c *cluster.Cluster) { c.Heal() }, then: `^OK  All 3 members`,
		},
		{
			name:  "a forgotten --join",
			start: func(_ *testing.T, c *cluster.Cluster) { c.Node(2).Start() }, asked: 2,
			first:  `(?s)^OK  The only member is alive.*\nNOTE  This is a single-node cluster\.\n[^\n]*--join`,
			offers: `^snakes events `, leads: `bootstrapped a cluster`,
		},
		{
			name: "a wrong secret", options: cluster.Options{Network: cluster.Namespaces, Secret: true},
			start: func(t *testing.T, c *cluster.Cluster) {
				other := filepath.Join(t.TempDir(), "other.txt")
				_, err := c.Node(2).Exec(cluster.Binary(t), "secret", other)
				must(t, err)
				c.Node(0).Start()
				c.Node(1).Start("--join", c.Node(0).Addr())
				c.Node(2).Start("--join", c.Node(0).Addr(), "--secret-file", other)
			},
			asked: 2, first: `^NO WRITES  Reads and writes fail: .*secret`, offers: `^(sha256sum|snakes events )`, leads: `secret`,
		},
		{
			name: "all keys are deleted",
			happens: func(t *testing.T, c *cluster.Cluster) {
				for i := range 20 {
					must(t, c.Node(i%3).Put(fmt.Sprint("key", i), "v").Expect(201))
				}
				_, err := c.Node(1).Exec(cluster.Binary(t), "delete", "--all", "--yes")
				must(t, err)
			},
			first:  `(?s)^OK  All 3 members.*\nNOTE  All keys have been deleted or have expired\.`,
			offers: `^snakes events --all `, leads: `many keys deleted.*address=.* keys="20"`,
		},
	}
}

// In each emergency, the first line of status must be true, and the first suggested command must be
// the right one and work as printed. Package disks covers full disks.
func TestStatusLeadsOutOfEmergencies(t *testing.T) {
	for _, e := range emergencies() {
		t.Run(e.name, e.simulate)
	}
}

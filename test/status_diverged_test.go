//go:build e2e

package test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/cluster"
)

// addUnseen adds a record to a stopped node. It reuses the dot of an overwritten value, which all
// nodes have seen. Only a bug could cause this.
func addUnseen(t *testing.T, n *cluster.Node, key string) {
	t.Helper()
	store, err := disk.Open(disk.Config{Dir: n.Data})
	if err != nil {
		t.Fatal(err)
	}
	current := make(map[version.Dot]bool)
	var last version.Version
	for _, meta := range store.Scan("") {
		current[meta.Version.Dot] = true
		last = meta.Version
	}
	for last.Counter = 1; current[last.Dot] || !store.Seen().Has(last.Dot); last.Counter++ {
	}
	if got := store.Apply([]replication.Record{{Key: key, Version: last, Value: []byte("of a bug")}}); got[0].Err != nil {
		t.Fatal(got[0].Err)
	}
	must(t, store.Close())
}

// A node whose records differ from the others' must detect that. No node may copy those records,
// and following the advice of status must make the data equal.
func TestStatusNamesANodeThatDiffersAndWhatToDoHelps(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	c.Start()
	for i := range 20 {
		must(t, c.Node(0).Put(fmt.Sprint("key", i), "first").Expect(201))
		must(t, c.Node(0).Put(fmt.Sprint("key", i), "second").Expect(201))
	}
	c.AwaitConverged(time.Minute)
	odd := c.Node(1)
	odd.Stop()
	addUnseen(t, odd, "extra")
	odd.Start()
	advice := "move its data directory aside"
	c.Await(2*time.Minute, "status to name the node that differs", func() error {
		v := statusOf(t, c.Node(0))
		for _, p := range v.Problems {
			if p.Node == odd.Name && strings.Contains(p.What, "its records differ from those of most members") && strings.Contains(p.Do, advice) {
				return nil
			}
		}
		return fmt.Errorf("got %+v", v.Problems)
	})
	must(t, checkMetric(odd, "snakes_digest_differs 1"))
	must(t, checkMetric(c.Node(0), "snakes_digest_differs 0"))
	must(t, c.Node(0).Get("extra?r=1").Expect(404))

	odd.Stop()
	odd.Wipe()
	odd.Start("--join", c.Node(0).Addr())
	c.AwaitMembers(time.Minute)
	c.AwaitConverged(time.Minute)
	must(t, checkMetric(odd, "snakes_digest_differs 0"))
	must(t, odd.Get("extra?r=1").Expect(404))
	must(t, odd.Get("key7?r=1").Expect(200, "second"))
}

//go:build e2e

package test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
)

// All data directories are wiped, the last one after the other nodes have copied the data but
// before they are promoted. No member is left, and the commands that status suggests must recover
// the cluster.
func TestWhatStatusSaysLeadsOutWhenNoMemberIsLeft(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	var all []string
	for _, n := range c.Nodes() {
		all = append(all, "--join", n.Addr())
	}
	c.StartAll(all...)
	c.AwaitMembers(time.Minute)
	const keys = 40
	fill(t, "key", keys, 0, c.Nodes()...)
	empty := func(nodes ...*cluster.Node) {
		for _, n := range nodes {
			n.Stop()
		}
		for _, n := range nodes {
			n.Wipe()
			n.Start(all...)
		}
	}
	first, last := c.Nodes()[:2], c.Node(2)
	empty(first...)
	c.Await(time.Minute, "the new nodes to have everything", func() error {
		for _, n := range first { // one member out of three cannot promote them
			if d, err := n.Digest(); err != nil || d.Keys != keys {
				return fmt.Errorf("%s has %d keys, %v", n, d.Keys, err)
			}
		}
		return nil
	})
	empty(last)
	c.Await(time.Minute, "status to say that no member is left", func() error {
		if v := statusOf(t, c.Node(0)); !strings.Contains(v.Sentence, "0 of 3 members are alive") {
			return fmt.Errorf("got %s", v.Sentence)
		}
		return nil
	})
	for range 3 {
		step := statusOf(t, c.Node(0)).Problems[0].LastResort
		if step == nil {
			t.Fatalf("status tells no way out: %+v", statusOf(t, c.Node(0)))
		}
		if _, stderr, code := execSnakes(t, nil, append(strings.Fields(step.Command)[1:], "--yes")...); code != 0 {
			t.Fatalf("%s: exit code %d: %s", step.Command, code, stderr)
		}
	}
	c.AwaitMembers(time.Minute)
	for i := range keys {
		key := fmt.Sprint("key", i)
		must(t, c.Node(i%3).Get(key).Expect(200, "value of "+key))
	}
}

// statusOf returns the verdict of snakes status with n as the server.
func statusOf(t *testing.T, n *cluster.Node) (v verdict.Verdict) {
	t.Helper()
	out, _, _ := execSnakes(t, n, "status", "-o", "json")
	if err := json.Unmarshal([]byte(out), &v); err != nil {
		t.Fatalf("status: %v: %s", err, out)
	}
	return v
}

//go:build e2e

package test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMovedSeedNameDoesNotMergeClusters(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 5, Network: cluster.Namespaces, Args: []string{"--join", "seed.test"}})
	blue, green := c.Nodes()[:3], c.Nodes()[3:]
	hosts := filepath.Join(t.TempDir(), "hosts")
	pointAt := func(n *cluster.Node) { must(t, os.WriteFile(hosts, []byte(n.Host+" seed.test\n"), 0o644)) }
	pointAt(blue[0])
	for _, n := range c.Nodes() {
		n.Hosts = hosts
	}
	for _, n := range blue {
		n.Start()
	}
	c.AwaitMembers(time.Minute)
	must(t, blue[0].Retry("PUT", "/key", "blue").Expect(201))

	pointAt(green[0])
	green[0].Start("--join-only") // so that it does not bootstrap before the members notice the move
	awaitReason := func() error {
		got := green[0].Get("-/ready").Body
		if !strings.Contains(got, "the --name of a member") || !strings.Contains(got, "another --cluster name") {
			return fmt.Errorf("got %s", got)
		}
		return nil
	}
	c.Await(time.Minute, "the members to notice the move", awaitReason)
	green[0].Stop()
	for _, n := range green {
		n.Start()
	}
	c.Await(time.Minute, "the reason", awaitReason)
	c.Throughout(7*time.Second, "the new nodes waiting", func() error { return green[1].Delete("key").Expect(503) })

	for _, n := range green {
		n.Stop()
		n.Start("--cluster", "green")
	}
	must(t, green[1].Retry("GET", "/key", "").Expect(404))
	must(t, blue[1].Retry("GET", "/key", "").Expect(200, "blue"))
}

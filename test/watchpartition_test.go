//go:build e2e

package test

import (
	"context"
	"iter"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// A watch leaves a node that is cut off. One that knows no other node keeps getting its local writes.
func TestWatchesResumeWhenTheirNodeIsCutOff(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Start()
	must(t, c.Node(0).Retry("PUT", "/before", "v").Expect(201)) // the marker of an empty cluster causes a reset
	c.AwaitConverged(time.Minute)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	watch := func(nodes ...*cluster.Node) (await func(client.EventType, string)) {
		config := client.Config{HTTPClient: c.NewClient()}
		for _, n := range nodes {
			config.Servers = append(config.Servers, n.Addr())
		}
		watcher, err := client.New(config)
		must(t, err)
		next, stop := iter.Pull2(watcher.Watch(ctx, client.Watch{Complete: true}))
		t.Cleanup(stop)
		return func(kind client.EventType, key string) {
			t.Helper()
			for {
				e, err, _ := next()
				if err != nil || e.Type == client.Reset {
					t.Fatalf("got %+v, %v; want %s %s", e, err, kind, key)
				}
				if e.Type == kind && e.Key == key {
					return
				}
			}
		}
	}
	awaitAlone := watch(c.Node(0))
	awaitAlone(client.Started, "")
	awaitAnywhere := watch(c.Nodes()...)
	awaitAnywhere(client.Started, "")
	c.Cut([]int{0}, []int{1, 2})
	must(t, c.Node(1).Retry("PUT", "/majority", "v").Expect(201))
	awaitAnywhere(client.Put, "majority")
	awaitAlone(client.Complete, "") // it has reconnected
	must(t, c.Node(0).Put("minority?w=1", "v").Expect(201))
	awaitAlone(client.Put, "minority")
}

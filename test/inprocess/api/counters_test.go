package api

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/embedded"
)

// Increments go through all nodes, and each must return a distinct sum.
//
// If this machine stalls for as long as a node's lease on the key, another node may take over
// before a sum has reached a majority. That outcome is unknown, and the increment counts at most
// once.
func TestEachAdditionIsCountedOnce(t *testing.T) {
	t.Parallel()
	const clients, additions = 12, 25
	nodes := embedded.RunCluster(t, node.Config{}, "a", "b", "c")
	var mu sync.Mutex // guards the following two
	var sums []int64
	unknown := 0
	var running sync.WaitGroup
	for n := range clients {
		c, err := client.New(client.Config{Servers: []string{nodes[n%len(nodes)].Address()}})
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			defer c.Close()
			for range additions {
				sum, _, err := c.Add(t.Context(), "visits", 1, 0, client.Default)
				failed, _ := errors.AsType[*client.Error](err)
				mu.Lock()
				switch {
				case err == nil:
					sums = append(sums, sum)
				case failed != nil && failed.Written == client.WrittenUnknown:
					t.Log(err)
					unknown++
				default:
					t.Error(err)
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()
	if t.Failed() || unknown > clients*additions/10 {
		t.Fatalf("%d outcomes are unknown", unknown)
	}
	slices.Sort(sums)
	uncounted := int(sums[len(sums)-1]) - len(sums) // sums that no client received
	if len(slices.Compact(slices.Clone(sums))) < len(sums) || uncounted < 0 || uncounted > unknown {
		t.Fatalf("got the sums %v, and %d unknown outcomes", sums, unknown)
	}
}

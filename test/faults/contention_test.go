//go:build e2e

package faults

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
)

var requests = flag.Int64("requests", 3000, "total number of requests in TestContendingClientsSeeNoError")

// TestContendingClientsSeeNoError has 36 clients mix SET, DEL, INCR and EXPIRE on three keys
// through three healthy nodes. No request may fail, neither with TRYAGAIN nor with an unknown
// outcome.
func TestContendingClientsSeeNoError(t *testing.T) {
	const clients, keys = 36, 3
	c := cluster.Start(t, members)
	var sent, failed atomic.Int64
	var running sync.WaitGroup
	for client := range clients {
		e := contents.EndpointOf(c.Node(client % members))
		random := rand.New(rand.NewPCG(*seed, uint64(client)))
		running.Go(func() {
			defer e.Redis.Close()
			for sent.Add(1) <= *requests {
				key := fmt.Sprint("key", random.IntN(keys))
				commands := [][]string{{"SET", key, "1000"}, {"DEL", key}, {"INCR", key}, {"EXPIRE", key, "3600"}}
				command := commands[random.IntN(len(commands))]
				if _, err := e.Do(command...); err != nil && failed.Add(1) <= 10 {
					t.Errorf("%v through %s: %v", command, e.URL, err)
				}
			}
		})
	}
	running.Wait()
	t.Logf("%d of %d requests failed", failed.Load(), *requests)
}

package test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// fill puts and deletes keys through all given nodes, several at a time.
func fill(t *testing.T, prefix string, puts, deletes int, nodes ...*cluster.Node) {
	t.Helper()
	each := func(count int, do func(n *cluster.Node, key string) error) {
		var workers sync.WaitGroup
		errs := make(chan error, 6)
		for w := range cap(errs) {
			workers.Go(func() {
				for i := w; i < count; i += cap(errs) {
					if err := do(nodes[i%len(nodes)], fmt.Sprintf("%s%d", prefix, i)); err != nil {
						errs <- err
						return
					}
				}
			})
		}
		workers.Wait()
		close(errs)
		for err := range errs {
			t.Fatal(err)
		}
	}
	each(puts, func(n *cluster.Node, key string) error { return n.Put(key, "value of "+key).Expect(201) })
	each(deletes, func(n *cluster.Node, key string) error { return n.Delete(key).Expect(204) })
}

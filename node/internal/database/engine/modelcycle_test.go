package engine_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// startChain returns all nodes, with the owner first. Each of the others forwards to its predecessor.
func (w *world) startChain() (nodes []*process, term uint64) {
	owner, _ := w.startForwarding()
	time.Sleep(5 * time.Second) // a round of the maintenance would correct the assumed owners
	term = owner.localHead().Ownership.Term
	nodes = slices.DeleteFunc(w.all(), func(p *process) bool { return p == owner })
	nodes = slices.Insert(nodes, 0, owner)
	for i, p := range nodes[1:] {
		p.assumeOwner(nodes[i], term+uint64(i))
	}
	return nodes, term
}

func (p *process) assumeOwner(owner *process, term uint64) {
	p.databases.Engine.AssumeOwner(database, owner.id, term)
}

// incrementOnEach forwards one increment from each node concurrently. Each batch arrives after its delay.
func (w *world) incrementOnEach(nodes []*process, delays ...time.Duration) {
	var clients sync.WaitGroup
	for i, p := range nodes {
		p.interceptBatch.Store(new(func(deliver deliverFunc) ([]byte, error) {
			time.Sleep(delays[i%len(delays)])
			return deliver()
		}))
		clients.Go(func() {
			must(w.increment(p, "9/n", 0))
			if p.interceptBatch.Load() != nil {
				w.report(stuck, "the write on %s was not forwarded", p)
			}
		})
	}
	clients.Wait()
}

func TestNodesThatForwardInACycleDoNotStall(t *testing.T) {
	for _, size := range []int{2, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			check(t, func(w *world) {
				nodes, term := w.startChain()
				nodes[0].assumeOwner(nodes[size-1], term-1)
				began := time.Now()
				w.incrementOnEach(nodes[:size], time.Millisecond)
				if took := time.Since(began); took > replication.DefaultSilence/2 {
					w.report(stuck, "the writes took %v", took)
				}
				w.wantLength(nodes[0], "9/n", size)
			})
		})
	}
}

func TestASlowOwnerKeepsItsTermWhenABatchIsTurnedAway(t *testing.T) {
	check(t, func(w *world) {
		nodes, term := w.startChain()
		before := nodes[1].forwarded()
		w.incrementOnEach(nodes[1:3], replication.DefaultSilence/2, time.Millisecond)
		if nodes[0].localHead().Ownership.Term != term || nodes[1].forwarded() != before+1 {
			w.report(stuck, "the owner has lost its term, or has not run the slow batch")
		}
		w.wantLength(nodes[0], "9/n", 2)
	})
}

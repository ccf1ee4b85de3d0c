//go:build system

package engine_test

import (
	"sync"
	"time"
)

// home returns the node of the resident clients, which changes every 10 seconds.
func (w *world) home() *process {
	all := w.all()
	return all[int(time.Since(w.began)/(10*time.Second))%len(all)]
}

// runResidentClients runs bursts of transactions on one node under faults, and rare ones on the other nodes.
func runResidentClients(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		resident := func() {
			for range 8 {
				_ = transact(w.home()) // the history has the error
			}
		}
		visitor := func() {
			time.Sleep(w.upTo(4 * time.Second))
			_ = transact(w.pick()) // likewise
		}
		w.underFaults(resident, resident, visitor)
	})
}

// runVisitors lets the clients of other nodes overtake the rounds of a node that keeps its ballot.
func runVisitors(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		all := w.all()
		visitor := func() error {
			time.Sleep(time.Second + w.upTo(time.Second))
			return transact(all[1+w.draw(2)])
		}
		w.withoutFaults(15*time.Second, func() error { return transact(all[0]) }, visitor)
	})
}

// runCompetingNodes runs clients on all nodes, without faults.
func runCompetingNodes(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		clients := w.clientsOnEachNode(transact)
		w.withoutFaults(6*time.Second, append(clients, clients...)...)
	})
}

// runLateBatches delays and repeats batches, so that they race with the ends of their terms. No client may notice.
func runLateBatches(w *world) {
	w.disturbsBatches.Store(true)
	checkTransactions(w, func(transact transactFunc) {
		clients := w.clientsOnEachNode(transact)
		w.withoutFaults(20*time.Second, append(clients, clients...)...)
	})
}

// runCompetingUnderFaults runs bursts of transactions on all nodes under random faults.
func runCompetingUnderFaults(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		burst := func() {
			for p, n := w.pick(), 0; n < 20 && !p.hasCrashed(); n++ {
				_ = transact(p) // the history has the error
			}
		}
		w.underFaults(burst, burst, burst, burst, burst, burst, burst, burst)
	})
}

// runFailingOwners crashes, partitions or pauses each owner. The clients of the other nodes must get their results.
func runFailingOwners(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		var victims sync.Map // the times of their faults, by id
		tolerant := func(p *process) error {
			began := time.Now()
			err := transact(p)
			if at, found := victims.Load(p.id); found && began.Sub(at.(time.Time)) < 4*time.Second {
				return nil
			}
			return err
		}
		saboteur := func() error {
			time.Sleep(2*time.Second + w.upTo(time.Second))
			if owner := w.running(w.pick().localHead().Ownership.Owner); owner != nil {
				victims.Store(owner.id, time.Now())
				w.failOwner(owner)
			}
			return nil
		}
		clients := w.clientsOnEachNode(tolerant)
		w.withoutFaults(20*time.Second, append(append(clients, clients...), saboteur)...)
	})
}

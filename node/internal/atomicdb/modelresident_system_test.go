//go:build system

package atomicdb_test

import "time"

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

package engine

import (
	"slices"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// This file keeps reads working while the disks have no space for a commit.

// maxReadRetries limits the retries after one failure. A retry can still need a commit if it has overlapped with the
// commit of another node.
const maxReadRetries = 3

// readRetry is the state of a lane while it repeats the reads of a round that has lacked disk space. A retry rolls
// back each transaction that needs a commit, and postpones the lane's releases.
type readRetry struct {
	cause error // nil outside of a retry
	count int
}

// isPlainRead reports whether r neither writes nor blocks.
func (r *request) isPlainRead() bool { return !r.mayWrite() && r.waiter == nil }

// hasWritten reports whether the request has had an effect other than expiry. Transaction.ReadOnly is only a hint.
func (p progress) hasWritten() bool {
	return slices.ContainsFunc(p.request.transactions, func(t *Transaction) bool { return t.Stamp != 0 })
}

// failUnlessReadable is failAll, except that reads are retried if err is a lack of disk space.
func (l *lane) failUnlessReadable(err error) {
	if !store.IsOutOfSpace(err) || l.ownReservation != (head.Reservation{}) || l.readRetry.count == maxReadRetries {
		l.failAll(err)
		return
	}
	for _, r := range l.queue {
		if !r.isPlainRead() || replication.TimeLeft(r.ctx) < minTimeLeft {
			l.complete(r, err)
		}
	}
	l.releaseWaiters(err) // also removes the failed requests from the queue
	if len(l.queue) == 0 {
		return
	}
	l.readRetry = readRetry{cause: err, count: l.readRetry.count + 1}
	l.runRound()
	l.readRetry = readRetry{}
}

// needsCommit reports whether the result of the running transaction depends on a commit. A read does if it has
// deleted an expired key or listed keys.
func (tx *Tx) needsCommit() bool {
	return len(tx.written) > 0 || tx.changesHead || tx.round.pass.writes
}

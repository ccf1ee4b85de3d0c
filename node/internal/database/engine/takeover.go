package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// This file decides how long a lane waits for the owner, and finds the outcomes of a batch without it.

const (
	// A lane waits for a responsive owner for roundsOfPatience times as long as its last round took, within these
	// limits, and for minPatience after each commit of that owner. It then ends the term.
	roundsOfPatience = 4
	minPatience      = replication.DefaultSilence
	maxPatience      = 3 * time.Second
	// maxSilence is how long it waits once the owner is silent. Together with the grace period of a ping, that exceeds
	// one retransmission of TCP.
	maxSilence = 150 * time.Millisecond
)

// awaitOwner reports whether the outcomes of a batch have arrived in time. While they are overdue, it pings the
// members. An owner that waits for a script or for slow disks still replies as quickly as the others.
func (l *lane) awaitOwner(b *sentBatch) bool {
	heardAt := b.sentAt
	var last *head.Head
	for pause := replication.MinLag + 3*l.cfg.Distance(b.owner); !b.isDoneAfter(pause); {
		pause = replication.PingInterval
		l.turnAwayBatches()
		l.cfg.Coordinator.Ping()
		waited := time.Since(b.sentAt)
		isSilent := l.cfg.Coordinator.Pace(b.owner).IsSilent || l.isDown(b.owner) // a down member gets no pings
		h := l.peekHead()
		hasCommitted := last != nil && h != nil && h != last && h.Ownership.Term == b.term
		last = h
		switch {
		case l.cfg.Coordinator.IsTransferring() && canOwn(l.cfg.Replica.Members.View(), b.owner):
			b.patience = max(b.patience, min(waited+maxSilence, replication.DefaultTimeout))
			heardAt = time.Now()
		case hasCommitted && !isSilent:
			b.patience = max(b.patience, min(waited+minPatience, maxPatience))
			heardAt = time.Now()
		case hasCommitted || !isSilent: // after a commit, this node's own link is more likely to have lost the ping
			heardAt = time.Now()
		}
		if waited >= b.patience || time.Since(heardAt) >= maxSilence {
			return false
		}
	}
	return b.response != nil
}

// turnAwayBatches returns the batches in the inbox to their senders, which then run a round. While the owner changes,
// nodes can take each other for the owner, and would wait in a cycle. The last batch of any cycle is still in an inbox,
// so it has not run. A batch in the queue must stay, because it may be part of a commit with an unknown outcome.
func (l *lane) turnAwayBatches() {
	l.inbox.Lock()
	defer l.inbox.Unlock()
	for _, r := range l.inbox.requests {
		if r.batch != nil {
			l.turnAway(r)
		}
	}
	l.inbox.requests = slices.DeleteFunc(l.inbox.requests, (*request).isDone)
}

func (l *lane) isDown(id string) bool {
	m, _ := l.cfg.Replica.Members.View().Member(id)
	return !m.Live
}

// isDoneAfter waits for at most the given time until the batch has its response or has failed.
func (b *sentBatch) isDoneAfter(limit time.Duration) bool {
	select {
	case <-b.done:
		return true
	case <-time.After(limit):
		return sleep.IsClosed(b.done)
	}
}

// resultsDue returns until when the response is awaited if only that has the results.
func (b *sentBatch) resultsDue() time.Time { return b.sentAt.Add(b.patience + 2*minPatience) }

// awaitLateResponse reports whether the outcomes have arrived after all, because the owner was only slow. It stops
// waiting once isFutile returns true.
func (b *sentBatch) awaitLateResponse(isFutile func() bool) bool {
	for !b.isDoneAfter(replication.PingInterval) {
		if isFutile() || time.Now().After(b.resultsDue()) {
			return false
		}
	}
	return b.response != nil
}

// setLateResults sets the outcomes of request i, for which the mark has only marked. It runs in the goroutine of the
// client, so that no other client waits for it.
func (b *sentBatch) setLateResults(c store.Coordinator, i int, marked outcome, receipt receipt) {
	results := marked.results
	if b.awaitLateResponse(c.IsIsolated) && b.response.hasRun && len(b.response.outcomes[i].results) == len(results) {
		results = b.response.outcomes[i].results
	}
	for j, result := range results {
		b.requests[i].transactions[j].setResult(result, receipt)
	}
}

func (o outcome) lacksResults() bool {
	return slices.ContainsFunc(o.results, func(r result) bool { return len(r.encoded) == 0 })
}

// lacksPollResults reports whether outcomes lacks the result of a waiter, which only the lane can apply.
func (b *sentBatch) lacksPollResults(outcomes []outcome) bool {
	for i, o := range outcomes {
		if b.requests[i].waiter != nil && o.lacksResults() {
			return true
		}
	}
	return false
}

// takeOver determines the outcomes of a batch without its owner. The requests that have had no effect stay queued.
func (l *lane) takeOver(b *sentBatch) {
	var found head.Ownership
	t := &Transaction{Run: func(tx *Tx) error {
		o := &tx.control().Ownership
		found = *o
		if o.Term == b.term {
			o.Term = 0
			o.Owner = ""
		}
		return nil
	}}
	queue := l.queue
	waiting := l.waiters.queues
	l.waiters.queues = nil // the round must neither serve nor fail a waiter that the owner may have served
	err := l.runInternal(context.Background(), t)
	l.waiters.queues = waiting
	l.queue = queue
	l.forwarding.ownership = head.Ownership{}
	l.forwarding.avoidedTerm = b.term

	if errors.Is(err, errReserved) {
		<-b.done // no term can end during an exclusive run, so only the owner knows the outcomes
	}
	m := found.MarkOf(b.origin)
	isKnown := err == nil && found.ID == b.ownershipID
	if isKnown && m.Serial != b.serial {
		return
	}
	var outcomes []outcome
	if isKnown {
		outcomes = decodeOutcomes(m.Results, b.counts)
	}
	isOwnerDown := func() bool { // all clients of the lane wait meanwhile
		l.cfg.Coordinator.Ping()
		return l.isDown(b.owner)
	}
	switch {
	case outcomes == nil && b.awaitLateResponse(l.cfg.Coordinator.IsIsolated),
		b.lacksPollResults(outcomes) && b.awaitLateResponse(isOwnerDown):
		l.applyResponse(b)
	case outcomes != nil:
		l.applyOutcomes(b, outcomes, onMajority(t.Receipt))
	default:
		l.failUnresolved(b, err)
	}
}

// failUnresolved fails the requests of a batch that may have written. cause is why the term could
// not be ended, or nil. While the term lasts, the owner may still start the batch, so the clients get
// their errors only after it has expired. Otherwise it could overtake their next writes.
func (l *lane) failUnresolved(b *sentBatch, cause error) {
	for i, r := range b.requests {
		sent := r.transactions[:b.counts[i]]
		if !slices.ContainsFunc(sent, func(t *Transaction) bool { return !t.ReadOnly }) {
			continue
		}
		for _, t := range sent {
			t.Err = store.ErrContended
			t.Stamp = 0
			if !t.ReadOnly {
				t.Err = unknownOutcome(cause)
				t.Stamp = l.committed.Stamp + 1 // the lowest one that is possible
			}
		}
		r.finished = len(sent)
		if cause != nil {
			r.awaitResults = func() { time.Sleep(time.Until(b.expiresAt)) }
		}
		l.complete(r, store.ErrContended)
	}
}

// unknownOutcome returns the error of a forwarded write without a result. cause may be nil.
func unknownOutcome(cause error) error {
	unknown := replication.QuorumError{Op: "update", Conditional: true}
	if missed, ok := errors.AsType[*replication.QuorumError](cause); ok {
		unknown = *missed
	}
	unknown.Written = replication.WrittenUnknown
	return &unknown
}

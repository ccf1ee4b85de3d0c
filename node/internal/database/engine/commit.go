package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// maxWaiterAge is how long the result of a round that has served waiters may be used. After that, the round
// checks again whether their clients are connected.
const maxWaiterAge = 100 * time.Millisecond

// attempt is one call of the coordinator for the queued requests. It has a round for each head that the
// coordinator proposes as the current one.
type attempt struct {
	lane   *lane
	ctx    context.Context // carries the earliest deadline
	round  *round          // the last one, or nil
	err    error           // why the last round could not run
	memory roundMemory
}

// runRound runs queued requests and ready waiters. It returns the number of clients to expect for the next
// round.
func (l *lane) runRound() (clients int) {
	l.writeBacks.awaitLarge()
	a := &attempt{lane: l, memory: roundMemory{slots: l.limits.largeRounds}}
	a.ctx = replication.EnsureDeadline(context.Background())
	defer a.memory.release()
	for _, r := range l.queue {
		if replication.IsEarlier(r.ctx, a.ctx) {
			a.ctx = r.ctx
		}
	}
	return l.commitRound(a)
}

// commitRound makes an attempt, and returns the outcomes to the requests.
func (l *lane) commitRound(a *attempt) (clients int) {
	beganAt := time.Now()
	began := replication.EnsureDeadline(context.Background())
	result, err := a.commit()
	l.writeBacks.noteStored(l.series.TakeStoredRiders())
	l.waiters.hasReadyKeys = false
	if err != nil {
		l.fail(a.round, err)
		return 0
	}
	r := a.round
	l.adopt(r, began)
	if wanted := r.pass.wanted; len(wanted) > 0 {
		// Keyspace events need the records of a transaction in the order of one write-back.
		l.replied = l.writeBacks.writeThrough(wanted, l.cfg.HasNotifications(l.prefix))
	}
	if r.pass.writes {
		l.writeBacks.noteCommit(beganAt)
	}
	settleErr := store.WithoutEffect(l.settle(r))
	clients = l.arrived() + len(r.pass.progress)
	l.finish(r, result, settleErr)
	return clients
}

// settle writes the head of a round back, if the round needs that. A write-back that meets a newer record reads the
// head, which a distant node may never manage beside a busy owner. Maintenance therefore stops waiting once there is
// an owner, so that the clients of this lane can be forwarded.
func (l *lane) settle(r *round) error {
	if r.pass.isHeadFull || r.pass.writes && l.cfg.HasNotifications(l.prefix) {
		return l.writeBacks.settle(context.Background())
	}
	if !r.pass.settles {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if !slices.ContainsFunc(r.pass.progress, func(p progress) bool { return p.request.settlesForClient() }) {
		go l.cancelOnceOwned(ctx, cancel) // ends with ctx
	}
	return l.writeBacks.settle(ctx)
}

// commit runs a round on the current head, and commits it if it has written.
func (a *attempt) commit() (receipt, error) {
	l := a.lane
	if l.isQueueReadOnly() {
		current, result, err := a.getHead()
		if err != nil && !errors.Is(err, replication.ErrNotFound) {
			return result, err
		}
		if _, writes := a.change(current); !writes {
			return result, a.checkRead()
		}
	}
	result, err := l.cfg.Coordinator.UpdateHead(a.ctx, l.headKey, &l.series, a.change)
	if _, isNoOp := errors.AsType[*replication.ConditionError](err); isNoOp {
		return result, a.checkRead()
	}
	if isOvertaken(err) {
		result, err = a.resolve(err)
		return onMajority(result), err
	}
	if errors.Is(err, errYielded) {
		return result, errOvertaken
	}
	return result, err
}

func (l *lane) isQueueReadOnly() bool {
	return len(l.queue) > 0 && !slices.ContainsFunc(l.queue, (*request).mayWrite)
}

// checkRead returns the outcome of a round that has not written. After a long pause, the tombstone that would
// have revealed a newer head may have been collected.
func (a *attempt) checkRead() error {
	if a.err == nil && replication.TimeLeft(a.ctx) <= 0 {
		return store.ErrContended
	}
	return a.err
}

// change is the function of the update. The coordinator may call it repeatedly with the same head.
func (a *attempt) change(current record) (next record, write bool) {
	known := a.lane.committed
	if a.round != nil {
		known = a.round.base
	}
	base, err := head.Decode(current, known)
	if err != nil {
		a.err = err
		return next, false
	}
	r := a.round
	if r != nil && r.isExclusive {
		a.err = nil
		if base != r.base {
			a.err = store.ErrContended
		}
	} else if r == nil || base != r.base || r.pass.serving.hasServed() && time.Since(r.finishedAt) > maxWaiterAge {
		r.discard()
		a.round = a.newRound(base)
		a.round.hasCollided = r != nil && base != r.base
		a.err = a.round.execute()
		w := a.lane.writeBacks
		a.lane.series.SetRiders(w.confirmedAt, w.riders(base, a.round.pass.next))
	}
	return a.round.record, a.err == nil && a.round.pass.writes
}

// roundMemory is the right of an attempt to use more than largeRound bytes.
type roundMemory struct {
	slots   chan struct{} // limits.largeRounds
	hasSlot bool
}

// reserveMemory waits until the node has memory for a large round. It aborts the transaction while the other
// queued requests still have time for a round.
func (tx *Tx) reserveMemory() {
	m := tx.round.memory
	if m.hasSlot {
		return
	}
	select {
	case m.slots <- struct{}{}:
		m.hasSlot = true
		return
	default:
	}
	select {
	case m.slots <- struct{}{}:
		m.hasSlot = true
	case <-time.After(replication.TimeLeft(tx.round.ctx) - minTimeLeft - finishTime):
		if tx.transaction.Run != nil { // the round's own bookkeeping cannot be rolled back
			tx.Abort(store.ErrContended)
		}
	}
}

func (m *roundMemory) release() {
	if m.hasSlot {
		<-m.slots
	}
}

// adopt makes a round that has succeeded the state of the lane.
func (l *lane) adopt(r *round, began context.Context) {
	l.headTicks = 0
	l.committed = r.base
	if r.pass.writes {
		l.committed = r.pass.next
		l.commits.Add(1)
	}
	for _, it := range r.pass.dirty {
		it.isDirty = false
		it.growth = 0
		l.cache.measure(it)
		if !it.Exists {
			l.cache.visits += visitsPerItem
		}
	}
	if r.pass.next.Floor == r.base.Floor {
		l.cache.validFor = l.committed.ID()
	}
	r.releases.adopt(r.pass.writes, r.pass.hasReleased)
	l.writeBacks.noteHead(l.committed, began)
	l.waiters.adopt(&r.pass.serving)
	l.allowances.save()
	l.coverage.adopt(r.base, l.committed)
	l.direct.committed.Store(l.committed)
	l.noteOwnership(r)
}

// finish returns the results of a round that has succeeded.
func (l *lane) finish(r *round, result receipt, settleErr error) {
	for _, p := range r.pass.progress {
		for _, t := range p.request.transactions[:p.finished] {
			t.Receipt = result
			if t.settles && t.Err == nil {
				t.Err = settleErr
			}
		}
		if b := p.request.batch; b != nil {
			b.response.receipt = result
		}
		if p.delay > 0 {
			p.request.transactions[p.finished].hasWaited = true
		}
		p.request.finished = p.finished
		p.request.delay = p.delay
		l.transactions.Add(uint64(p.finished))
		l.complete(p.request, nil)
	}
	// The started requests are either complete or parked as waiters.
	l.queue = slices.DeleteFunc(slices.Delete(l.queue, 0, r.pass.started), (*request).isDone)
	switch {
	case r.pass.isHeadFull && settleErr != nil:
		l.failUnlessReadable(settleErr)
	case l.committed.State != head.Ready:
		l.releaseWaiters(store.NotReadyError(l.number, l.committed.State))
	}
}

// fail returns the error of a round, which may be nil if it has not run.
func (l *lane) fail(r *round, err error) {
	r.discard()
	if errors.Is(err, errOvertaken) {
		l.waiters.hasReadyKeys = !l.waiters.isEmpty()
		return // the requests run again, within their deadlines
	}
	if errors.Is(err, errReserved) {
		l.waiters.hasReadyKeys = !l.waiters.isEmpty()
		l.turnQueuedAway()
		return
	}
	if p, ok := errors.AsType[*replication.PanicError](err); ok {
		l.cfg.reportPanic("panic in a round", l.number, p)
	}
	rejection := store.WithoutEffect(err)
	if r != nil && store.IsUnknownOutcome(err) {
		for _, p := range r.pass.progress {
			if store.IsOutOfSpace(rejection) && p.request.isPlainRead() && !p.hasWritten() {
				continue // it runs again, see failUnlessReadable
			}
			for _, t := range p.request.transactions[:p.finished] {
				t.Err = rejection
				if t.Stamp != 0 {
					t.Err = err
				}
			}
			p.request.finished = p.finished
			l.complete(p.request, rejection)
		}
	}
	if store.IsContended(rejection) { // the cluster is available, so parked waiters keep their places
		l.failQueued(rejection)
	} else {
		l.failUnlessReadable(rejection)
	}
}

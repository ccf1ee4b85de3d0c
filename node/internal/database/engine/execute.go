package engine

import (
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/replication"
)

// ErrBackedUp means that a transaction has had no effect because of Sender.IsBackedUp, and must be executed again.
// The first transaction of a call never gets it, and all after the first one with it do.
var ErrBackedUp = errors.New("the results of earlier transactions must be sent first")

func (t *Transaction) isBackedUp() bool { return t.Sender != nil && t.Sender.IsBackedUp() }

// Execute runs transactions in order, and sets their outcomes. If the cluster fails one of them, the later
// ones fail without running. Cancelling ctx does not interrupt a round, because the lane may be using the caller's
// memory. Once Execute has returned, the engine can still read a transaction that has failed, but no other one.
//
// ctx carries the deadline of the client's request. Each round that finishes a transaction renews it, whereas
// waiting does so only while the client is connected (A12).
func (e *Engine) Execute(ctx context.Context, number int, transactions []*Transaction) {
	step := replication.EnsureDeadline(context.WithoutCancel(ctx))
	l := e.lane(number)
	if l != nil && l.direct.try(step, transactions) {
		l.transactions.Add(uint64(len(transactions)))
		return
	}
	if l.isCold() {
		e.loadKeys(maxLoadTime, transactions...)
	}
	r := &request{ctx: step, transactions: transactions}
	if len(transactions) > 0 && !transactions[0].isUrgent {
		r.arrival = time.Now()
	}
	for {
		e.start(number, r)
		r.await()
		transactions = transactions[r.finished:]
		if len(transactions) == 0 {
			return
		}
		err := r.err
		if err == nil && r.finished > 0 && transactions[0].isBackedUp() {
			err = ErrBackedUp
		}
		if err == nil && r.finished > 0 && r.exclusive == nil { // the rest of a pipeline waits for an exclusive run
			step, err = replication.NextStep(step)
		}
		next := &request{ctx: step, transactions: transactions, arrival: r.arrival}
		if r.finished > 0 {
			next.arrival = time.Now()
		}
		if err == nil {
			err = e.awaitTurn(ctx, number, r, next)
		}
		if err != nil {
			for _, t := range transactions {
				t.Err = err
				t.Stamp = 0
			}
			return
		}
		r = next
	}
}

// start passes r to the lane of a database. The writes of an HTTP batch arrive together, so that they share a round.
func (e *Engine) start(number int, r *request) {
	l := e.lane(number)
	if r.writesThrough() && replication.StartWithGroup(r.ctx, func() { l.submit(r) }) {
		return
	}
	if !l.runInline(r) {
		l.submit(r)
	}
}

// awaitTurn waits until the unfinished transactions of last can be submitted as next, and sets the deadline of
// next. caller is the context that was passed to Execute.
func (e *Engine) awaitTurn(caller context.Context, number int, last, next *request) (err error) {
	t := next.transactions[0]
	mustPreload := (isMiss(t.Err) || t.Err == errNeedsExclusive) && t.needsPreload(e.cfg.Replica.Store)
	if last.delay > 0 || last.isTurnedAway || mustPreload || t.Err == errNeedsExclusive {
		backpressure.EndAdmission(caller) // the clients of other databases need the capacity
	}
	time.Sleep(last.delay) // zero unless the round has postponed the transaction
	if mustPreload {
		e.preload(t)
	} else if file, ok := t.Err.(miss); ok {
		e.loadKeys(maxLoadTime, next.transactions...)
		<-file
	}
	if last.isTurnedAway {
		time.Sleep(reservedPause) // polls for the end of the reservation, which another node may hold
		switch {
		case t.Sender != nil:
		case caller.Err() != nil && t.IsBlocking:
			return context.Canceled // as in Await
		case caller.Err() != nil:
			return store.ErrContended
		case !t.isInternal && !t.IsBlocking: // the client expects its result within the deadline
			return checkTimeLeft(next.ctx)
		}
	}
	if t.Err == errNeedsExclusive {
		return e.admitExclusive(number, next)
	}
	next.ctx, err = AfterWait(next.ctx)
	return err
}

// AfterWait returns the context for a request that has only waited since step began. It has a new deadline if the
// client is still connected. Otherwise the client may have repeated its write elsewhere, or rely on a later delete,
// so the deadline of step applies.
func AfterWait(step context.Context) (context.Context, error) {
	renewed, err := replication.NextStep(step) // first, so that a pause after the check counts
	if err == nil && replication.HasClientLeft(step) {
		return step, checkTimeLeft(step)
	}
	return renewed, err
}

// checkTimeLeft returns an error if the deadline of ctx is too close for a round.
func checkTimeLeft(ctx context.Context) error {
	if replication.TimeLeft(ctx) < minTimeLeft {
		return store.ErrContended
	}
	return nil
}

package engine

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// Job queues repeat a script until it succeeds, so rejecting one that has a backlog to handle would stop the queue
// permanently. A transaction that is too large or too slow for a round gets an exclusive run, with higher limits:
//
//  1. Its lane commits a reservation, which makes all other transactions of the database wait.
//  2. It runs on that head, outside of an update and without a deadline.
//  3. The lane commits it like any round, unless the head has changed.
//  4. The lane writes the entries back, and ends the reservation.
//
// A node has one exclusive run at a time, which bounds their memory.
const (
	// These are the limits of an exclusive run. Each key or page that is read takes memory even if it is missing.
	exclusiveReadLimit = 256 << 20
	exclusiveKeyLimit  = 1_000_000
	// minExclusiveBytes is the data that a transaction must have used to get an exclusive run. One that reaches a
	// limit with less is an endless loop rather than a backlog.
	minExclusiveBytes = 64 << 10
	// slowRound is the time after which other nodes overtake a round.
	slowRound    = 250 * time.Millisecond
	usesPerCheck = 256
	// exclusiveBackoff is how long a transaction gets no further exclusive run after it has exceeded the limits of
	// one. Its repetitions would otherwise keep the database reserved.
	exclusiveBackoff = 30 * time.Second
)

// Sender is the client of a transaction that may wait for longer than the deadline of a request, and that may
// get an exclusive run. Name is called by the goroutine that has called [Engine.Execute].
type Sender interface {
	// Name returns the same text for each repetition of the transaction.
	Name() string
	// IsBackedUp reports whether the sender must pass on its results before another transaction runs; see
	// ErrBackedUp. It may be called in the lane.
	IsBackedUp() bool
}

// errNeedsExclusive aborts a transaction that must be repeated in an exclusive run.
var errNeedsExclusive = errors.New("the transaction needs an exclusive run")

// IsExclusive reports whether the transaction has the database to itself. The caller should then raise its own
// limits on time and memory, and need not share them with other transactions.
func (tx *Tx) IsExclusive() bool { return tx.round.isExclusive }

// mayBecomeExclusive reports whether the transaction could get an exclusive run.
// That of another node is handed back for it.
func (tx *Tx) mayBecomeExclusive() bool {
	t := tx.transaction
	return tx.readBytes+tx.writeBytes+tx.skippedBytes >= minExclusiveBytes && (t.Sender != nil || t.isRemote) &&
		!tx.round.isExclusive && tx.cfg.CheckFeature(membership.ExclusiveRuns) == nil
}

// escalate returns the outcome of a run that has taken the given time. That is errNeedsExclusive if higher limits may
// help, or if other nodes would overtake its commit.
func (tx *Tx) escalate(err error, took time.Duration) error {
	isTooLarge := err != nil && errors.Is(err, errkind.ErrTransactionSize)
	isTooSlow := err == nil && took > slowRound && !tx.mayStaySlow(tx.transaction.ReadOnly)
	if (isTooLarge || isTooSlow) && tx.mayBecomeExclusive() {
		return errNeedsExclusive
	}
	return err
}

// checkPace is called for each use of a key or page. It moves a slow transaction to an exclusive run.
func (tx *Tx) checkPace() {
	tx.uses++
	if tx.uses%usesPerCheck == 0 && time.Since(tx.round.began) > slowRound && !tx.mayStaySlow(false) &&
		tx.mayBecomeExclusive() {
		tx.Abort(errNeedsExclusive)
	}
}

// mayStaySlow reports whether a slow transaction should continue in its round, which it may while there is time for
// another attempt. It does so if it is a read that has its result already, if it mostly fills its reply, whose limit
// no exclusive run raises, or if such a run would have to wait for another database.
func (tx *Tx) mayStaySlow(isFinishedRead bool) bool {
	return (isFinishedRead || 2*tx.replyBytes > tx.readBytes || len(tx.round.exclusiveSlot) > 0) &&
		replication.TimeLeft(tx.round.ctx) > 2*minTimeLeft
}

// NoteReply records that bytes of the data that was read are part of a reply, which the caller limits. They are no
// reason for an exclusive run, so an oversized reply fails without reserving the database.
func (tx *Tx) NoteReply(bytes int64) { tx.replyBytes += bytes }

// exclusiveRuns admits the exclusive runs of a node.
type exclusiveRuns struct {
	slot chan struct{} // is full during a run

	mu       sync.Mutex // guards rejected
	rejected map[runName]rejectedRun
}

type runName struct {
	number int
	name   string
}

type rejectedRun struct {
	err error
	at  time.Time
}

// recentError returns the error of a recent run that has exceeded the limits, or nil.
func (e *exclusiveRuns) recentError(name runName) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.rejected, func(_ runName, r rejectedRun) bool { return time.Since(r.at) > exclusiveBackoff })
	return e.rejected[name].err
}

func (e *exclusiveRuns) noteResult(name runName, err error) {
	if errors.Is(err, errkind.ErrTransactionSize) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.rejected[name] = rejectedRun{err, time.Now()}
	}
}

// admitExclusive waits for this node's turn, and makes r the request for an exclusive run of its first transaction.
// Unless that fails, the caller must submit r.
func (e *Engine) admitExclusive(number int, r *request) (err error) {
	t := r.transactions[0]
	r.transactions = r.transactions[:1]
	r.exclusive = &runName{number, t.Sender.Name()}
	select {
	case e.limits.exclusiveRuns.slot <- struct{}{}: // the lane frees it
	case <-e.closing:
		return replication.ErrClosed
	}
	if r.ctx, err = AfterWait(r.ctx); err != nil {
		<-e.limits.exclusiveRuns.slot
	}
	return err
}

// runExclusive serves a request of admitExclusive.
func (l *lane) runExclusive(r *request) {
	defer func() { <-l.limits.exclusiveRuns.slot }()
	t := r.transactions[0]
	if err := l.limits.exclusiveRuns.recentError(*r.exclusive); err != nil {
		t.Err = err
		r.finished = 1
		l.complete(r, nil)
		return
	}
	if l.turns.wasReserved || checkTimeLeft(r.ctx) != nil {
		l.turnAway(r)
		return
	}
	l.setOccupied(true)
	defer l.setOccupied(false)
	switch err := l.reserve(r.ctx); {
	case err == nil:
		l.runReserved(r)
		l.endOwnReservation()
		l.turns = turns{wasReserved: true, handicap: 1}
	case errors.Is(err, errReserved), errors.Is(err, errPinned):
		l.turnAway(r)
	default:
		l.complete(r, store.WithoutEffect(err))
	}
}

// runReserved runs the transaction of r on the head with this lane's reservation, and commits it.
func (l *lane) runReserved(r *request) {
	a := &attempt{lane: l, ctx: context.Background(), memory: roundMemory{hasSlot: true}}
	a.round = a.newRound(l.committed)
	a.round.isExclusive = true
	a.round.maxRead = max(exclusiveReadLimit, l.limits.maxRead)
	a.round.maxWrite = maxWriteLimit
	a.round.queue = []*request{r}
	a.round.waiters = newWaiters(l.waiters.lookup) // their clients may be gone by the time of the commit
	defer func() { l.cache.tx = nil }()

	err := a.round.execute()
	l.limits.exclusiveRuns.noteResult(*r.exclusive, r.transactions[0].Err)
	a.ctx = r.ctx
	if err == nil && replication.TimeLeft(r.ctx) < minTimeLeft {
		// The client may have left. The commit fails unless the reservation has kept all later writes waiting.
		a.ctx, err = replication.NextStep(r.ctx)
	}
	if err != nil {
		a.round.discard()
		l.complete(r, store.WithoutEffect(err))
		return
	}
	l.queue = a.round.queue
	l.series.SetRiders(a.ctx, nil)
	l.commitRound(a)
	l.failQueued(store.ErrContended) // another node has ended the reservation
	l.waiters.hasReadyKeys = !l.waiters.isEmpty()
}

// setOccupied makes the lane turn all requests away, or accept them again.
func (l *lane) setOccupied(isOccupied bool) {
	l.inbox.Lock()
	l.inbox.isOccupied = isOccupied
	l.inbox.Unlock()
	if isOccupied {
		l.readInbox()
		l.turnQueuedAway()
	}
}

// runInternal runs a transaction of the lane itself, while no request is queued.
func (l *lane) runInternal(ctx context.Context, t *Transaction) error {
	t.isInternal = true
	r := &request{
		ctx:          replication.EnsureDeadline(ctx),
		transactions: []*Transaction{t},
		done:         make(chan struct{}),
	}
	l.queue = []*request{r}
	for !r.isDone() {
		if replication.TimeLeft(r.ctx) < minTimeLeft {
			l.failQueued(store.ErrContended)
		} else {
			l.runRound()
		}
	}
	switch {
	case r.isTurnedAway:
		return errReserved
	case r.err != nil:
		return r.err
	}
	return t.Err
}

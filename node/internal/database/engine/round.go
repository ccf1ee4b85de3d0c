package engine

import (
	"cmp"
	"context"
	"errors"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

const (
	// MaxRoundTime is the time after which a round starts no further transaction. The head should reach the
	// replicas while this node has its lease, or other nodes overtake the round.
	MaxRoundTime = 25 * time.Millisecond
	// MaxHeadBytes is the size of the head from which a round starts no further write.
	MaxHeadBytes = 2 << 20
	// largeRound is the amount of data above which a round needs a slot of limits.largeRounds. It then
	// starts no further transaction.
	largeRound = 4 << 20
	// maxStalePasses is the number of passes with stale records after which each read is confirmed separately.
	// Otherwise a chain of dependent reads could take a pass for each.
	maxStalePasses = 2
)

// round executes the queued transactions on one head.
//
// Transactions modify cached values in place, so there is no undo log. To roll one back, the round drops the
// affected values from the cache and starts another pass, in which that transaction fails without running.
type round struct {
	// A round does not know its lane. It reaches the node through the first group of fields, and the state that
	// outlasts it through the second.
	cfg               *config
	number            int
	prefix            string
	maxRead, maxWrite int64
	maxValue          int64
	readLocal         func(key string) (record, bool)
	ctx               context.Context // carries the earliest deadline of the requests
	memory            *roundMemory
	exclusiveSlot     chan struct{} // is full while another database has an exclusive run

	cache       *cache
	coverage    *coverage
	writeBacks  *writeBacks
	waiters     *waiters
	releases    *releases
	allowances  *allowances
	competition *competition
	pinsSeen    map[uint64]time.Time
	sighting    *sighting
	missedAt    *atomic.Pointer[time.Time]
	// ownReservation is that of the lane. isExclusive is set for the round that it was made for.
	ownReservation head.Reservation
	isExclusive    bool
	// isDirect is set for a direct read. It has a cache of its own and no other state, and must not modify pass.next.
	isDirect bool
	// commitErr, unless nil, fails the transactions that need a commit. See readRetry.
	commitErr error

	queue       []*request
	base        *head.Head
	isNewHead   bool // the lane's last round has ended with another head than base
	hasCollided bool // another node has committed since the previous round of the attempt
	finishedAt  time.Time
	record      record // the next head
	roundClock

	// records holds the records that were read, and unconfirmed those that come from this node alone.
	records     map[string]record
	unconfirmed []replication.KeyVersion
	// unreadable holds the keys whose records have only their metadata.
	unreadable  map[string]bool
	stalePasses int
	staleSteps  int           // of the last stale pass, which the next one may repeat even after MaxRoundTime
	loadedBytes int64         // since the last stale pass
	diskWait    time.Duration // see shortDiskWait
	// newest is the highest wall time among those records, and hasSeenNewer is set if a write-back is newer
	// than base.
	newest       int64
	hasSeenNewer bool
	// rejected holds the transactions that were rolled back. minSteps is the number of steps up to the last
	// of them, which the next pass must reach.
	rejected map[*Transaction]error
	minSteps int

	pass pass
	tx   Tx // is reused for the transactions of requests
}

// pass is the part of a round that a rollback discards.
type pass struct {
	next   *head.Head
	dirty  []*item
	trees  []string // created in this pass
	writes bool     // next must be committed
	// headBytes is the size of next, and growth the disk space that its entries will add.
	headBytes, growth int64
	// scopes has an element for each token scope whose growth the pass has used.
	scopes []scopeGrowth

	steps    int        // the transactions that have run
	started  int        // the queued requests that have had their turn
	progress []progress // of the requests that return to their clients
	serving  waiterPass
	wanted   []wantedRecord

	settles, isHeadFull, hasReleased bool
	hasAppointed                     bool // next has a new owner
	isStalled                        bool // writers wait for a snapshot
}

// progress is the future result of a request.
type progress struct {
	request  *request
	finished int
	delay    time.Duration
}

// errRolledBack ends a pass.
var errRolledBack = errors.New("a transaction was rolled back")

func (a *attempt) newRound(base *head.Head) *round {
	l := a.lane
	l.cache.begin(base)
	l.writeBacks.markStored(base)
	l.coverage.beginRound(base)
	maxWrite := l.limits.writeLimit()
	exclusiveSlot := l.limits.exclusiveRuns.slot
	if l.exclusive != nil {
		exclusiveSlot = nil
	}
	released := &l.releases
	if l.readRetry.cause != nil {
		released = new(releases)
	}
	return &round{
		cfg: l.cfg, number: l.number, prefix: l.prefix, maxRead: max(l.limits.maxRead, maxWrite), maxWrite: maxWrite,
		maxValue: l.limits.maxValue(), readLocal: l.store.LocalRecord, ctx: a.ctx, memory: &a.memory,
		exclusiveSlot: exclusiveSlot, commitErr: l.readRetry.cause,
		cache: &l.cache, writeBacks: l.writeBacks, waiters: l.waiters, releases: released,
		allowances: l.allowances, pinsSeen: l.pinsSeen, sighting: &l.sighting, ownReservation: l.ownReservation,
		competition: &l.competition, queue: l.queue, base: base, isNewHead: base != l.committed,
		records: make(map[string]record), coverage: &l.coverage, missedAt: &l.missedAt,
		began: time.Now(),
	}
}

// execute runs passes until one has used only current records.
func (r *round) execute() error {
	for {
		err := r.runPass()
		if errors.Is(err, errRolledBack) {
			continue
		}
		if err != nil {
			return err
		}
		isCurrent, err := r.confirm()
		if err != nil {
			return err
		}
		if isCurrent {
			break
		}
		r.stalePasses++
		r.rejected = nil
		r.minSteps = 0
		r.staleSteps = r.pass.steps
		r.loadedBytes = 0
	}
	for _, err := range r.rejected {
		if p, ok := errors.AsType[*replication.PanicError](err); ok && !r.hasSeenNewer {
			r.cfg.reportPanic("panic in a transaction", r.number, p)
		}
	}
	r.pass.writes = r.pass.writes || r.isExclusive || r.hasSeenNewer || r.pass.serving.hasClaimed ||
		r.pass.hasReleased && (r.pass.steps == 0 || r.releases.isDue())
	if r.pass.writes {
		r.buildHead()
	}
	r.finishedAt = time.Now()
	return nil
}

// discard drops the uncommitted values from the cache. r may be nil.
func (r *round) discard() {
	if r == nil {
		return
	}
	for _, it := range r.pass.dirty {
		r.cache.remove(it.key)
	}
	r.pass.dirty = nil
	if r.pass.next != nil && r.pass.next.Floor != r.base.Floor {
		r.cache.epoch++
	}
}

func (r *round) runPass() error {
	r.discard()
	r.pass = pass{next: r.base.Successor(randomID(), r.cfg.Replica.Origin())}
	r.pass.next.Stamp = store.FirstStamp(r.base, r.cfg.Replica)
	for key, e := range r.base.Entries {
		if !e.IsStored {
			r.pass.headBytes += e.Size(key)
			r.pass.growth += e.Growth
		}
	}
	r.pass.isHeadFull = r.pass.headBytes >= MaxHeadBytes
	if err := r.checkReservation(); err != nil {
		return err
	}
	r.pass.isStalled = r.expirePins()
	r.allowances.beginPass(r.began, r.base.Settings)
	r.pass.serving = r.waiters.beginPass(r, r.base, r.pass.next, r.isNewHead)
	r.restampBlocked()
	r.tick()
	if !r.releases.isEmpty() {
		tx := r.begin(&Transaction{isInternal: true})
		r.pass.hasReleased = tx.removeHolds(r.releases.contains)
		tx.finish()
	}
	err := r.pass.serving.serve()
	for err == nil && r.pass.started < len(r.queue) && r.hasRoomFor(r.queue[r.pass.started].transactions[0]) {
		r.pass.started++
		err = r.runRequest(r.queue[r.pass.started-1])
	}
	return err
}

// hasRoomFor reports whether the pass may start a transaction.
func (r *round) hasRoomFor(t *Transaction) bool {
	if r.hasFullHead() && !t.ReadOnly {
		return false
	}
	hasTime := r.elapsed < MaxRoundTime || r.pass.steps < r.staleSteps
	return r.pass.steps < max(1, r.minSteps) || r.loadedBytes < largeRound && hasTime
}

func (r *round) runRequest(q *request) error {
	if q.waiter != nil {
		return r.pass.serving.runNew(q)
	}
	if q.batch != nil {
		return r.runBatch(q)
	}
	p := progress{request: q}
	for _, t := range q.transactions {
		if p.finished > 0 && (!r.hasRoomFor(t) || t.isBackedUp()) {
			break
		}
		if r.pass.isStalled && !t.ReadOnly && !t.isInternal {
			p.delay = pinPause
			break
		}
		if err := r.runTransaction(t); err != nil {
			return err
		}
		if t.Err == errNeedsExclusive || isMiss(t.Err) {
			break
		}
		if delay, ok := t.Err.(postponement); ok {
			p.delay = time.Duration(delay)
			break
		}
		p.finished++
		if err := r.pass.serving.serve(); err != nil {
			return err
		}
	}
	r.pass.progress = append(r.pass.progress, p)
	return nil
}

// runTransaction sets the outcome that t has if the round succeeds. An error ends the pass.
func (r *round) runTransaction(t *Transaction) error {
	r.pass.steps++
	t.Stamp = 0
	t.Err = r.rejected[t]
	if t.Err == nil && r.pass.next.State != head.Ready && !t.isInternal {
		t.Err = store.NotReadyError(r.number, r.pass.next.State)
	}
	if t.Err != nil {
		return nil
	}
	tx := r.beginIn(&r.tx, t)
	t.Err = tx.run(t.Run)
	if isMiss(t.Err) && !tx.needsRollback() {
		return nil
	}
	t.Err = tx.escalate(t.Err, r.elapsed-tx.began)
	tx.countKeys()
	if t.Err == nil || t.Err == ErrWouldBlock {
		t.Err = cmp.Or(tx.checkSpace(), t.Err)
	}
	if t.Err == nil || t.Err == ErrWouldBlock {
		tx.finish()
		r.pass.settles = r.pass.settles || t.settles
		return nil
	}
	for _, it := range tx.read {
		r.cache.remove(it.key)
	}
	if failure, ok := t.Err.(roundFailure); ok {
		return failure.error
	}
	if r.rejected == nil {
		r.rejected = make(map[*Transaction]error)
	}
	if t.Shorten == nil || t.Err == errNeedsExclusive || isMiss(t.Err) || !t.Shorten(t.Err) {
		r.rejected[t] = t.Err
	}
	r.minSteps = max(r.minSteps, r.pass.steps)
	return errRolledBack
}

// roundFailure aborts a transaction because the cluster has failed. The others could not commit either.
type roundFailure struct{ error }

// postponement aborts a transaction that must run again after that time.
type postponement time.Duration

// Error implements error.
func (postponement) Error() string { return "the transaction has to wait" }

// abortion is the argument of the panic with which a method of Tx aborts its transaction.
type abortion struct{ err error }

// Catch returns the error of f, or the error with which the transaction was aborted during f. Code that cannot
// let a panic pass, such as an interpreter, calls it and must then return that error from Transaction.Run.
func (tx *Tx) Catch(f func() error) (err error) {
	defer func() {
		switch value := recover().(type) {
		case nil:
		case abortion:
			err = value.err
		default:
			err = &replication.PanicError{Value: value, Stack: debug.Stack()}
			if cause, ok := value.(error); ok && errors.Is(cause, collection.ErrInconsistent) {
				err = errBrokenCollection(tx.round.number, cause)
			}
		}
	}()
	return f()
}

// run is Catch for the whole transaction, which may wait for the disk or for other nodes.
func (tx *Tx) run(f func(*Tx) error) error {
	defer tx.round.tick()
	return tx.Catch(func() error { return f(tx) })
}

// Abort rolls the transaction back with err. It does not return.
func (tx *Tx) Abort(err error) { panic(abortion{err}) }

// buildHead adds the entries to the next head, and encodes it.
func (r *round) buildHead() {
	for _, it := range r.pass.dirty {
		it.Bytes = it.Encode()
	}
	r.markGarbage()
	next := r.pass.next
	next.Stamp = max(next.Stamp, r.newest)
	next.NoteHandover(r.base)
	r.updateOwnership()
	next.Entries = make(map[string]*head.Entry, len(r.base.Entries)+len(r.pass.dirty))
	for key, e := range r.base.Entries {
		if !e.IsStored || len(next.Pins) > 0 {
			next.Entries[key] = e
		}
	}
	for _, it := range r.pass.dirty {
		e := &head.Entry{
			Stamp:       it.stamp,
			Sequence:    next.Sequence,
			Writer:      next.Writer,
			IsDeleted:   !it.Exists,
			Cause:       it.cause,
			ContentType: it.ContentType,
			Value:       it.Bytes,
			Ends:        it.Ends,
			Omitted:     r.takeOmission(it),
			IsHot:       r.base.Entries[it.key] != nil,
			Growth:      it.growth,
		}
		if replaced := next.Entries[it.key]; replaced != nil {
			e.Growth += replaced.Growth
		}
		next.Entries[it.key] = e
	}
	if len(next.Entries) == 0 {
		next.Entries = nil // an idle lane keeps this head, and the map has room for the entries of the base
	}
	r.record = next.Record()
}

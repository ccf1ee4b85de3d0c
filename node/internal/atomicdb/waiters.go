package atomicdb

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication"
)

// ErrWouldBlock is returned by the transaction of a waiter that has found nothing and has not written.
var ErrWouldBlock = errors.New("the transaction has to wait for a key")

// A node serves its waiters in the round that pushes an element, so the waiters of other nodes would never get
// one. A node whose waiters have missed an element therefore claims the next turn in the head.
const (
	// starvationTime is how long a waiter must have waited for its node to claim a turn.
	starvationTime = 100 * time.Millisecond
	// turnTime is how long other nodes leave an element to that node.
	turnTime = 250 * time.Millisecond
	// maxTurns limits the claims in a head.
	maxTurns = 64
)

// waiter describes a request that may block.
type waiter struct {
	keys  []string // distinct
	since time.Time
}

// waitQueue holds the waiters of one key, oldest first.
type waitQueue struct {
	requests []*request
	// stamp is that of the key when the waiters last found nothing, or -1.
	stamp int64
	// deferredAt is when the lane started to leave an element to another node, or zero.
	deferredAt time.Time
}

// examination is the state of a key after its waiters have had their turn.
type examination struct {
	stamp      int64
	isDeferred bool
}

// Await runs t, and runs it again after each change of keys until it no longer returns ErrWouldBlock. The
// waiters of a key take their turns in the order of their arrival. Unless t is read-only, it is assumed to
// take elements that other waiters compete for.
//
// If ctx is done first, t.Err is context.Canceled. A waiter also fails if this node loses the majority.
func (d *Databases) Await(ctx context.Context, number int, t *Transaction, keys []string) {
	t.hasWaited = true // a postponed waiter would lose its place
	r := &request{
		ctx:          replication.EnsureDeadline(context.WithoutCancel(ctx)),
		transactions: []*Transaction{t},
		waiter:       &waiter{keys: slices.Compact(slices.Sorted(slices.Values(keys))), since: time.Now()},
	}
	l := d.lane(number)
	l.submit(r)
	if l != nil {
		defer context.AfterFunc(ctx, func() { l.cancel(r) })()
	}
	<-r.done
	if r.finished == 0 {
		t.Err = r.err
		t.Stamp = 0
	}
}

func (l *lane) cancel(r *request) {
	l.inbox.Lock()
	defer l.inbox.Unlock()
	l.inbox.cancelled = append(l.inbox.cancelled, r)
	l.signal()
}

func (l *lane) addWaiter(r *request) {
	if r.waiter == nil {
		return
	}
	for _, key := range r.waiter.keys {
		if l.waiters[key] == nil {
			l.waiters[key] = &waitQueue{stamp: -1}
		}
		l.waiters[key].requests = append(l.waiters[key].requests, r)
	}
}

func (l *lane) removeWaiter(r *request) {
	if r.waiter == nil {
		return
	}
	l.waiting.Add(-1)
	for _, key := range r.waiter.keys {
		q := l.waiters[key]
		at := slices.Index(q.requests, r)
		q.requests = slices.Delete(q.requests, at, at+1)
		if len(q.requests) == 0 {
			delete(l.waiters, key)
		}
	}
}

// releaseWaiters fails all waiters.
func (l *lane) releaseWaiters(err error) {
	for _, q := range l.waiters {
		for _, r := range slices.Clone(q.requests) {
			l.complete(r, err)
		}
	}
	l.queue = slices.DeleteFunc(l.queue, (*request).isDone)
}

// checkWaitedKeys looks in the local store for changes that other nodes have made to keys with waiters. It
// does so whenever a head arrives. The ticks cover the records that this node pulls after it has missed a head.
func (l *lane) checkWaitedKeys(isTicked bool) {
	if len(l.waiters) == 0 {
		return
	}
	if isTicked {
		if err := l.checkReceivesCommits(); err != nil {
			l.releaseWaiters(err)
			return
		}
	}
	meta, _ := l.cfg.Replica.Store.Lookup(l.headKey) // zero without a readable record
	if !isTicked && (meta.Version == l.checkedHead || meta.Version.Origin == l.cfg.Replica.Origin()) {
		return
	}
	l.checkedHead = meta.Version
	h := l.localHead(l.number, l.committed)
	if h == nil || h.State != Ready || len(l.changedKeys(h)) > 0 {
		l.hasReadyKeys = true
	}
}

// checkReceivesCommits returns why this node would not notice the commits of other nodes, or nil.
func (l *lane) checkReceivesCommits() error {
	if err := l.cfg.Coordinator.Writable(); err != nil && !isOutOfSpace(err) {
		return err
	}
	if err := l.cfg.Replica.Store.Writable(); err != nil && !isOutOfSpace(err) {
		return replication.ErrReadOnly
	}
	return nil
}

// changedKeys returns the keys that have changed since their waiters last ran, according to h and the local
// records.
func (l *lane) changedKeys(h *head) (keys []string) {
	for key, q := range l.waiters {
		stamp := int64(0)
		if e := h.entries[key]; e != nil {
			stamp = e.stamp
		} else if meta, _ := l.cfg.Replica.Store.Lookup(key); meta.Version.IsWriteBack() {
			stamp = meta.Version.Wall
		}
		if stamp > q.stamp {
			keys = append(keys, key)
		}
	}
	return keys
}

// runNewWaiter gives a waiter its first turn, unless it would overtake older ones that are deferred.
func (r *round) runNewWaiter(w *request) error {
	isDeferred := func(key string) bool {
		if e, isExamined := r.examined[key]; isExamined {
			return e.isDeferred
		}
		return !r.waiters[key].deferredAt.IsZero()
	}
	if w.transactions[0].ReadOnly || !slices.ContainsFunc(w.waiter.keys, isDeferred) {
		if err := r.runWaiter(w); err != nil {
			return err
		}
	}
	for _, key := range w.waiter.keys {
		if r.waiters[key].stamp < 0 && !r.served[w] {
			r.ready = append(r.ready, key)
		}
	}
	return r.serveWaiters()
}

func (r *round) runWaiter(w *request) error {
	if r.served[w] {
		return nil
	}
	t := w.transactions[0]
	if err := r.runTransaction(t); err != nil {
		return err
	}
	if t.Err == ErrWouldBlock {
		r.blocked = append(r.blocked, t)
		return nil
	}
	if r.served == nil {
		r.served = make(map[*request]bool)
	}
	r.served[w] = true
	r.hasServed = true
	r.progress = append(r.progress, progress{request: w, finished: 1})
	return nil
}

// serveWaiters runs the waiters of the keys that are ready. They may make further keys ready.
func (r *round) serveWaiters() error {
	for len(r.ready) > 0 && r.next.State == Ready && r.headBytes < maxHeadBytes {
		key := r.ready[0]
		r.ready = r.ready[1:]
		if err := r.serveKey(key); err != nil {
			return err
		}
	}
	return nil
}

func (r *round) serveKey(key string) error {
	tx := r.begin(&Transaction{isInternal: true})
	var it *item
	err := tx.Catch(func() error {
		it = tx.load(key)
		return nil
	})
	if failure, ok := err.(roundFailure); ok {
		return failure.error
	} else if err != nil {
		return err
	}
	q := r.waiters[key]
	isDeferred := r.takeTurn(it, q)
	for _, w := range q.requests {
		if !it.Exists {
			break
		}
		if r.headBytes >= maxHeadBytes {
			r.ready = append(r.ready, key)
			return nil
		}
		if isDeferred && !w.transactions[0].ReadOnly {
			continue
		}
		if err := r.runWaiter(w); err != nil {
			return err
		}
	}
	r.ready = slices.DeleteFunc(r.ready, func(other string) bool { return other == key })
	if r.examined == nil {
		r.examined = make(map[string]examination)
	}
	r.examined[key] = examination{it.stamp, isDeferred}
	return nil
}

// takeTurn updates the claim on a key, and reports whether its elements are left to another node for now.
func (r *round) takeTurn(it *item, q *waitQueue) (isDeferred bool) {
	self := r.next.writer
	claimant := r.next.Turns[it.key]
	if it.Exists {
		if claimant != 0 && claimant != self && (q.deferredAt.IsZero() || time.Since(q.deferredAt) < turnTime) {
			return true
		}
		delete(r.next.Turns, it.key)
		return false
	}
	oldest := q.requests[0]
	hasMissed := !it.isDirty && q.stamp >= 0 && it.stamp > q.stamp && !oldest.transactions[0].ReadOnly
	if hasMissed && claimant == 0 && time.Since(oldest.waiter.since) >= starvationTime {
		if r.next.Turns == nil || len(r.next.Turns) >= maxTurns {
			r.next.Turns = make(map[string]uint64)
		}
		r.next.Turns[it.key] = self
		r.writes = true
	}
	return false
}

// noteExamined records what a round that has succeeded has found out about the keys with waiters.
func (l *lane) noteExamined(r *round) {
	for _, t := range r.blocked {
		t.HasBlocked = true
	}
	for key, e := range r.examined {
		switch q := l.waiters[key]; {
		case !e.isDeferred:
			q.stamp = e.stamp
			q.deferredAt = time.Time{}
		case q.deferredAt.IsZero():
			q.deferredAt = time.Now()
		}
	}
	l.hasReadyKeys = len(r.ready) > 0
}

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

// ErrWouldBlock is returned by the transaction of a waiter that has found nothing. Its writes take effect, so
// it must not repeat them in each run.
var ErrWouldBlock = errors.New("the transaction has to wait for a key")

// Await runs t, and runs it again after each change of keys until it no longer returns ErrWouldBlock. The
// waiters of a key take their turns in the order of their arrival. Unless t is read-only, it is assumed to
// take elements that other waiters compete for.
//
// If ctx is done first, t.Err is context.Canceled. A waiter also fails if this node loses the majority.
func (e *Engine) Await(ctx context.Context, number int, t *Transaction, keys []string) {
	t.hasWaited = true // a postponed waiter would lose its place
	w := &waiter{keys: slices.Compact(slices.Sorted(slices.Values(keys))), since: time.Now(), stamp: -1}
	e.cfg.Replica.Prefetcher.Load(w.keys, maxLoadTime, false)
	r := e.awaitOnce(ctx, number, t, w)
	for r.isTurnedAway {
		if sleep.For(ctx, reservedPause) != nil {
			r.err = context.Canceled
			break
		}
		r = e.awaitOnce(ctx, number, t, w)
	}
	if r.finished == 0 {
		t.Err = r.err
		t.Stamp = 0
	}
}

// awaitOnce submits a waiter, and returns its request once that is done.
func (e *Engine) awaitOnce(ctx context.Context, number int, t *Transaction, w *waiter) *request {
	r := &request{
		ctx:          replication.EnsureDeadline(context.WithoutCancel(ctx)),
		transactions: []*Transaction{t},
		waiter:       w,
		arrival:      w.since,
	}
	l := e.lane(number)
	l.submit(r)
	if l != nil {
		defer context.AfterFunc(ctx, func() { l.cancel(r) })()
	}
	r.await()
	return r
}

func (l *lane) cancel(r *request) {
	l.inbox.Lock()
	defer l.inbox.Unlock()
	l.inbox.cancelled = append(l.inbox.cancelled, r)
	l.signal()
}

// releaseWaiters fails all waiters.
func (l *lane) releaseWaiters(err error) {
	for _, r := range l.waiters.all() {
		l.complete(r, err)
	}
	l.queue = slices.DeleteFunc(l.queue, (*request).isDone)
}

// checkWaitedKeys looks in the local store for changes that other nodes have made to keys with waiters. It
// does so whenever a head arrives. The ticks cover the records that this node pulls after it has missed a head.
func (l *lane) checkWaitedKeys(isTicked bool) {
	if l.waiters.isEmpty() {
		return
	}
	if isTicked {
		if err := l.checkReceivesCommits(); err != nil {
			l.releaseWaiters(err)
			return
		}
	}
	meta, _ := l.cfg.Replica.Store.Lookup(l.headKey) // zero without a readable record
	if !isTicked && (meta.Version == l.waiters.checkedHead || meta.Version.Origin == l.cfg.Replica.Origin()) {
		return
	}
	l.waiters.checkedHead = meta.Version
	h := l.peekHead()
	if h == nil || h.State != head.Ready || len(l.waiters.changedKeys(h)) > 0 {
		l.waiters.hasReadyKeys = true
	}
}

// checkReceivesCommits returns why this node would not notice the commits of other nodes, or nil.
func (l *lane) checkReceivesCommits() error {
	if err := l.cfg.Coordinator.Writable(); err != nil && !store.IsOutOfSpace(err) {
		return err
	}
	if err := l.cfg.Replica.Store.Writable(); err != nil && !store.IsOutOfSpace(err) {
		return replication.ErrReadOnly
	}
	return nil
}

// runWaiter implements waiterHost.
func (r *round) runWaiter(w *request) error {
	t := w.transactions[0]
	err := r.runTransaction(t)
	if err == nil && t.Err != ErrWouldBlock {
		r.pass.progress = append(r.pass.progress, progress{request: w, finished: 1})
	}
	return err
}

// peek implements waiterHost.
func (r *round) peek(key string) (it *item, _ error) {
	tx := r.begin(&Transaction{isInternal: true})
	err := tx.run(func(tx *Tx) error {
		it = tx.load(key)
		return nil
	})
	if failure, ok := err.(roundFailure); ok {
		return nil, failure.error
	}
	return it, err
}

// hasFullHead implements waiterHost.
func (r *round) hasFullHead() bool { return r.pass.headBytes >= MaxHeadBytes }

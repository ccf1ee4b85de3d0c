package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// A client of Update gets the version of its value, and only a record has a complete one. The lane that has committed
// the value therefore writes it back immediately, in one write-through for all such clients of the round. The clients
// wait for it, whereas the lane can continue with the next round.

var errNoWriteThrough = errors.New("no write-through has stored the value")

// awaitFunc waits for the write-back of a value. The receipt has the version of that write-back, or of one that has
// replaced the value in the same round.
type awaitFunc func() (receipt, error)

// wantedRecord is a key whose write-back the client of a transaction waits for.
type wantedRecord struct {
	transaction *Transaction
	key         string
	level       level
}

// flightResult is the part of a flight that clients wait for. It holds no values.
type flightResult struct {
	done     chan struct{} // closed once the fields below are set
	receipt  receipt
	versions map[string]version.Version
	err      error
}

// flightOf returns the write-back that is storing an entry, or nil.
func flightOf(e *head.Entry) *flightResult {
	f, _ := e.Flight.(*flightResult)
	return f
}

// awaitKey returns the function that waits for the write-back of key. f may be nil, and so is the result then.
func (f *flightResult) awaitKey(key string) awaitFunc {
	if f == nil {
		return nil
	}
	return func() (receipt, error) {
		<-f.done
		result := f.receipt
		result.Version = f.versions[key]
		if f.err == nil && result.Version.Origin == 0 {
			return result, errNoWriteThrough
		}
		return result, f.err
	}
}

// wantRecord sets Transaction.awaitRecord for the current value of key, unless that value has been written back already
// or is left to another node. l is the default or the quorum level.
func (tx *Tx) wantRecord(key string, l level) {
	r := tx.round
	t := tx.transaction
	t.awaitRecord = nil
	e := r.base.Entries[key]
	switch {
	case r.isDirect:
	case tx.load(key).isDirty, e != nil && !e.IsStored && e.Flight == nil:
		r.pass.wanted = append(r.pass.wanted, wantedRecord{t, key, l})
	case e != nil:
		t.awaitRecord = flightOf(e).awaitKey(key)
	}
}

// writeThrough starts to write the wanted entries of the head back. If withAll is set, it adds the other entries of
// this node. The result is closed when the write-through has finished, and is nil if none is needed.
func (w *writeBacks) writeThrough(wanted []wantedRecord, withAll bool) (done <-chan struct{}) {
	l := replication.LevelQuorum
	isWanted := make(map[*head.Entry]bool, len(wanted))
	for _, r := range wanted {
		isWanted[w.head.Entries[r.key]] = true
		if r.level == replication.LevelDefault {
			l = r.level
		}
	}
	selects := func(e *head.Entry) bool { return e.Writer == w.origin && (withAll || isWanted[e]) }
	// The lane needs no wakeup, because it collects the result before its next round.
	if f := w.send(1, selects, l, func() {}); f != nil {
		w.writeThroughs = append(w.writeThroughs, f)
		done = f.done
	}
	for _, r := range wanted {
		if e := w.head.Entries[r.key]; e != nil {
			r.transaction.awaitRecord = flightOf(e).awaitKey(r.key)
		}
	}
	return done
}

// writesThrough reports whether a request has only writes whose clients wait for a write-through.
func (r *request) writesThrough() bool {
	return !slices.ContainsFunc(r.transactions, func(t *Transaction) bool { return !t.writesThrough })
}

// holdWrites waits until the given number of clients has arrived, limit has passed, or done is closed. done may be nil.
// It returns false as soon as a request arrives that does not write through.
func (l *lane) holdWrites(clients int, limit time.Duration, done <-chan struct{}) bool {
	timeout := time.After(limit)
	for isOver := false; ; {
		l.inbox.Lock()
		canHold := !slices.ContainsFunc(l.inbox.requests, func(r *request) bool { return !r.writesThrough() })
		isHeld := canHold && !isOver && len(l.inbox.requests) < clients
		l.inbox.isHeld = isHeld
		l.inbox.expected = clients
		l.inbox.Unlock()
		if !isHeld {
			return canHold
		}
		select {
		case <-l.wake:
		case <-done:
			isOver = true
		case <-timeout:
			isOver = true
		}
	}
}

// collectWriteThroughs applies the results of the write-throughs that have finished. After an error, the entries stay
// in the head for a later write-back.
func (w *writeBacks) collectWriteThroughs() {
	w.writeThroughs = slices.DeleteFunc(w.writeThroughs, func(f *flight) bool {
		isDone := sleep.IsClosed(f.done)
		if isDone {
			_ = w.collect(f) // the clients report it
		}
		return isDone
	})
}

// awaitWriteThroughs waits for the write-throughs with at least minBytes, and reports whether they have finished before
// ctx.
func (w *writeBacks) awaitWriteThroughs(ctx context.Context, minBytes int64) bool {
	defer w.collectWriteThroughs()
	for _, f := range w.writeThroughs {
		if f.bytes < minBytes {
			continue
		}
		select {
		case <-f.done:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

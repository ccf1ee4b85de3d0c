package engine

import (
	"context"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// These methods let the model plant bugs in a round.

// IgnoreNewerRecords lets the round reply without a commit, although it has read a record of a later head.
func (tx *Tx) IgnoreNewerRecords() { tx.round.hasSeenNewer = false }

// ForgetTrees prevents the garbage markers for the values that the round has replaced.
func (tx *Tx) ForgetTrees() {
	for _, it := range tx.round.pass.dirty {
		it.tree = ""
	}
}

// ForgetHolds drops all holds.
func (tx *Tx) ForgetHolds() { tx.round.pass.next.Holds = nil }

// OmitUnstoredValues lets the entries omit unchanged values that no record has.
func (tx *Tx) OmitUnstoredValues() {
	for _, it := range tx.round.pass.dirty {
		it.recorded.since = max(it.recorded.since, 1)
	}
}

// ForgetMarks drops the marks of forwarded batches.
func (tx *Tx) ForgetMarks() { tx.round.pass.next.Ownership.Marks = nil }

// SettleForMaintenance writes the head back like a maintainer that has seen the current head.
func (e *Engine) SettleForMaintenance(ctx context.Context, number int) error {
	return e.WriteBackAll(forMaintenance(ctx, e.store.LocalHead(number, nil)), number)
}

// PlanMaintenance returns a function that commits like a maintainer that has seen the current head.
func (e *Engine) PlanMaintenance(ctx context.Context, number int) (run func() error) {
	ctx = forMaintenance(ctx, e.store.LocalHead(number, nil))
	return func() error {
		return e.administer(ctx, number, func(tx *Tx) error {
			tx.changesHead = true
			return nil
		})
	}
}

// RaiseStamp makes a database continue from the given stamp.
func (e *Engine) RaiseStamp(ctx context.Context, number int, stamp int64) error {
	return e.Do(ctx, number, func(tx *Tx) error {
		tx.changesHead = true
		tx.round.newest = stamp
		return nil
	})
}

// ExceedLimit aborts the transaction as if it had read too much.
func (tx *Tx) ExceedLimit() { tx.chargeRead(tx.round.maxRead + 1) }

// KeptBytes returns the size of the old values that the round keeps in memory.
func (tx *Tx) KeptBytes() (bytes int) {
	for _, it := range tx.read {
		bytes += len(it.Bytes) + len(it.recorded.value) + len(tx.round.records[it.key].Value)
	}
	return bytes
}

// IgnoreMissedHeads continues the coverage with the base of the round.
func (tx *Tx) IgnoreMissedHeads() {
	if c := tx.round.coverage; c != nil && c.head != nil {
		c.head = tx.round.base
	}
}

// ForgetLacking lets the coverage include the write-backs that have not arrived.
func (tx *Tx) ForgetLacking() {
	if c := tx.round.coverage; c != nil {
		clear(c.lacking)
	}
}

// ForgetDirectKeys hides the keys that a direct read has used.
func (tx *Tx) ForgetDirectKeys() {
	if tx.round.isDirect {
		clear(tx.round.cache.items)
	}
}

// ExposeWaiters returns a function that undoes the hiding of a lane's waiters. Only that lane may call either.
func (e *Engine) ExposeWaiters(number int) (expose func()) {
	w := e.lane(number).waiters
	queues := w.queues
	return func() { w.queues = queues }
}

// UncommittedSuccessor returns a head that another process could have proposed after current.
func UncommittedSuccessor(current record) record {
	h, _ := head.Decode(current, nil)
	next := h.Successor(randomID(), randomID())
	next.Entries = h.Entries
	return next.Record()
}

// SwapAfterFailedRound returns the value on which an update bases its second swap. The first swap finds committed, and
// a local round then shows it the value discarded.
func (e *Engine) SwapAfterFailedRound(key, committed, discarded string) string {
	u := &keyUpdate{engine: e, key: key, kind: Editing, change: func(r record) (record, bool) { return r, true }}
	if err := u.SetResult(appendRecord([]byte{0}, record{Value: []byte(committed)})); err != nil {
		return err.Error()
	}
	_ = e.Do(context.Background(), dbnumber.Of(key), func(tx *Tx) error {
		tx.Put(key, Value{Exists: true, Bytes: []byte(discarded)})
		_ = u.run(tx)
		return store.ErrContended
	})
	u.CanForward()
	return string(u.next.Value)
}

// IsListing reports whether a forwarded message requests a page from the owner.
func IsListing(message []byte) bool {
	t, _, _, _ := decodeBatch(message)
	return t.deadline == listingDeadline
}

// ListWithoutEntries lists a covered page from the records alone.
func (e *Engine) ListWithoutEntries(span replication.Span) (replication.Listing, bool) {
	s, _ := e.beginScan(context.Background(), dbnumber.Of(span.Prefix), span, false)
	if s.isCovered {
		s.head = s.head.Successor(1, 1)
	}
	return s.listCovered()
}

// ListUnconfirmed lists a page on the last head of the lane, as if that were current and covered.
func (e *Engine) ListUnconfirmed(span replication.Span) (replication.Listing, bool) {
	h := e.lane(dbnumber.Of(span.Prefix)).direct.committed.Load()
	return scan{cfg: e.cfg, span: span, head: h, isCovered: h != nil}.listCovered()
}

// StrayGuard returns the guard that New has passed to the replica.
func (e *Engine) StrayGuard() replication.StrayGuard { return e.strays }

package atomicdb

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	// HoldTime is how long the reply to a pop has to reach its client before the elements are redelivered.
	HoldTime = 5 * time.Second
	// maxInlineBytes limits the held elements in a head, which each commit repeats. Further ones get a record.
	maxInlineBytes = 256 << 10
	// maxHolds limits the holds of a database. Only clients that do not read their replies can reach it.
	maxHolds = 10_000
	// warnInterval is the minimum time between two warnings about failed redeliveries.
	warnInterval = time.Minute
)

// HoldID identifies a hold. It is never 0.
type HoldID uint64

// hold keeps popped elements until their reply has been delivered.
type hold struct {
	id  HoldID
	key string
	// due is when the elements return to key, and ends is the expiry time that key had. Both are in the format
	// of replication.Record.Ends.
	due, ends int64
	elements  []byte // empty if they are in a record of their own
}

func (h *head) heldBytes() (bytes int64) {
	for i := range h.holds {
		bytes += int64(len(h.holds[i].key)+len(h.holds[i].elements)) + entryOverhead
	}
	return bytes
}

func heldKey(prefix string, id HoldID) string {
	return fmt.Sprintf("%s%s%016x", heldPrefix, prefix, id)
}

// Hold keeps elements that the transaction has popped from key, whose expiry time was ends. Unless the caller
// releases the hold within HoldTime, some node passes them to Config.Redeliver.
func (tx *Tx) Hold(key string, elements []byte, ends int64) HoldID {
	tx.authorize(Policy.CheckWrite, key)
	r := tx.round
	if len(r.next.holds) >= maxHolds {
		tx.Abort(errContended)
	}
	tx.requireTime()
	now, _ := r.cfg.Replica.ClusterTime()
	held := hold{id: HoldID(1 + rand.Uint64N(math.MaxUint64)), key: key, due: now.Add(HoldTime).UnixMilli(), ends: ends}
	if len(elements) <= entryOverhead || r.next.heldBytes()+int64(len(elements)) <= maxInlineBytes {
		held.elements = elements
	} else {
		tx.overwrite(heldKey(r.prefix, held.id), Value{Exists: true, ContentType: binaryType, Bytes: elements})
	}
	r.next.holds = append(r.next.holds, held)
	tx.changesHead = true
	return held.id
}

// DropHolds discards the held elements of a key that a client has deleted or replaced.
func (tx *Tx) DropHolds(key string) {
	tx.authorize(Policy.CheckWrite, key)
	tx.dropHolds(key)
}

func (tx *Tx) dropHolds(key string) {
	if tx.removeHolds(func(held hold) bool { return held.key == key }) {
		tx.changesHead = true
	}
}

// DropHoldsWithin discards the held elements of the keys that start with prefix and sort after the key after.
// A listing does not find the keys that pops have emptied.
func (tx *Tx) DropHoldsWithin(prefix, after string) {
	tx.authorize(checkFlush, prefix)
	if tx.removeHolds(func(held hold) bool { return strings.HasPrefix(held.key, prefix) && held.key > after }) {
		tx.changesHead = true
	}
}

func (tx *Tx) removeHolds(selects func(hold) bool) (found bool) {
	r := tx.round
	r.next.holds = slices.DeleteFunc(r.next.holds, func(held hold) bool {
		if !selects(held) {
			return false
		}
		if len(held.elements) == 0 {
			tx.overwrite(heldKey(r.prefix, held.id), Value{})
		}
		found = true
		return true
	})
	return found
}

// Release ends a hold whose reply has reached the client. It takes effect with this node's next commit.
func (d *Databases) Release(number int, id HoldID) {
	if l := d.lane(number); l != nil {
		l.inbox.Lock()
		defer l.inbox.Unlock()
		l.inbox.released = append(l.inbox.released, id)
	}
}

// mustRelease reports whether released holds need a commit of their own, because no other is expected.
func (l *lane) mustRelease() bool {
	return len(l.released) > 0 && time.Since(l.committedAt) >= tickInterval
}

func (r *round) removeReleased() {
	if len(r.released) > 0 {
		tx := r.begin(&Transaction{isInternal: true})
		r.hasReleased = tx.removeHolds(func(held hold) bool { return r.released[held.id] })
		tx.finish()
	}
}

// redeliver returns the overdue holds. Each key has a round of its own, because an unreadable record fails the
// whole round.
func (m *maintainer) redeliver(ctx context.Context) {
	l := m.lane
	if time.Since(m.redeliveryFailedAt) < takeoverTime/2 {
		return
	}
	now := l.cfg.Replica.Instant()
	overdue := make(map[string]bool)
	for _, held := range m.head.holds {
		if now.IsExpired(held.due) {
			overdue[held.key] = true
		}
	}
	began := time.Now()
	for key := range overdue { // the order is random, so a slow key cannot starve the others
		if ctx.Err() != nil || time.Since(began) > takeoverTime {
			return
		}
		err := l.redeliverKey(ctx, key)
		if err == nil {
			continue
		}
		m.redeliveryFailedAt = time.Now()
		if time.Since(m.warnedAt) >= warnInterval {
			m.warnedAt = time.Now()
			l.cfg.Logger.Warn("cannot redeliver popped elements", "db", l.number, "key", key, "error", err)
		}
	}
}

// redeliverKey returns the overdue holds of a key. It starts with the newest, so that the elements of a list
// regain their order.
func (l *lane) redeliverKey(ctx context.Context, key string) error {
	var returned map[HoldID]bool
	t := &Transaction{isInternal: true}
	t.Run = func(tx *Tx) error {
		returned = make(map[HoldID]bool)
		for _, held := range slices.Backward(slices.Clone(tx.round.next.holds)) {
			if held.key != key || !tx.now.IsExpired(held.due) || tx.writeBytes > maxHeadBytes {
				continue
			}
			returned[held.id] = true
			if err := tx.returnHold(held); err != nil {
				return err
			}
		}
		tx.changesHead = tx.removeHolds(func(held hold) bool { return returned[held.id] })
		return nil
	}
	err := l.do(ctx, l.number, t)
	if err == nil {
		l.redelivered.Add(uint64(len(returned)))
	}
	return err
}

func (tx *Tx) returnHold(held hold) error {
	r := tx.round
	exists := tx.Get(held.key).Exists // this drops the holds of an expired key
	isHeld := slices.ContainsFunc(r.next.holds, func(other hold) bool { return other.id == held.id })
	if !isHeld || !exists && tx.now.IsExpired(held.ends) {
		return nil
	}
	if len(held.elements) == 0 {
		held.elements = tx.Get(heldKey(r.prefix, held.id)).Bytes
	}
	return r.cfg.Redeliver(tx, held.key, held.elements, held.ends)
}

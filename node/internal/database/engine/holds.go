package engine

import (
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

// holds is the holds of a head, oldest first.
type holds []hold

// size returns the approximate number of bytes that the holds add to their head.
func (h holds) size() (bytes int64) {
	for i := range h {
		bytes += int64(len(h[i].key)+len(h[i].elements)) + entryOverhead
	}
	return bytes
}

func (h holds) contains(id HoldID) bool {
	return slices.ContainsFunc(h, func(held hold) bool { return held.id == id })
}

func (h holds) rename(from, to string) {
	for i := range h {
		if h[i].key == from {
			h[i].key = to
		}
	}
}

// recordKey returns the key of the record for the elements.
func (h hold) recordKey() string {
	return fmt.Sprintf("%s%s%016x", heldPrefix, Prefix(NumberOf(h.key)), h.id)
}

// Hold keeps elements that the transaction has popped from key, whose expiry time was ends. Unless the caller
// releases the hold within HoldTime, some node passes them to Config.Redeliver.
func (tx *Tx) Hold(key string, elements []byte, ends int64) HoldID {
	tx.requireLane()
	tx.authorize(Policy.CheckWrite, key)
	if len(tx.head.holds) >= maxHolds {
		tx.Abort(errContended)
	}
	tx.requireTime()
	now, _ := tx.cfg.Replica.ClusterTime()
	held := hold{id: HoldID(1 + rand.Uint64N(math.MaxUint64)), key: key, due: now.Add(HoldTime).UnixMilli(), ends: ends}
	if len(elements) <= entryOverhead || tx.head.holds.size()+int64(len(elements)) <= maxInlineBytes {
		held.elements = elements
	} else {
		tx.overwrite(held.recordKey(), Value{Exists: true, ContentType: binaryType, Bytes: elements})
	}
	tx.head.holds = append(tx.head.holds, held)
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
	tx.requireLane()
	tx.head.holds = slices.DeleteFunc(tx.head.holds, func(held hold) bool {
		if !selects(held) {
			return false
		}
		if len(held.elements) == 0 {
			tx.overwrite(held.recordKey(), Value{})
		}
		found = true
		return true
	})
	return found
}

// Release ends a hold whose reply has reached the client. It takes effect with this node's next commit.
func (e *Engine) Release(number int, id HoldID) {
	if l := e.lane(number); l != nil {
		l.inbox.Lock()
		defer l.inbox.Unlock()
		l.inbox.released = append(l.inbox.released, id)
	}
}

// releases holds the ids of the holds that a lane removes with its next commit. The zero value has none.
type releases struct {
	ids         map[HoldID]bool
	committedAt time.Time // of the lane's last commit
}

func (r *releases) add(id HoldID) {
	if r.ids == nil {
		r.ids = make(map[HoldID]bool)
	}
	r.ids[id] = true
}

func (r *releases) isEmpty() bool { return len(r.ids) == 0 }

func (r *releases) contains(held hold) bool { return r.ids[held.id] }

// isDue reports whether the releases need a commit of their own, because no other is expected.
func (r *releases) isDue() bool { return !r.isEmpty() && time.Since(r.committedAt) >= tickInterval }

// adopt is called after a round that has succeeded. hasFound is set if its head had any of the holds.
func (r *releases) adopt(hasCommitted, hasFound bool) {
	if hasCommitted {
		r.committedAt = time.Now()
	}
	if hasCommitted || !hasFound {
		clear(r.ids)
	}
}

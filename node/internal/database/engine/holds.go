package engine

import (
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
)

const (
	// HoldTime is how long the reply to a pop has to reach its client before the elements are redelivered.
	HoldTime = 5 * time.Second
	// maxInlineBytes limits the held elements in a head, which each commit repeats. Further ones get a record.
	maxInlineBytes = 256 << 10
	// maxHolds limits the holds of a database. Only clients that do not read their replies can reach it.
	maxHolds = 10_000
)

// Hold keeps elements that the transaction has popped from key, whose expiry time was ends. Unless the caller
// releases the hold within HoldTime, some node passes them to Config.Redeliver.
func (tx *Tx) Hold(key string, elements []byte, ends int64) head.HoldID {
	tx.requireLane()
	tx.authorize(Policy.CheckWrite, key)
	if len(tx.head.Holds) >= maxHolds {
		tx.Abort(store.ErrContended)
	}
	tx.requireTime()
	now, _ := tx.cfg.Replica.ClusterTime()
	held := head.Hold{ID: head.HoldID(randomID()), Key: key, Due: now.Add(HoldTime).UnixMilli(), Ends: ends}
	if len(elements) <= head.EntryOverhead || tx.head.Holds.Size()+int64(len(elements)) <= maxInlineBytes {
		held.Elements = elements
	} else {
		tx.overwrite(held.RecordKey(), Value{Exists: true, ContentType: head.BinaryType, Bytes: elements})
	}
	tx.head.Holds = append(tx.head.Holds, held)
	tx.changesHead = true
	return held.ID
}

// DropHolds discards the held elements of a key that a client has deleted or replaced.
func (tx *Tx) DropHolds(key string) {
	tx.authorize(Policy.CheckWrite, key)
	tx.dropHolds(key)
}

func (tx *Tx) dropHolds(key string) {
	if tx.removeHolds(func(held head.Hold) bool { return held.Key == key }) {
		tx.changesHead = true
	}
}

// DropHoldsWithin discards the held elements of the keys that start with prefix and sort after the key after.
// A listing does not find the keys that pops have emptied.
func (tx *Tx) DropHoldsWithin(prefix, after string) {
	tx.authorize(checkFlush, prefix)
	if tx.removeHolds(func(held head.Hold) bool { return strings.HasPrefix(held.Key, prefix) && held.Key > after }) {
		tx.changesHead = true
	}
}

func (tx *Tx) removeHolds(selects func(head.Hold) bool) (found bool) {
	tx.requireLane()
	tx.head.Holds = slices.DeleteFunc(tx.head.Holds, func(held head.Hold) bool {
		if !selects(held) {
			return false
		}
		if len(held.Elements) == 0 {
			tx.overwrite(held.RecordKey(), Value{})
		}
		found = true
		return true
	})
	return found
}

// Release ends a hold whose reply has reached the client. It takes effect with this node's next commit.
func (e *Engine) Release(number int, id head.HoldID) {
	if l := e.lane(number); l != nil {
		l.inbox.Lock()
		defer l.inbox.Unlock()
		l.inbox.released = append(l.inbox.released, id)
	}
}

// releases holds the ids of the holds that a lane removes with its next commit. The zero value has none.
type releases struct {
	ids         map[head.HoldID]bool
	committedAt time.Time // of the lane's last commit
}

func (r *releases) add(id head.HoldID) {
	if r.ids == nil {
		r.ids = make(map[head.HoldID]bool)
	}
	r.ids[id] = true
}

func (r *releases) isEmpty() bool { return len(r.ids) == 0 }

func (r *releases) contains(held head.Hold) bool { return r.ids[held.ID] }

// isDue reports whether the releases need a commit of their own, because no other is expected.
func (r *releases) isDue() bool { return !r.isEmpty() && time.Since(r.committedAt) >= TickInterval }

// adopt is called after a round that has succeeded. hasFound is set if its head had any of the holds.
func (r *releases) adopt(hasCommitted, hasFound bool) {
	if hasCommitted {
		r.committedAt = time.Now()
	}
	if hasCommitted || !hasFound {
		clear(r.ids)
	}
}

package engine

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// A pin in a head suspends trimming, for a snapshot. A round may remove any pin, which only makes that snapshot
// start over. Each lane measures the age of a pin itself, so no clock can keep the pin of a dead node.
const (
	// maxPinTime outlasts the two waits of a backup for missing writes.
	maxPinTime = 12 * time.Second
	// Once a pinned head has maxPinnedBytes, writers retry every pinPause until the pin is maxPinStall old.
	maxPinnedBytes = MaxHeadBytes / 2
	maxPinStall    = 2 * time.Second
	pinPause       = 10 * time.Millisecond
	// pinLimit is the size at which pins end regardless, because waiters and maintenance do not wait.
	pinLimit = 2 * MaxHeadBytes
)

// expirePins removes the overdue pins from the next head, and reports whether writers must wait for the others.
func (r *round) expirePins() (mustWait bool) {
	maps.DeleteFunc(r.pinsSeen, func(id uint64, _ time.Time) bool { return !slices.Contains(r.base.Pins, id) })
	if len(r.base.Pins) == 0 {
		return false
	}
	size := int64(0)
	for key, e := range r.base.Entries {
		size += e.Size(key)
	}
	isFull := size >= maxPinnedBytes
	r.pass.next.Pins = nil
	for _, id := range r.base.Pins {
		if r.pinsSeen[id].IsZero() {
			r.pinsSeen[id] = time.Now()
		}
		age := time.Since(r.pinsSeen[id])
		if age < maxPinStall && size < pinLimit || age < maxPinTime && !isFull {
			r.pass.next.Pins = append(r.pass.next.Pins, id)
		}
	}
	return isFull && len(r.pass.next.Pins) > 0
}

// Pin adds a pin to a database if it is ready, and returns the head that it has found. Overlapping pins
// could suspend trimming forever, so it waits while the head is full.
func (e *Engine) Pin(ctx context.Context, number int, id uint64) (h *head.Head, err error) {
	err = e.administer(ctx, number, func(tx *Tx) error {
		h = tx.base
		if tx.round.pass.isStalled {
			return postponement(pinPause)
		}
		if h.State == head.Ready {
			tx.control().Pins = append(tx.head.Pins, id)
		}
		return nil
	})
	return h, err
}

// Unpin removes a pin, and returns the committed head that it has found.
func (e *Engine) Unpin(ctx context.Context, number int, id uint64) (h *head.Head, err error) {
	err = e.administer(ctx, number, func(tx *Tx) error {
		h = tx.base
		if i := slices.Index(tx.head.Pins, id); i >= 0 {
			tx.control().Pins = slices.Delete(tx.head.Pins, i, i+1)
		}
		return nil
	})
	return h, err
}

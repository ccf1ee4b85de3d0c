package engine

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// warnInterval is the minimum time between two warnings about failed redeliveries.
const warnInterval = time.Minute

// redeliverer returns the overdue holds of one database to their keys. Only the goroutine that maintains the
// database uses it, except for count.
type redeliverer struct {
	number int
	// run runs a transaction, and putBack is Config.Redeliver.
	run     func(ctx context.Context, number int, t *Transaction) error
	putBack func(tx *Tx, key string, elements []byte, ends int64) error
	logger  hclog.Logger

	count              atomic.Uint64 // of the holds that it has returned
	failedAt, warnedAt time.Time
}

// redeliver returns the overdue holds. Each key has a round of its own, because an unreadable record fails the
// whole round.
func (d *redeliverer) redeliver(ctx context.Context, all head.Holds, now replication.Instant) {
	if time.Since(d.failedAt) < TakeoverTime/2 {
		return
	}
	overdue := make(map[string]bool)
	for _, held := range all {
		if now.IsExpired(held.Due) {
			overdue[held.Key] = true
		}
	}
	began := time.Now()
	for key := range overdue { // the order is random, so a slow key cannot starve the others
		if ctx.Err() != nil || time.Since(began) > TakeoverTime {
			return
		}
		err := d.redeliverKey(ctx, key)
		if err == nil {
			continue
		}
		d.failedAt = time.Now()
		if time.Since(d.warnedAt) >= warnInterval {
			d.warnedAt = time.Now()
			d.logger.Warn("cannot redeliver popped elements", "db", d.number, "key", key, "error", err)
		}
	}
}

// redeliverKey returns the overdue holds of a key. It starts with the newest, so that the elements of a list
// regain their order.
func (d *redeliverer) redeliverKey(ctx context.Context, key string) error {
	var returned map[head.HoldID]bool
	t := &Transaction{isInternal: true}
	t.Run = func(tx *Tx) error {
		returned = make(map[head.HoldID]bool)
		for _, held := range slices.Backward(slices.Clone(tx.head.Holds)) {
			if held.Key != key || !tx.now.IsExpired(held.Due) || tx.writeBytes > MaxHeadBytes {
				continue
			}
			returned[held.ID] = true
			if err := d.returnHold(tx, held); err != nil {
				return err
			}
		}
		tx.changesHead = tx.removeHolds(func(held head.Hold) bool { return returned[held.ID] })
		return nil
	}
	err := d.run(ctx, d.number, t)
	if err == nil {
		d.count.Add(uint64(len(returned)))
	}
	return err
}

func (d *redeliverer) returnHold(tx *Tx, held head.Hold) error {
	exists := tx.Get(held.Key).Exists // this drops the holds of an expired key
	if !tx.head.Holds.Contains(held.ID) || !exists && tx.now.IsExpired(held.Ends) {
		return nil
	}
	if len(held.Elements) == 0 {
		held.Elements = tx.Get(held.RecordKey()).Bytes
	}
	return d.putBack(tx, held.Key, held.Elements, held.Ends)
}

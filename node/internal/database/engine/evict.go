package engine

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// DeleteVersions deletes the values with the given versions, and returns their number, even with an error. It
// keeps the keys that have been written since. The keys of databases are deleted in transactions, and
// the others by the coordinator.
func (e *Engine) DeleteVersions(ctx context.Context, entries []replication.Entry) (deleted int, err error) {
	var writeBacks, others []replication.Entry
	for _, listed := range entries {
		if listed.Version.IsWriteBack() {
			writeBacks = append(writeBacks, listed)
		} else {
			others = append(others, listed)
		}
	}
	// The tombstone of a plain value is just above the value, and so below every later write-back.
	// The creation of a database therefore does not have to wait for it.
	if len(others) > 0 {
		if deleted, err = e.cfg.Coordinator.DeleteVersions(ctx, others); err != nil {
			return deleted, err
		}
	}
	slices.SortFunc(writeBacks, func(a, b replication.Entry) int { return strings.Compare(a.Key, b.Key) })
	more, err := e.DeleteListed(ctx, writeBacks, true)
	return deleted + more, err
}

// DropHolds runs Tx.DropHoldsWithin in a transaction of its own.
func (e *Engine) DropHolds(ctx context.Context, number int, prefix, after string) error {
	return e.Do(ctx, number, func(tx *Tx) error {
		tx.DropHoldsWithin(prefix, after)
		return nil
	})
}

// DeleteListed deletes keys, each in a transaction of its own. If onlyUnchanged is set, it keeps those that have been
// written since they were listed.
func (e *Engine) DeleteListed(ctx context.Context, entries []replication.Entry, onlyUnchanged bool) (int, error) {
	byNumber := make(map[int][]replication.Entry)
	for _, listed := range entries {
		number := dbnumber.Of(listed.Key)
		byNumber[number] = append(byNumber[number], listed)
	}
	counts, err := VisitAll(slices.Sorted(maps.Keys(byNumber)), func(number int) (deleted int, _ error) {
		step, err := replication.NextStep(ctx)
		if err != nil {
			return 0, err
		}
		var transactions []*Transaction
		for _, listed := range byNumber[number] {
			transactions = append(transactions, &Transaction{Keys: KeyList{listed.Key}, Run: func(tx *Tx) error {
				if !onlyUnchanged || tx.load(listed.Key).stamp == listed.Version.Wall {
					tx.Delete(listed.Key)
				}
				return nil
			}})
		}
		transactions[len(transactions)-1].settles = true
		e.Execute(step, number, transactions)
		for _, t := range transactions {
			if t.Stamp != 0 && !store.IsUnknownOutcome(t.Err) {
				deleted++
			}
			if t.Err != nil {
				return deleted, t.Err
			}
		}
		return deleted, nil
	})
	return sum(counts), err
}

// FlushPrefix deletes the keys of a database that start with prefix, each in a transaction of its own.
func (e *Engine) FlushPrefix(ctx context.Context, number int, prefix string) (deleted int, _ error) {
	if err := e.DropHolds(ctx, number, prefix, ""); err != nil {
		return 0, err
	}
	h, err := e.Settle(ctx, number) // the listing sees only records
	if err != nil {
		return 0, err
	}
	isHidden := func(e replication.Entry) bool { return !h.IsVisible(e.Meta) }
	span := replication.Span{Prefix: prefix, Limit: replication.MaxSpan}
	for ctx.Err() == nil {
		step, err := replication.NextStep(ctx)
		if err != nil {
			return deleted, err
		}
		page, err := e.cfg.Coordinator.ListStored(step, span, replication.LevelQuorum)
		if err != nil {
			return deleted, err
		}
		n, err := e.DeleteListed(ctx, slices.DeleteFunc(page.Keys, isHidden), false)
		deleted += n
		if err != nil || page.Next == "" {
			return deleted, err
		}
		span.After = page.Next
	}
	return deleted, ctx.Err()
}

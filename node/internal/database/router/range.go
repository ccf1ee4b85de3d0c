package router

import (
	"context"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// within returns the databases that can have keys with prefix.
func (d Databases) within(ctx context.Context, prefix string, l level) ([]int, error) {
	if number := dbnumber.Of(prefix); number != head.None {
		if exists, err := d.Catalogue.Exists(ctx, number, l); !exists {
			return nil, err
		}
		return []int{number}, nil
	}
	if strings.Trim(prefix, "0123456789") != "" {
		return nil, nil
	}
	numbers, err := d.Catalogue.Numbers(ctx, l)
	isOutside := func(number int) bool { return !strings.HasPrefix(head.Prefix(number), prefix) }
	return slices.DeleteFunc(numbers, isOutside), err
}

// settleWithin returns the heads of the databases within prefix. Unless l is one, all their committed writes
// are records afterwards.
func (d Databases) settleWithin(ctx context.Context, prefix string, l level) (map[int]*head.Head, error) {
	numbers, err := d.within(ctx, prefix, l)
	if err != nil {
		return nil, err
	}
	settled, err := engine.VisitAll(numbers, func(number int) (h *head.Head, err error) {
		if l == replication.LevelOne {
			h = d.Store.LocalHead(number, nil)
		}
		if h == nil {
			h, err = d.Engine.Settle(ctx, number)
		}
		if d.Store.IsLostHead(err) && number != dbnumber.Of(prefix) { // the other databases remain usable
			return store.UnreadableHead(), nil
		}
		return h, err
	})
	heads := make(map[int]*head.Head)
	for i, number := range numbers {
		heads[number] = settled[i]
	}
	return heads, err
}

// Flushed returns a function that recognizes the values within prefix that have been flushed but not swept yet,
// or nil without databases. It omits a recent flush that a majority does not confirm, because the local
// head may never be committed. d may be zero.
func (d Databases) Flushed(ctx context.Context, prefix string) func(replication.KeyVersion) bool {
	if d.Engine == nil {
		return nil
	}
	ctx = replication.EnsureDeadline(ctx)
	numbers, _ := d.within(ctx, prefix, replication.LevelOne) // after an error, the sweep reports the deletions
	if len(numbers) == 0 {
		return nil
	}
	found, _ := engine.VisitAll(numbers, func(number int) (floor int64, _ error) {
		if h := d.Store.LocalHead(number, nil); h != nil && h.Swept == h.Floor {
			floor = h.Floor // the last tombstones of the sweep may not have been written back
		} else if h, err := d.Engine.Settle(ctx, number); err == nil {
			floor = h.Floor
		}
		return floor, nil
	})
	floors := make(map[int]int64)
	for i, number := range numbers {
		floors[number] = found[i]
	}
	return func(c replication.KeyVersion) bool {
		return !c.Deleted && c.Version.IsWriteBack() && c.Version.Wall <= floors[dbnumber.Of(c.Key)]
	}
}

type listFunc = func(context.Context, replication.Span, level) (replication.Listing, receipt, error)

// list lists the records of span without those that a database hides.
func (r Router) list(
	ctx context.Context, s replication.Span, l level, f listFunc,
) (replication.Listing, receipt, error) {
	heads, err := r.Databases.settleWithin(ctx, s.Prefix, l)
	if err != nil {
		return replication.Listing{}, receipt{}, store.AsRead(err)
	}
	page, result, err := f(ctx, s, l)
	return withoutHidden(page, heads), result, err
}

// withoutHidden removes the records that the databases with the given heads hide.
func withoutHidden(page replication.Listing, heads map[int]*head.Head) replication.Listing {
	page.Keys = slices.DeleteFunc(page.Keys, func(e replication.Entry) bool {
		h := heads[dbnumber.Of(e.Key)]
		if h != nil && h.State == head.Ready {
			return !h.IsVisible(e.Meta)
		}
		return h != nil && !h.HasPlainValues() && e.Version.IsWriteBack()
	})
	return page
}

// List implements access.Backend. Within a database, it prefers the index of one node (A15).
func (r Router) List(ctx context.Context, span replication.Span, l level) (replication.Listing, receipt, error) {
	number := dbnumber.Of(span.Prefix)
	if number == head.None || !l.AcceptsMajority() || span.Valid() != nil || !r.Databases.Store.HasHead(number) {
		return r.list(ctx, span, l, r.Backend.List)
	}
	page, err := r.Databases.Engine.ListPage(ctx, number, span)
	switch {
	case err != nil:
		return replication.Listing{}, receipt{}, store.AsRead(err)
	case page.IsListed:
		return page.Listing, page.Receipt, nil
	case page.Settled != nil:
		listing, result, err := r.Backend.List(ctx, span, l)
		return withoutHidden(listing, map[int]*head.Head{number: page.Settled}), result, err
	}
	return r.list(ctx, span, l, r.Backend.List)
}

// ListWithLocal implements access.Backend.
func (r Router) ListWithLocal(ctx context.Context, s replication.Span, l level) (replication.Listing, receipt, error) {
	return r.list(ctx, s, l, r.Backend.ListWithLocal)
}

// ListFolders implements access.Backend.
func (r Router) ListFolders(
	ctx context.Context, span replication.Span, delimiter string, l level, here bool,
) (replication.Listing, receipt, error) {
	return r.list(ctx, span, l, func(context.Context, replication.Span, level) (replication.Listing, receipt, error) {
		return r.Backend.ListFolders(ctx, span, delimiter, l, here)
	})
}

// DeletePrefix implements access.Backend.
func (r Router) DeletePrefix(
	ctx context.Context, deletion replication.PrefixDeletion,
) (_ replication.PrefixDeleted, _ receipt, err error) {
	end := r.Databases.Catalogue.BeginRangeWrite()
	defer func() { end(err) }()
	heads, err := r.Databases.settleWithin(ctx, deletion.Prefix, replication.LevelQuorum)
	for number, h := range heads {
		if err == nil && h.HasPlainValues() { // the write-back of a converted key would replace its tombstone
			err = store.NotReadyError(number, h.State)
		}
		// A deletion that continues must keep the elements that were pushed and popped since its start.
		if err == nil && deletion.Began == nil && h.State == head.Ready && len(h.Holds) > 0 {
			err = r.Databases.Engine.DropHolds(ctx, number, deletion.Prefix, deletion.After)
		}
	}
	if err != nil {
		return replication.PrefixDeleted{}, receipt{}, store.WithoutEffect(err)
	}
	var own uint64 // one transaction for each key
	deletion.CountTransactions = func() (total uint64) {
		for _, stats := range r.Databases.Engine.Stats() {
			total += stats.Transactions
		}
		return total - own
	}
	deletion.DeleteInDatabases = func(ctx context.Context, entries []replication.Entry) (int, error) {
		own += uint64(len(entries))
		return r.Databases.Engine.DeleteListed(ctx, entries, true)
	}
	return r.Backend.DeletePrefix(ctx, deletion)
}

// Name is like Tx.Name for a key of any database that has just been listed. It may return
// replication.ErrNotFound if the key has been deleted since. d may be zero.
func (d Databases) Name(ctx context.Context, key string, l level) (string, error) {
	recordKey, isShortened := longname.RecordKey(key)
	if !isShortened {
		return longname.Name(key, nil), nil
	}
	if exists, err := d.Catalogue.Exists(ctx, dbnumber.Of(key), l); !exists {
		return longname.Name(key, nil), err
	}
	stored, _ := d.Store.LocalRecord(recordKey)
	if len(stored.Value) > 0 {
		return longname.Name(key, stored.Value), nil
	}
	// Only a transaction can distinguish a key without a name record from one that is being deleted or created.
	var name string
	t := &engine.Transaction{ReadOnly: true, Keys: engine.KeyList{key}, Run: func(tx *engine.Tx) error {
		name = ""
		if tx.GetToReplace(key).Exists {
			name = tx.Name(key)
		}
		return nil
	}}
	d.Engine.Execute(ctx, dbnumber.Of(key), []*engine.Transaction{t})
	if t.Err == nil && name == "" {
		return "", replication.ErrNotFound
	}
	return name, store.AsRead(t.Err)
}

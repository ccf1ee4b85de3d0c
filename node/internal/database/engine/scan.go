package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
	"github.com/protocol7/snakes/replication"
)

// A node with coverage lists a page from its own index and the entries of a confirmed head (A15). Without coverage,
// a page waits for the write-backs of all entries, and merges the records and tombstones of a majority.

const (
	// maxRanges limits the reads of the index for one page, so that its cost is bounded however many keys are dead.
	maxRanges = 64
	// minRefill is the minimum size of the reads that replace the dead keys of a page.
	minRefill = 128
)

func isInSpan(key string, span replication.Span) bool {
	return strings.HasPrefix(key, span.Prefix) && key > span.After
}

// scan is the request for one page, with a head that was current after that request began.
type scan struct {
	cfg  *config
	span replication.Span
	// began precedes the confirmation of head, so no key that had expired by then was renewed in a later head.
	began     replication.Instant
	head      *head.Head
	receipt   receipt
	isCovered bool
}

// Page is the result of Engine.ListPage.
type Page struct {
	// Listing and Receipt are valid if IsListed is set. Otherwise a majority must list the page.
	Listing  replication.Listing
	Receipt  receipt
	IsListed bool
	// Settled is then the current head if a majority has all its entries as records. If it is nil, the caller must
	// call Engine.Settle first.
	Settled *head.Head
}

// ListPage lists a page of a database from the index of the owner or of this node, if either has coverage (A15).
func (e *Engine) ListPage(ctx context.Context, number int, span replication.Span) (Page, error) {
	if listing, result, ok := e.listAtOwner(ctx, number, span); ok {
		return Page{Listing: listing, Receipt: result, IsListed: true}, nil
	}
	scan, err := e.beginScan(ctx, number, span, true)
	if err != nil {
		return Page{}, err
	}
	if listing, ok := scan.listCovered(); ok {
		return Page{Listing: listing, Receipt: scan.receipt, IsListed: true}, nil
	}
	if !scan.isCovered { // the entries have just been written back
		return Page{Settled: scan.head}, nil
	}
	// The local index has failed, or the page would end with a key that has no record yet. beginScan has not waited
	// for the write-backs of a covered span.
	return Page{}, nil
}

// beginScan confirms the head. If the result is not covered and settles is set, a majority has all its entries as
// records.
func (e *Engine) beginScan(ctx context.Context, number int, span replication.Span, settles bool) (scan, error) {
	s := scan{cfg: e.cfg, span: span, began: e.cfg.Replica.Instant()}
	t := &Transaction{ReadOnly: true, isInternal: true}
	t.Run = func(tx *Tx) error {
		s.head = tx.base
		s.isCovered = s.head.State == head.Ready && tx.round.coverage.coversSpan(span) && !needsRecords(s.head, span)
		t.settles = settles && !s.isCovered
		return nil
	}
	if err := e.do(ctx, number, t); err != nil {
		return scan{}, err
	}
	s.receipt = t.Receipt
	return s, nil
}

// needsRecords reports whether the caller of a listing needs the write-back of an entry. It reads the whole name of a
// shortened key from a record, and only a record has a complete version.
func needsRecords(h *head.Head, span replication.Span) bool {
	for key, e := range h.Entries {
		if !e.IsDeleted && (longname.IsRecordKey(key) || !span.KeysOnly && isInSpan(key, span)) {
			return true
		}
	}
	return false
}

// listCovered returns the page, or false if a majority must list it. It runs outside the lane, so the records may be
// newer than the head. Those are committed too, and change only keys that were written during the request.
func (s scan) listCovered() (page replication.Listing, ok bool) {
	if !s.isCovered {
		return page, false
	}
	h, span := s.head, s.span
	isDead := func(e replication.Entry) bool {
		return !h.IsVisible(e.Meta) || s.began.IsExpired(e.Ends) || h.Entries[e.Key] != nil
	}
	rest := span
	for range maxRanges {
		found, err := s.cfg.RangeValues(rest)
		if err != nil {
			return page, false
		}
		page.Next = ""
		if found.More {
			page.Next = found.Entries[len(found.Entries)-1].Key
		}
		live := s.addEntries(slices.DeleteFunc(found.Entries, isDead), rest, page.Next)
		if page.Keys != nil {
			live = append(page.Keys, live...)
		}
		page.Keys = live
		if page.Next == "" || len(page.Keys) >= span.Limit {
			break
		}
		rest.After = page.Next
		rest.Limit = max(minRefill, span.Limit-len(page.Keys))
	}
	if len(page.Keys) > span.Limit {
		page.Keys = page.Keys[:span.Limit]
		page.Next = page.Keys[span.Limit-1].Key
	}
	// Another node finds the position of a Redis cursor among its records, so a page must end with a key that has one.
	return page, h.Entries[page.Next] == nil
}

// addEntries adds the live entries of span to sorted keys that have none. Unless last is empty, it ends the span.
func (s scan) addEntries(keys []replication.Entry, span replication.Span, last string) []replication.Entry {
	before := len(keys)
	for key, e := range s.head.Entries {
		if isInSpan(key, span) && (last == "" || key <= last) && !e.IsDeleted && !s.began.IsExpired(e.Ends) {
			keys = append(keys, replication.Entry{Key: key})
		}
	}
	if len(keys) > before {
		slices.SortFunc(keys, func(a, b replication.Entry) int { return strings.Compare(a.Key, b.Key) })
	}
	return keys
}

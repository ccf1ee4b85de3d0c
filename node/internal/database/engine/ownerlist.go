package engine

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/replication"
)

// Beside a busy owner, the other lanes miss heads and have no coverage, so their nodes request each page of a scan from
// the owner. The request is a batch of its own, which neither lane waits for. It needs no term, because it only reads.
//
//	request:  prefix, start key, limit
//	response: copies of the head, next key, count, keys
//
// An empty response means that the owner has no coverage either.

// listingDeadline marks the batch of a listing.
const listingDeadline = 0

// listAtOwner returns a page from the owner, or false if there is no active one or it has not returned a page in time.
func (e *Engine) listAtOwner(
	ctx context.Context, number int, span replication.Span,
) (page replication.Listing, _ receipt, ok bool) {
	l := e.lane(number)
	if l == nil || !span.KeysOnly {
		return page, receipt{}, false
	}
	h := e.store.LocalHead(number, l.direct.committed.Load())
	if !e.store.isOwnedElsewhere(h) {
		return page, receipt{}, false
	}
	t := ticket{number: number, term: h.Ownership.Term, deadline: listingDeadline}
	// After an error, a majority lists the page.
	responses := e.cfg.forwardAlone(h.Ownership.Owner, t, encodeListRequest(span), replication.RequestTimeout)
	select {
	case response := <-responses:
		page, copies, ok := decodeListResponse(response, span)
		return page, receipt{Acks: copies, N: len(e.cfg.Replica.Members.View().Indexes[0])}, ok
	case <-time.After(maxSilence + 3*e.cfg.Distance(h.Ownership.Owner)):
		e.cfg.Coordinator.Ping() // so that the next page avoids a silent owner
	case <-ctx.Done():
	}
	return page, receipt{}, false
}

// listForPeer returns the response to the request of listAtOwner.
func (e *Engine) listForPeer(number int, request []byte) ([]byte, error) {
	span, err := decodeListRequest(request, number)
	if err != nil || !e.store.HasHead(number) {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), replication.RequestTimeout)
	defer cancel()
	// After an error, the page is not covered, and the other node reports its own failure.
	scan, _ := e.beginScan(ctx, number, span, false)
	if page, ok := scan.listCovered(); ok {
		return encodeListResponse(page, scan.receipt.Acks), nil
	}
	return nil, nil
}

func encodeListRequest(span replication.Span) []byte {
	b := fields.Append(fields.Append(appendOperation(nil, opList), span.Prefix), span.After)
	return fields.AppendNumbers(b, uint64(span.Limit))
}

func decodeListRequest(request []byte, number int) (replication.Span, error) {
	r := fields.NewReader(request)
	isList := r.Number() == 0 && operation(r.Number()) == opList
	span := replication.Span{Prefix: readKey(r, number), After: string(r.Bytes()), Limit: int(r.Number())}
	span.KeysOnly = true
	if !isList || !r.IsComplete() || span.Valid() != nil {
		return span, errBadBatch
	}
	return span, nil
}

func encodeListResponse(page replication.Listing, copies int) []byte {
	b := fields.Append(fields.AppendNumbers(nil, uint64(copies)), page.Next)
	b = fields.AppendNumbers(b, uint64(len(page.Keys)))
	for _, e := range page.Keys {
		b = fields.Append(b, e.Key)
	}
	return b
}

// decodeListResponse returns false unless response is a valid page of span.
func decodeListResponse(response []byte, span replication.Span) (page replication.Listing, copies int, ok bool) {
	r := fields.NewReader(response)
	copies = int(r.Number())
	page.Next = string(r.Bytes())
	page.Keys = make([]replication.Entry, min(r.Count(), span.Limit))
	text := string(response) // the keys share its memory
	for i := range page.Keys {
		length := len(r.Bytes())
		end := len(text) - len(r.Rest())
		page.Keys[i].Key = text[end-length : end]
	}
	isValid := r.IsComplete() && span.ValidateResult(replication.RangeResult{Entries: page.Keys}) == nil
	return page, copies, isValid && (page.Next == "" || isInSpan(page.Next, span))
}

package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// fetchWidth is the maximum number of concurrent fetches from one peer. Fetches are not combined
// into batches: a read fetches only records that it has found to be newer, and the responses
// consist mostly of values, so batching would save little.
const fetchWidth = 64

// link holds the Client's state for one peer.
type link struct {
	writes       batcher[writeCall, []replication.Outcome]
	lookups      batcher[string, replication.Outcome]
	multiLookups batcher[[]string, []replication.Outcome] // each call looks up several keys
	fetches      batcher[string, replication.Record]
	promises     batcher[[]replication.PromiseRequest, []replication.Outcome]

	// Lookups and promises use a separate pipeline, so that they do not queue behind large values.
	// So do published messages, forwarded transactions and lists.
	writeSlot, lookupSlot, publishSlot, forwardSlot, matchSlot pipelineSlot

	references  referenceBudget
	window      window
	headerCache headerCache // guarded by Client.mu
}

// writeCall is the request of one BeginWrite.
type writeCall struct {
	records  []replication.Record
	deadline time.Time // zero if there is none
}

// size counts renewals with their values, because they may have to be sent whole.
func (c writeCall) size() int { return recordsSize(c.records) }

func (p *Client) newLink(id string) *link {
	batched := defaultLimits(p.MaxQueuedBytes)
	single := batched
	single.calls = 1
	single.width = fetchWidth

	var l *link
	write := func(ctx context.Context, batch []writeCall) ([][]replication.Outcome, error) {
		return p.sendWrites(ctx, l, id, batch)
	}
	lookup := func(ctx context.Context, keys []string) ([]replication.Outcome, error) {
		began := time.Now()
		outcomes, err := invokeForOutcomes(ctx, p, opLookup, id, keys, len(keys))
		if err == nil {
			p.observeRoundTrip(id, began, true)
		}
		return outcomes, err
	}
	multiLookup := func(ctx context.Context, batch [][]string) ([][]replication.Outcome, error) {
		outcomes, err := lookup(ctx, slices.Concat(batch...))
		if err != nil {
			return nil, err
		}
		return splitOutcomes(outcomes, batch, func(keys []string) int { return len(keys) }), nil
	}
	promise := func(ctx context.Context, batch [][]replication.PromiseRequest) ([][]replication.Outcome, error) {
		return p.sendPromises(ctx, id, batch)
	}
	fetch := func(ctx context.Context, keys []string) ([]replication.Record, error) {
		record, err := invoke(ctx, p, opFetch, id, keys[0])
		if err == nil && record.Key != keys[0] {
			err = fmt.Errorf("%w: node %s sent the record of another key", errkind.ErrBadMessage, id)
		}
		return []replication.Record{record}, err
	}
	l = &link{
		writes:       newBatcher(p, batched, writeCall.size, write),
		lookups:      newBatcher(p, batched, keySize, lookup),
		multiLookups: newBatcher(p, batched, keysSize, multiLookup),
		promises:     newBatcher(p, batched, promisesSize, promise),
		fetches:      newBatcher(p, single, keySize, fetch),
	}
	l.matchSlot.opensInBackground = true
	// Promises have no window, because they must stay in order with their releases.
	l.lookups.window = &l.window
	l.multiLookups.window = &l.window
	l.writes.window = &l.window
	l.writes.orderedKeys = writeCall.orderedKeys
	// An update that directly follows another one must not wait for the release of its lease.
	l.promises.isNotice = func(requests []replication.PromiseRequest) bool {
		return !slices.ContainsFunc(requests, func(r replication.PromiseRequest) bool { return !r.Releases })
	}
	// The size of a fetched record is not known here, so allow time for the largest one. The caller
	// knows the size and abandons the call earlier.
	l.fetches.newContext = func(int) (context.Context, context.CancelFunc) {
		return p.batchContext(maxPeerBody)
	}
	return l
}

func newBatcher[Q, A any](
	p *Client, limits batchLimits, size func(Q) int, send func(context.Context, []Q) ([]A, error),
) batcher[Q, A] {
	return batcher[Q, A]{send: send, size: size, batchLimits: limits, newContext: p.batchContext, running: &p.running}
}

// batchContext returns the context for sending a batch. Its timeout grows with the batch size.
func (p *Client) batchContext(bytes int) (context.Context, context.CancelFunc) {
	return context.WithTimeout(p.ctx, batchTimeout+replication.TransferTime(bytes))
}

// sendWrites sends all records of a batch to node id.
func (p *Client) sendWrites(
	ctx context.Context, l *link, id string, batch []writeCall,
) ([][]replication.Outcome, error) {
	n := 0
	for _, call := range batch {
		n += len(call.records)
	}
	var outcomes []replication.Outcome
	var err error
	if records := compactBatch(batch, n, p.minReferred(l, id, batch)); records != nil {
		outcomes, err = p.sendCompact(ctx, l, id, batch, records)
	} else {
		outcomes, err = invokeForOutcomes(ctx, p, opWrite, id, writes{calls: batch}, n)
	}
	if err != nil {
		return nil, err
	}
	return splitOutcomes(outcomes, batch, func(call writeCall) int { return len(call.records) }), nil
}

// sendPromises sends all prepare messages and releases of a batch to node id.
func (p *Client) sendPromises(
	ctx context.Context, id string, batch [][]replication.PromiseRequest,
) ([][]replication.Outcome, error) {
	requests := slices.Concat(batch...)
	began := time.Now()
	outcomes, err := invokeForOutcomes(ctx, p, opPromise, id, requests, len(requests))
	if err != nil {
		return nil, err
	}
	p.observeRoundTrip(id, began, true) // updates send no other lookups
	for i := range outcomes {
		if errors.Is(outcomes[i].Err, replication.ErrNotFound) {
			outcomes[i].Err = nil // the promise was granted for a key without a record
		}
	}
	return splitOutcomes(outcomes, batch, func(call []replication.PromiseRequest) int { return len(call) }), nil
}

// splitOutcomes divides the flat list of outcomes among the calls of a batch. count returns the
// number of outcomes of a call.
func splitOutcomes[Q any](outcomes []replication.Outcome, batch []Q, count func(Q) int) [][]replication.Outcome {
	split := make([][]replication.Outcome, len(batch))
	for i, call := range batch {
		n := count(call)
		split[i] = outcomes[:n:n]
		outcomes = outcomes[n:]
	}
	return split
}

// invokeForOutcomes is like invoke, but also checks that the response has exactly n outcomes.
func invokeForOutcomes[Q any](
	ctx context.Context, p *Client, m *message[Q, []replication.Outcome], id string, req Q, n int,
) ([]replication.Outcome, error) {
	outcomes, err := invoke(ctx, p, m, id, req)
	if err == nil && len(outcomes) != n {
		return nil, fmt.Errorf("%s at node %s: %w: got %d outcomes, want %d",
			m.op, id, errkind.ErrBadMessage, len(outcomes), n)
	}
	return outcomes, err
}

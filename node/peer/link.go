package peer

import (
	"context"
	"fmt"
	"slices"

	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication"
)

// fetchWidth is how many records are fetched from one node at the same time. Each has its own
// request: a read fetches only records that it found to be newer, and their answers consist mostly
// of values.
const fetchWidth = 64

// link has everything for requests to one node.
type link struct {
	writes  batcher[[]replication.Record, []replication.Outcome]
	lookups batcher[string, replication.Outcome]
	probes  batcher[[]string, []replication.Outcome] // lookups of several keys
	fetches batcher[string, replication.Record]
	fences  batcher[replication.PromiseRequest, replication.Outcome]

	// Look-ups and promises have their own pipeline, so that they do not wait for values to be
	// sent.
	writePipe, lookupPipe pipe

	heading heading // guarded by Client.mu
}

func (p *Client) newLink(id string) *link {
	many := defaultLimits(p.Waiting)
	one := many
	one.calls = 1
	one.width = fetchWidth
	l := &link{
		writes: newBatcher(p, many, recordsSize, func(ctx context.Context, batch [][]replication.Record) ([][]replication.Outcome, error) {
			return p.sendWrites(ctx, id, batch)
		}),
		lookups: newBatcher(p, many, keySize, func(ctx context.Context, keys []string) ([]replication.Outcome, error) {
			return askForOutcomes(ctx, p, opLookup, id, keys, len(keys))
		}),
		probes: newBatcher(p, many, keysSize, func(ctx context.Context, batch [][]string) ([][]replication.Outcome, error) {
			keys := slices.Concat(batch...)
			outcomes, err := askForOutcomes(ctx, p, opLookup, id, keys, len(keys))
			if err != nil {
				return nil, err
			}
			return splitOutcomes(outcomes, batch), nil
		}),
		fences: newBatcher(p, many, fenceSize, func(ctx context.Context, fences []replication.PromiseRequest) ([]replication.Outcome, error) {
			return askForOutcomes(ctx, p, opFence, id, fences, len(fences))
		}),
		fetches: newBatcher(p, one, keySize, func(ctx context.Context, keys []string) ([]replication.Record, error) {
			record, err := ask(ctx, p, opFetch, id, keys[0])
			if err == nil && record.Key != keys[0] {
				err = fmt.Errorf("%w: node %s sent the record of another key", web.ErrBadMessage, id)
			}
			return []replication.Record{record}, err
		}),
	}
	// Only the caller knows how large the record is, and leaves in time.
	l.fetches.newContext = func(int) (context.Context, context.CancelFunc) { return p.batchContext(maxPeerBody) }
	return l
}

func newBatcher[Q, A any](p *Client, limits batchLimits, size func(Q) int, send func(context.Context, []Q) ([]A, error)) batcher[Q, A] {
	return batcher[Q, A]{send: send, size: size, batchLimits: limits, newContext: p.batchContext, running: &p.running}
}

// batchContext returns the context for sending a batch of so many bytes now.
func (p *Client) batchContext(bytes int) (context.Context, context.CancelFunc) {
	return context.WithTimeout(p.ctx, batchTimeout+replication.More(bytes))
}

// sendWrites sends all records of a batch to node id.
func (p *Client) sendWrites(ctx context.Context, id string, batch [][]replication.Record) ([][]replication.Outcome, error) {
	n := 0
	for _, records := range batch {
		n += len(records)
	}
	outcomes, err := askForOutcomes(ctx, p, opWrite, id, writes{calls: batch}, n)
	if err != nil {
		return nil, err
	}
	return splitOutcomes(outcomes, batch), nil
}

// splitOutcomes returns the outcomes of each call in a batch.
func splitOutcomes[T any](outcomes []replication.Outcome, batch [][]T) [][]replication.Outcome {
	answers := make([][]replication.Outcome, len(batch))
	for i, call := range batch {
		n := len(call)
		answers[i] = outcomes[:n:n]
		outcomes = outcomes[n:]
	}
	return answers
}

// askForOutcomes is ask for a message whose answer has n outcomes.
func askForOutcomes[Q any](
	ctx context.Context, p *Client, m *message[Q, []replication.Outcome], id string, question Q, n int,
) ([]replication.Outcome, error) {
	outcomes, err := ask(ctx, p, m, id, question)
	if err == nil && len(outcomes) != n {
		return nil, fmt.Errorf("%s at node %s: %w: got %d outcomes, want %d", m.op, id, web.ErrBadMessage, len(outcomes), n)
	}
	return outcomes, err
}

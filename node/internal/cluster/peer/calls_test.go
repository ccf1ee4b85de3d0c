package peer

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication"
)

// answerOf starts a call and waits for its result. It abandons the call when ctx is done.
func answerOf[A any](ctx context.Context, begin func(answer func(A, error)) replication.Call) (A, error) {
	type result struct {
		answer A
		err    error
	}
	results := make(chan result, 2) // a second one, which must not come, does not block
	call := begin(func(answer A, err error) { results <- result{answer, err} })
	select {
	case r := <-results:
		return r.answer, r.err
	case <-ctx.Done():
		call.Cancel(ctx.Err())
		r := <-results
		return r.answer, r.err
	}
}

func (l *batcher[Q, A]) do(ctx context.Context, call Q) (A, error) {
	return answerOf(ctx, func(answer func(A, error)) replication.Call { return l.start(call, time.Time{}, answer) })
}

func (p *Client) Write(ctx context.Context, id string, records []replication.Record) ([]replication.Outcome, error) {
	return answerOf(ctx, func(answer func([]replication.Outcome, error)) replication.Call {
		return p.BeginWrite(id, records, time.Time{}, answer)
	})
}

func (p *Client) Lookup(ctx context.Context, id, key string) (replication.Meta, error) {
	return answerOf(ctx, func(answer func(replication.Meta, error)) replication.Call { return p.BeginLookup(id, key, answer) })
}

func (p *Client) Fetch(ctx context.Context, id, key string) (replication.Record, error) {
	return answerOf(ctx, func(answer func(replication.Record, error)) replication.Call { return p.BeginFetch(id, key, answer) })
}

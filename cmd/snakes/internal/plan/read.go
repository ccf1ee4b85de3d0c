package plan

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

// MaxValue is the size of the largest value that [Cluster.Read] returns.
const MaxValue = 64 << 20

// Cluster is the cluster whose keys are compared and written.
type Cluster struct {
	Client *client.Client
	// Timeout limits each page, batch and large value. Zero means no limit.
	Timeout time.Duration
}

// List yields the keys with a prefix page by page, without their values. It omits empty pages, and
// stops after an error.
func (c Cluster) List(ctx context.Context, prefix string) iter.Seq2[[]client.Key, error] {
	return func(yield func([]client.Key, error) bool) {
		for span := (client.Span{Prefix: prefix, Limit: client.MaxPage}); ; {
			limited, cancel := cli.WithTimeout(ctx, c.Timeout)
			page, err := c.Client.Keys(limited, span, client.Default)
			cancel()
			if (err != nil || len(page.Keys) > 0) && !yield(page.Keys, err) || err != nil || page.Next == "" {
				return
			}
			span.After = page.Next
		}
	}
}

// Read yields the state of each key in order, and stops after an error. It holds one batch in
// memory, for which it needs the approximate sizes of the values.
func (c Cluster) Read(ctx context.Context, keys []client.Key) iter.Seq2[State, error] {
	return func(yield func(State, error) bool) {
		for rest := keys; len(rest) > 0; {
			states, err := c.readSome(ctx, rest)
			if err != nil {
				yield(State{}, err)
				return
			}
			for _, s := range states {
				if !yield(s, nil) {
					return
				}
			}
			rest = rest[len(states):]
		}
	}
}

// readSome reads as many of the first keys as fit into a batch, and at least one.
func (c Cluster) readSome(ctx context.Context, keys []client.Key) ([]State, error) {
	ctx, cancel := cli.WithTimeout(ctx, c.Timeout)
	defer cancel()
	var gets []client.Operation
	size := int64(0)
	for _, key := range keys[:min(len(keys), client.MaxBatch)] {
		if size += key.Size; size > client.MaxBatchBytes {
			break
		}
		gets = append(gets, client.Operation{Key: key.Key})
	}
	if len(gets) == 0 {
		s, err := c.download(ctx, keys[0].Key)
		return []State{s}, err
	}
	results, err := c.Client.Batch(ctx, gets)
	states := make([]State, len(gets))
	for i, r := range results {
		states[i] = State{Key: gets[i].Key}
		if r.Err == nil {
			states[i].ETag = r.Receipt.ETag
			states[i].Value = &r.Value
		}
	}
	return states, err
}

func (c Cluster) download(ctx context.Context, key string) (State, error) {
	var data limitedBuffer
	value, receipt, err := c.Client.Download(ctx, key, client.Default, &data)
	s := State{Key: key, ETag: receipt.ETag, Value: &value}
	switch {
	case errors.Is(err, client.ErrNotFound):
		return State{Key: key}, nil
	case errors.Is(err, io.ErrShortBuffer), errors.Is(err, io.ErrUnexpectedEOF) && s.Protection() != "":
		s.IsPartial = true
		return s, nil
	}
	value.Data = data
	return s, err
}

// limitedBuffer holds up to MaxValue bytes.
type limitedBuffer []byte

// Write implements io.Writer.
func (b *limitedBuffer) Write(data []byte) (int, error) {
	if len(*b)+len(data) > MaxValue {
		return 0, io.ErrShortBuffer
	}
	*b = append(*b, data...)
	return len(data), nil
}

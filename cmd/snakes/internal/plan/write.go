package plan

import (
	"context"
	"errors"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
)

// Writer sends operations in batches. It is not safe for concurrent use.
type Writer struct {
	Cluster
	// OnResult is called for each operation that was applied, or whose condition did not hold. Only the
	// latter has an error.
	OnResult func(key string, r client.Result)
	// OnBatch, unless nil, is called after the results of each batch.
	OnBatch func()

	batch []client.Operation
	size  int
}

// Write queues an operation, and calls Flush if the batch is full.
func (w *Writer) Write(ctx context.Context, o client.Operation) error {
	w.batch = append(w.batch, o)
	w.size += len(o.Value.Data)
	if len(w.batch) < client.MaxBatch && w.size <= client.MaxBatchBytes {
		return nil
	}
	return w.Flush(ctx)
}

// Flush sends the queued operations, and returns the first failure. A failed write may still have
// taken effect.
func (w *Writer) Flush(ctx context.Context) (failure error) {
	limited, cancel := cli.WithTimeout(ctx, w.Timeout)
	defer cancel()
	results, _ := w.Client.Batch(limited, w.batch) // the error is also in the results
	for i, r := range results {
		o := w.batch[i]
		switch {
		case r.Err == nil, errors.Is(r.Err, client.ErrPrecondition) && o.Condition != client.Condition{}:
			w.OnResult(o.Key, r)
		case failure == nil:
			failure = r.Err
		}
	}
	if w.OnBatch != nil {
		w.OnBatch()
	}
	w.batch = nil
	w.size = 0
	if failure != nil && ctx.Err() != nil {
		return cli.ErrInterrupted
	}
	return failure
}

package executor

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// pollInterval is how often AwaitCopies queries the members.
const pollInterval = 50 * time.Millisecond

// lastWrite is the write for which WAIT waits: the one with the fewest copies in the last batch that
// wrote.
type lastWrite struct {
	key       string
	version   version.Version
	copies    int  // 0 if the connection has not written
	isInBatch bool // the write belongs to the current batch, and WAIT has not waited for it yet
}

func (w *lastWrite) record(t *task) {
	if t.written && (!w.isInBatch || t.receipt.Acks < w.copies) {
		*w = lastWrite{t.key, t.receipt.Version, t.receipt.Acks, true}
	}
}

// AwaitCopies waits until need members have the connection's last write or ctx ends, and returns how
// many have it. It returns 0 if the connection has not written.
func (e *Executor) AwaitCopies(ctx context.Context, need int) int {
	w := &e.lastWrite
	w.isInBatch = false
	for w.copies > 0 && w.copies < need {
		w.copies = max(w.copies, e.countCopies(w))
		if w.copies >= need || ctx.Err() != nil {
			break
		}
		select {
		case <-ctx.Done():
		case <-time.After(pollInterval):
		}
	}
	return w.copies
}

// countCopies returns how many members have w or a newer version of its key.
func (e *Executor) countCopies(w *lastWrite) (copies int) {
	inspection, err := e.Coordinator.Inspect(context.Background(), w.key)
	if err != nil {
		return 0 // the caller keeps the count that it already has
	}
	for _, c := range inspection.Copies {
		hasRecord := c.State == replication.CopyPresent || c.State == replication.CopyDeleted
		if hasRecord && c.Version.Compare(w.version) >= 0 {
			copies++
		}
	}
	return copies
}

package pipeline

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

// RecordWrite accounts for an operation that has written a key.
func (p *Pipeline) RecordWrite(key string, receipt replication.Receipt) {
	p.writeCount++
	switch w := &p.lastWrite; {
	case !w.isInBatch || receipt.Acks < w.copies:
		*w = lastWrite{key, receipt.Version, receipt.Acks, true}
	case key == w.key:
		w.version = receipt.Version
	}
}

// AwaitCopies waits until need members have the connection's last write or ctx ends, and returns how
// many have it. It returns 0 if the connection has not written.
func (p *Pipeline) AwaitCopies(ctx context.Context, need int) int {
	w := &p.lastWrite
	w.isInBatch = false
	for w.copies > 0 && w.copies < need {
		w.copies = max(w.copies, p.countCopies(w))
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
func (p *Pipeline) countCopies(w *lastWrite) (copies int) {
	inspection, err := p.config.Inspect(context.Background(), w.key)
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

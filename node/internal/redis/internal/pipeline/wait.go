package pipeline

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication/seen"
)

// retryPause is how long AwaitCopies pauses after it has failed to reach a majority.
const retryPause = 50 * time.Millisecond

// CopyCounter counts the nodes that have a set of writes. Its methods are documented in package
// replication/internal/coordinator.
type CopyCounter interface {
	AcknowledgedWrites(ctx context.Context) (*seen.Set, error)
	AwaitCopies(ctx context.Context, writes *seen.Set, need int) int
}

// copies tracks how many nodes have the writes of a connection, without remembering their keys.
//
// The acknowledgements of the writes usually satisfy WAIT. Otherwise it waits for a barrier: the set
// of all writes that the cluster has acknowledged so far, like a replication offset in Redis. The
// barrier is kept, so that repeated calls with short timeouts make progress.
type copies struct {
	barrier *seen.Set // or nil
	// ofBarrier is the lowest known number of copies among the connection's writes in the barrier, and
	// ofRecent among its later writes. Each is 0 if there are no such writes.
	ofBarrier, ofRecent int
	// databases lists the databases of the later writes.
	databases []int
}

// fewest returns the lower of two numbers of copies, where 0 means that there is no write.
func fewest(a, b int) int { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// RecordWrite accounts for an operation that has written. acks is the number of nodes that have
// acknowledged it, or 0 if that is unknown.
func (p *Pipeline) RecordWrite(acks int) {
	p.writeCount++
	p.copies.ofRecent = fewest(p.copies.ofRecent, max(1, acks))
}

// RecordDatabase must be called for each database in which an operation may have written.
func (p *Pipeline) RecordDatabase(number int) {
	if !slices.Contains(p.copies.databases, number) {
		p.copies.databases = append(p.copies.databases, number)
	}
}

// AwaitCopies waits until each write of the connection is on need nodes or ctx ends, and returns the
// lowest number of copies. It returns 0 if the connection has not written.
func (p *Pipeline) AwaitCopies(ctx context.Context, need int) int {
	c := &p.copies
	for c.ofRecent > 0 && c.ofRecent < need && p.advanceBarrier(ctx) != nil {
		if sleep.For(ctx, retryPause) != nil {
			break
		}
	}
	if c.ofBarrier > 0 && c.ofBarrier < need {
		c.ofBarrier = max(c.ofBarrier, p.config.Copies.AwaitCopies(ctx, c.barrier, need))
	}
	return fewest(c.ofBarrier, c.ofRecent)
}

// advanceBarrier makes the barrier include all writes of the connection. A node can have a later head
// of a database without an earlier write, so the barrier needs the write-backs.
func (p *Pipeline) advanceBarrier(ctx context.Context) error {
	c := &p.copies
	for _, number := range c.databases {
		if err := p.config.WriteBackAll(ctx, number); err != nil {
			return err
		}
	}
	barrier, err := p.config.Copies.AcknowledgedWrites(ctx)
	if err == nil {
		*c = copies{barrier: barrier, ofBarrier: fewest(c.ofBarrier, c.ofRecent)}
	}
	return err
}

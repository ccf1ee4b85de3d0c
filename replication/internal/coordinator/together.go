package coordinator

import (
	"context"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/request"
)

// Result is what WriteAll and GetAll return for one key: what Put, Delete or Get would have. Only
// reads have a Record.
type Result struct {
	Record  kv.Record
	Receipt kv.Receipt
	Err     error
}

// WriteAll is Put for each record, or Delete if Deleted is set, and returns a result for each. All
// writes begin before it waits for the first, so that they leave together.
//
// The records have a Key, and may have a Value, a ContentType and Ends. Their keys must differ:
// which of two writes that begin together is the later one, is left open.
func (c *Coordinator) WriteAll(ctx context.Context, records []kv.Record, level quorum.Level) []Result {
	results := c.writeTogether(ctx, records, level)
	for i := range results {
		_, counter := c.writeKind(records[i])
		counter.count(results[i].Err)
	}
	return results
}

// writeTogether is WriteAll without counting the writes as client requests.
func (c *Coordinator) writeTogether(ctx context.Context, records []kv.Record, level quorum.Level) []Result {
	results, writes := make([]Result, len(records)), make([]write, len(records))
	for i, record := range records {
		op, _ := c.writeKind(record)
		if results[i].Err = c.enterFor(op, kv.ValidKey(record.Key)); results[i].Err != nil {
			continue
		}
		defer c.leave()
		w := &writes[i]
		w.c, w.record = c, record
		w.Request, w.err = c.newWriteRequest(ctx, op, level)
	}
	c.sender.Writer.Gather(func() {
		for i := range writes {
			if w := &writes[i]; results[i].Err == nil && w.err == nil {
				w.begin()
			}
		}
	})
	finishAll(len(records), func(i int) {
		if results[i].Err == nil {
			results[i].Receipt, results[i].Err = writes[i].finish(ctx)
			results[i].Receipt.Ends = records[i].Ends
		}
	})
	return results
}

// GetAll is Get for each key, and returns a result for each. All reads begin before it waits for the
// first.
func (c *Coordinator) GetAll(ctx context.Context, keys []string, level quorum.Level) []Result {
	results, reads := make([]Result, len(keys)), make([]*read, len(keys))
	for i, key := range keys {
		if results[i].Err = c.enterFor(request.OpGet, kv.ValidKey(key)); results[i].Err == nil {
			defer c.leave()
			reads[i] = c.beginRead(ctx, key, level, false)
		}
	}
	finishAll(len(keys), func(i int) {
		if results[i].Err == nil {
			results[i].Record, results[i].Receipt, results[i].Err = reads[i].get(ctx)
		}
		c.stats.gets.count(results[i].Err)
	})
	return results
}

// finishAll calls finish for each of n requests that began together, one after the other: when the
// first has ended, the others are about to. If that takes long, they may all have to wait, for a
// silent replica or another round, and do so side by side.
func finishAll(n int, finish func(i int)) {
	var running sync.WaitGroup
	defer running.Wait()
	began := time.Now()
	for i := range n {
		if time.Since(began) < request.HedgeAfter {
			finish(i)
		} else {
			running.Go(func() { finish(i) })
		}
	}
}

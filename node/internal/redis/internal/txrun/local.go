package txrun

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// maxLocalCollection is the size of the largest collection that a local read decodes. A larger one is paged, unless it
// has not changed since its conversion. Only transactions cache its members and account for their memory.
const maxLocalCollection = 16 << 10

// localTx is the command.Tx of a local read with the handler Transact. Such a command calls only these methods.
type localTx struct {
	command.Tx
	entry   *command.Entry
	now     time.Time
	hasRead bool
}

// CheckKeys implements command.Tx. The caller has checked the only key.
func (*localTx) CheckKeys() resp.Reply { return resp.Reply{} }

// Apply implements command.Tx.
func (t *localTx) Apply(_ int, apply command.ApplyFunc, args [][]byte) resp.Reply {
	t.hasRead = true
	return apply(t.entry, args, t.now)
}

// applyLocally sets the reply of c for a record, and reports whether the key exists. The zero Record is a missing key.
// hasRead is false if the handler has rejected its arguments first.
func applyLocally(c *pipeline.Call, record replication.Record, now command.Instant) (found, hasRead bool) {
	var entry command.Entry
	if found = !record.Deleted && !record.Version.IsZero(); found {
		entry.Exists = true
		entry.Value = record.Value
		entry.Type = collection.TypeOf(record.ContentType)
		entry.ContentType = record.ContentType
		entry.ExpiresAt = now.ToWall(record.Ends)
	}
	if c.Command.Apply != nil {
		c.Reply = c.Command.Apply(&entry, c.Args, now.Wall)
		return found, true
	}
	tx := &localTx{entry: &entry, now: now.Wall}
	c.Reply = c.Command.Run(tx, c.Args)
	return found, tx.hasRead
}

// ReadCached executes a read with the handler Apply if its value is small and in memory, and reports whether it has.
// It needs no admission, which makes it faster than ReadLocal. buffered is the size of the unsent replies. No command
// may be pending.
func (e *Executor) ReadCached(c *pipeline.Call, key string, buffered int) (hasReply bool) {
	started := time.Now()
	now := e.Clock.Read()
	record, known := e.GetCached(key)
	if !known || buffered+len(record.Value) > backpressure.SmallBody { // larger replies need a reservation
		return false
	}
	found, _ := applyLocally(c, record, now)
	if c.Reply.Items != nil && command.ReplySize(c.Reply) > backpressure.SmallBody {
		return false // it can repeat the members of a collection
	}
	e.finishLocal(c, started)
	c.Trace.AddLookup(found)
	return true
}

// ReadLocal immediately executes a read of one key on this node's copy, within the same limits as a stage. It returns
// false if the read needs a transaction.
func (e *Executor) ReadLocal(c *pipeline.Call, key string) (hasReply bool) {
	replies := &e.Pipeline.Replies
	defer func(expected int64) { replies.Expected = expected }(replies.Expected) // for the pending commands
	started := time.Now()
	local, _ := e.Store.Lookup(key) // zero without a readable record
	var found, hasRead, needsTransaction bool
	run := func(context.Context) time.Time {
		now := e.Clock.Read()
		record, ok := e.Records.ReadLocal(key, e.Policy)
		needsTransaction = !ok || c.Command.Has(command.Decodes) && isLargeCollection(record)
		if !needsTransaction {
			found, hasRead = applyLocally(c, record, now)
			needsTransaction = !hasRead
		}
		return time.Time{}
	}
	var err error
	if !c.Command.Has(command.ShortReply) {
		err = replies.Reserve(local.Size)
	}
	if err == nil {
		err = e.Pipeline.Admit(false, 1, func(int) int64 { return local.Size }, run)
	}
	if needsTransaction {
		return false
	}
	if err == nil {
		err = e.coverReply(c.Reply)
	}
	if err != nil {
		c.Reply = errreply.ForRead(err)
	} else {
		c.Trace.AddLookup(found)
	}
	e.finishLocal(c, started)
	return true
}

// finishLocal accounts for a local read that has its reply.
func (e *Executor) finishLocal(c *pipeline.Call, started time.Time) {
	c.Trace.Ran = time.Since(started)
	e.Pipeline.EndStage(c.Trace.Ran)
	e.Pipeline.RecordCommand(&c.Trace, false, c.Reply.IsFailure)
}

func isLargeCollection(r replication.Record) bool {
	return len(r.Value) > maxLocalCollection && collection.TypeOf(r.ContentType) != collection.String
}

// coverReply accounts for the reply of a local read, which may be larger than the record in the store.
func (e *Executor) coverReply(reply resp.Reply) error {
	replies := &e.Pipeline.Replies
	size := command.ReplySize(reply)
	if err := replies.Charge(size); err != nil {
		return err
	}
	err := replies.Cover()
	if err != nil {
		replies.Refund(size)
	}
	return err
}

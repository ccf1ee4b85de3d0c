package txrun

import (
	"bytes"
	"context"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Blocking is a command that waits while its reply is null. It takes no admission slot, and no other command of
// the connection may be pending.
type Blocking struct {
	*pipeline.Call
	Names *keyspace.Database
	Wait  *command.Wait
	// Keys are those of Wait.
	Keys []string
	// CheckClient returns why the client must not take an element, or nil. It is called inside the transaction,
	// or before that is forwarded, and again after the commit of a pop.
	CheckClient func() error

	// hasBlocked is set once a confirmed run of the command has found nothing.
	hasBlocked bool
}

// Try runs b once. It returns engine.ErrWouldBlock if there is nothing to reply. It waits for an exclusive run
// until ctx is done, and then returns context.Canceled.
func (e *Executor) Try(ctx context.Context, b *Blocking) error {
	t := e.newBlockingTransaction(b, b.kind())
	t.IsBlocking = true
	e.Engine.Execute(ctx, b.Names.Number, []*engine.Transaction{&t.Transaction})
	if t.Err == engine.ErrWouldBlock {
		b.hasBlocked = true
	} else if t.Err != context.Canceled {
		t.finish()
	}
	return t.Err
}

// Await runs b until it has a reply. It returns context.Canceled if ctx is done first.
func (e *Executor) Await(ctx context.Context, b *Blocking) error {
	t := e.newBlockingTransaction(b, b.kind())
	e.Engine.Await(ctx, b.Names.Number, &t.Transaction, b.Keys)
	b.hasBlocked = b.hasBlocked || t.HasBlocked
	if t.Err != context.Canceled {
		t.finish()
	}
	return t.Err
}

// blockingTransaction is the transaction of a blocking command.
type blockingTransaction struct {
	*transaction
	blocking *Blocking
	// popped has the last key that the last run has changed, and its expiry time.
	popped engine.Popped
}

// kind returns the kind of the next attempt.
func (b *Blocking) kind() kind {
	if b.hasBlocked && b.Wait.Retry != nil {
		return kindRetry
	}
	return kindBlocking
}

func (e *Executor) newBlockingTransaction(b *Blocking, k kind) *blockingTransaction {
	t := &blockingTransaction{transaction: e.newTransaction(b.Names, &b.Reply, b.Call), blocking: b}
	e.unused.Rest()
	t.Keys = nil // a waiter that left the lane would lose its place
	attempt := b.Command.Transact
	if k == kindRetry {
		attempt = b.Wait.Retry
	} else if b.Wait.First != nil {
		attempt = b.Wait.First
	}
	if t.makePortable(k, b.Keys...); t.Portable != nil {
		t.Portable = t
	}
	t.Group = b.Wait.Group
	t.body = func(r *runner) (resp.Reply, error) {
		defer r.noteRun(&b.Trace)
		reply := r.checkLimits(attempt(r.begin(b.Command, b.Args), b.Args))
		if b.mustWait(r.tx, reply, b.hasBlocked || t.HasBlocked) {
			return reply, engine.ErrWouldBlock
		}
		if err := b.CheckClient(); err != nil {
			return reply, err
		}
		r.finishPop(b.Call, reply)
		t.popped = engine.Popped{Key: r.changedKey, Ends: r.changedEnds}
		return reply, nil
	}
	return t
}

// finish turns the outcome into a reply. It returns the popped elements of a client that has left during the commit.
// Held elements return when their hold is due.
func (t *blockingTransaction) finish() {
	b := t.blocking
	if t.Err == nil && b.Command.Undo != nil && t.popped.Key != "" {
		t.Err = b.CheckClient()
		if t.Err != nil && t.held == 0 {
			t.popped.Elements = encodeUndo(b.Call, b.Reply)
			t.popped.Stamp = t.Stamp
			t.executor.Engine.PutBack(context.Background(), t.popped)
		}
	}
	t.executor.finish(0, t.transaction)
}

// mustWait reports whether a command that has the given reply stays blocked. As in Redis, a key that is
// created with another type does not unblock it, unless it reads through a consumer group.
func (b *Blocking) mustWait(tx *engine.Tx, reply resp.Reply, hasBlocked bool) bool {
	if hasBlocked && isWrongType(reply) && b.Wait.Group == "" {
		hasType := func(key string) bool { return collection.TypeOf(tx.Get(key).ContentType) == b.Command.Type }
		return !slices.ContainsFunc(b.Keys, hasType)
	}
	return reply.Kind == resp.Null || reply.Kind == resp.NullArray
}

func isWrongType(reply resp.Reply) bool {
	return reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, []byte("WRONGTYPE "))
}

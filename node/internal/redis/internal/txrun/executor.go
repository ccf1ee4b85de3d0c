package txrun

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/internal/recycle"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/replication"
)

// maxKeptPending limits the capacity of Executor.pending that an idle connection keeps.
const maxKeptPending = 128

// Config is what the connections with one grant share. All fields are required.
type Config struct {
	Engine *engine.Engine
	// Policy confines every transaction, and Store applies it to the records of this node.
	Policy *access.Policy
	Store  *access.Store
	// Records and GetCached serve local reads. GetCached is access.Coordinator.GetCached.
	Records   *store.Store
	GetCached func(key string) (_ replication.Record, known bool)
	Clock     command.Clock
	PubSub    *pubsub.Hub
	// ScriptContext carries the application that scripts are charged to.
	ScriptContext context.Context
	// Identity lets another node build the same configuration, see Decoder.Open.
	Identity []byte
}

// Executor runs the transactions of one connection, in order. It is not safe for concurrent use. Config may be
// replaced while no transaction is pending.
//
// The arguments of a write must never be modified afterwards, because values keep them. The messages of a script are
// discarded unless it has taken effect.
type Executor struct {
	*Config
	Pipeline *pipeline.Pipeline
	// Env is passed to the handlers of commands on the whole database. It is nil for forwarded transactions.
	Env *command.Env
	// OnDelivered calls notify once the client has received the replies of the current batch.
	OnDelivered func(notify func())
	// Position returns the position of the command that is being added. SendEarly sends the replies before such a
	// position if they are backed up.
	Position  func() int
	SendEarly func(position int)

	pending []*transaction // all in one database
	runner  runner         // is reused by each run
	unused  recycle.List[transaction]
	// expectsSmallReplies is set if the last replies were small, and all pending transactions are reads.
	expectsSmallReplies bool
}

func isRead(c *pipeline.Call) bool {
	return c.Command.Flags&command.ReadOnly != 0 || c.Script != nil && c.Script.ReadOnly
}

// transaction is a command, a script or a MULTI block.
type transaction struct {
	engine.Transaction
	executor *Executor
	names    *keyspace.Database
	calls    []*pipeline.Call
	oneCall  [1]*pipeline.Call // backs calls, which saves an allocation
	// key is set if the transaction is one command that reads this key, and estimateReply has encoded it.
	key string
	// body returns the reply. It has the contract of engine.Transaction.Run.
	body  func(*runner) (resp.Reply, error)
	reply *resp.Reply
	// followers are the functions that Executor.Then has queued behind the transaction.
	followers []func()
	next      *transaction // in the same stage, or nil
	position  int          // see Executor.Position

	// WATCH reads the states of keysToWatch, and a block checks watches.
	kind        kind
	keysToWatch []string
	states      []engine.Watch
	watches     Watches

	requestBytes, replyBytes int64
	held                     head.HoldID // of the elements that a pop has taken, or 0
	isVital                  bool        // see engine.Remote.IsVital
	shortenings              int         // see batchLimits
}

// newTransaction returns a transaction without a body.
func (e *Executor) newTransaction(names *keyspace.Database, reply *resp.Reply, calls ...*pipeline.Call) *transaction {
	t := e.unused.Get()
	t.executor = e
	t.names = names
	t.reply = reply
	t.calls = append(t.oneCall[:0], calls...)
	t.Run = t.run
	t.ReadOnly = true
	t.Keys = t
	t.Policy = e.Policy
	for _, c := range calls {
		t.ReadOnly = t.ReadOnly && isRead(c)
		for _, arg := range c.Args {
			t.requestBytes += int64(len(arg))
		}
	}
	return t
}

// KnownKeys implements engine.KeySource.
func (t *transaction) KnownKeys() []string {
	known := slices.AppendSeq(slices.Clone(t.keysToWatch), maps.Keys(t.watches))
	for _, c := range t.calls {
		names, _ := c.Command.Keys(c.Args) // the command reports invalid arguments and keys
		keys, _ := t.names.KeysOf(names)
		known = append(known, keys...)
	}
	return known
}

// run implements engine.Transaction.Run.
func (t *transaction) run(tx *engine.Tx) (err error) {
	e := t.executor
	t.discardRun()
	r := &e.runner
	defer func() { *r = runner{} }() // an idle connection must not keep the round in memory
	*r = runner{Config: e.Config, transaction: t, tx: tx, env: e.Env, now: e.Clock.At(tx.Time())}
	r.ownNames = t.names.WithLongNames(r)
	r.names = &r.ownNames
	if *t.reply, err = t.body(r); err != nil {
		return err
	}
	if !t.ReadOnly {
		r.keepNames()
	}
	t.held = r.held
	t.isVital = r.hasPopped && r.held == 0 // a hold would deliver the elements again
	err = t.chargeReply(0)
	if err == nil && !t.ReadOnly && e.Env != nil && t.replyBytes > pipeline.SmallReply { // a forwarded reply is small
		err = e.Pipeline.Replies.Borrow()
	}
	return err
}

// chargeReply accounts for the memory of the reply, and of the messages that have arrived with it.
func (t *transaction) chargeReply(messageBytes int64) error {
	size := command.ReplySize(*t.reply) + messageBytes
	err := t.executor.Pipeline.Replies.ChargeAlone(size)
	if err == nil {
		t.replyBytes = size
	}
	return err
}

func (t *transaction) refund() {
	t.executor.Pipeline.Replies.Refund(t.replyBytes)
	t.replyBytes = 0
}

// discardRun frees the replies of an earlier run of t and of the transactions behind it, which will all run again.
func (t *transaction) discardRun() {
	if t.replyBytes == 0 {
		return
	}
	for ; t != nil; t = t.next {
		t.refund()
		*t.reply = resp.Reply{}
		for _, c := range t.calls {
			c.Reply = resp.Reply{}
		}
	}
}

// IsBackedUp implements engine.Sender.
func (t *transaction) IsBackedUp() bool { return t.executor.Pipeline.Replies.IsBackedUp() }

// Add queues a command as a transaction of its own. It has its reply after the next call of Run.
func (e *Executor) Add(names *keyspace.Database, c *pipeline.Call) { e.add(e.newCommand(names, c)) }

func (e *Executor) newCommand(names *keyspace.Database, c *pipeline.Call) *transaction {
	t := e.newTransaction(names, &c.Reply, c)
	t.body = func(r *runner) (resp.Reply, error) { return r.runAlone(r.transaction.calls[0]) }
	t.makePortable(kindCommand)
	return t
}

func (e *Executor) add(t *transaction) {
	if n := len(e.pending); n == pipeline.MaxStage || n > 0 && t.names.Number != e.pending[0].names.Number {
		e.Run()
	}
	if n := len(e.pending); n > 0 {
		e.pending[n-1].next = t
	}
	if e.expectsSmallReplies && !t.ReadOnly { // the stage cannot be repeated
		e.expectAnySize(e.pending)
	}
	t.position = e.Position()
	e.pending = append(e.pending, t)
	e.expect(t)
}

// IsPendingIn reports whether transactions are pending in the database with the given number.
func (e *Executor) IsPendingIn(number int) bool {
	return len(e.pending) > 0 && e.pending[0].names.Number == number
}

// HasPendingWrites reports whether a pending transaction may write.
func (e *Executor) HasPendingWrites() bool {
	return slices.ContainsFunc(e.pending, func(t *transaction) bool { return !t.ReadOnly })
}

// Then calls f once the pending transactions have their outcomes, or immediately if there are none.
// Later transactions may share their commit, but the pipeline accounts for those only after f.
func (e *Executor) Then(f func()) {
	if len(e.pending) == 0 {
		f()
		return
	}
	last := e.pending[len(e.pending)-1]
	last.followers = append(last.followers, f)
}

// Run runs the pending transactions. They are one stage, unless their replies have to be sent in between.
func (e *Executor) Run() {
	all := e.pending
	e.pending = nil
	for rest := all; len(rest) > 0; {
		e.SendEarly(rest[0].position)
		started := time.Now()
		if err := e.admitAndExecute(rest, started); err != nil {
			for _, t := range rest {
				t.Err = err
			}
		}
		done := slices.IndexFunc(rest, func(t *transaction) bool { return t.Err == engine.ErrBackedUp })
		if done < 0 {
			done = len(rest)
		}
		if e.expectsSmallReplies && !e.Pipeline.Replies.TryCover() {
			discardRuns(rest)
			e.expectAnySize(rest)
			continue
		}
		discardRuns(rest[done:])
		e.finish(time.Since(started), rest[:done]...)
		e.release(rest[:done])
		clear(rest[:done]) // frees their replies once those are sent
		rest = rest[done:]
		e.expectsSmallReplies = len(rest)+len(e.pending) == 0 && e.Pipeline.Replies.AreSmall()
	}
	e.unused.Rest()
	if e.pending == nil && cap(all) <= maxKeptPending {
		e.pending = all[:0]
	}
}

// discardRuns prepares transactions that have had no effect for another run.
func discardRuns(stage []*transaction) {
	for _, t := range stage {
		t.discardRun()
		t.Err = nil
	}
}

// release makes the commands of a finished stage available for reuse, unless the engine may still read them.
func (e *Executor) release(stage []*transaction) {
	if slices.ContainsFunc(stage, func(t *transaction) bool { return t.Err != nil }) {
		return
	}
	for _, t := range stage {
		if t.kind == kindCommand {
			e.unused.Put(t)
		}
	}
}

func (e *Executor) admitAndExecute(stage []*transaction, started time.Time) error {
	replies := &e.Pipeline.Replies
	if err := replies.Reserve(min(replies.Expected, pipeline.MaxBatchBytes)); err != nil {
		return err
	}
	transactions := make([]*engine.Transaction, len(stage))
	for i, t := range stage {
		t.Sender = t
		transactions[i] = &t.Transaction
	}
	isWrite := slices.ContainsFunc(stage, func(t *transaction) bool { return !t.ReadOnly })
	size := func(i int) int64 { return stage[i].requestBytes }
	return e.Pipeline.Admit(isWrite, len(stage), size, func(ctx context.Context) time.Time {
		if isWrite {
			e.Policy.AwaitEviction(ctx)
		}
		began := time.Now()
		e.Engine.Execute(ctx, stage[0].names.Number, transactions)
		if !backpressure.IsAdmitted(ctx) { // the stage has waited for its database
			e.Pipeline.EndWait(time.Since(started))
		}
		if time.Since(began) >= backpressure.MaxWait/2 {
			return time.Time{} // it has usually waited for another client's script, and not for a disk
		}
		return began
	})
}

// finish turns the outcomes of a stage into replies, and accounts for them.
func (e *Executor) finish(elapsed time.Duration, stage ...*transaction) {
	p := e.Pipeline
	p.EndStage(elapsed)
	shortage := p.Replies.Settle()
	for _, t := range stage {
		number := t.names.Number
		if t.Err == nil && t.Stamp == 0 && t.replyBytes > pipeline.SmallReply {
			t.Err = shortage // the reply to a write is sent even without memory
		}
		switch {
		case t.Err != nil:
			t.fail()
		case t.Stamp != 0:
			p.RecordWrite(t.Receipt.Acks)
		}
		if t.Stamp != 0 {
			p.RecordDatabase(number)
		}
		if runner, held := e.Engine, t.held; t.Err == nil && held != 0 {
			e.OnDelivered(func() { runner.Release(number, held) })
		}
		for _, c := range t.calls {
			p.RecordCommand(&c.Trace, !t.ReadOnly, t.reply.IsFailure || errkind.IsExpected(t.Err))
		}
		for _, f := range t.followers {
			f()
		}
	}
}

// fail replaces the results of the last run by the error of t.
func (t *transaction) fail() {
	t.refund()
	*t.reply = t.errorReply()
	if t.Stamp != 0 {
		t.executor.Pipeline.RecordUncertainWrite()
	}
	for _, c := range t.calls {
		c.Trace = pipeline.Trace{Ran: c.Trace.Ran}
		if c.Script != nil {
			c.Script.Messages = nil
		}
	}
}

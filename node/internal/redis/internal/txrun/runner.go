package txrun

import (
	"bytes"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// ErrOtherDatabase rejects a command or transaction that involves several databases.
const ErrOtherDatabase = errreply.Error(command.CodeCrossSlot + " a command or transaction " +
	"cannot use another database; select each database in turn, outside MULTI and WATCH")

// runner executes the commands of one run of a transaction.
type runner struct {
	*Config
	tx    *engine.Tx
	names *keyspace.Database
	env   *command.Env
	now   command.Instant

	trace *pipeline.Trace // of the running call, or nil
	held  head.HoldID
	// hasPopped is set once a command has taken elements that the client would lose with the reply.
	hasPopped bool
	// changedKey is the last key that was written, and changedEnds its expiry time before that.
	changedKey  string
	changedEnds int64

	transaction *transaction // nil during a redelivery
	isInScript  bool
	// replyBytes is what AddToReply has counted, and callBytes the part of the running call.
	replyBytes, callBytes int64

	longNames map[string]string // by their shortened keys
	ownNames  keyspace.Database // what names points to, which saves an allocation
	current   commandTx         // of the running command, which also saves an allocation
}

// run runs a command or script. An error aborts the transaction.
func (r *runner) run(c *pipeline.Call) (resp.Reply, error) {
	c.Trace = pipeline.Trace{Ran: c.Trace.Ran} // an earlier run may have counted
	defer r.noteRun(&c.Trace)
	r.trace = &c.Trace
	r.isInScript = c.Script != nil
	r.callBytes = 0
	if c.Script != nil {
		// An argument may name a stored member above the current limit. Each command checks what it stores.
		maxArgument := max(r.tx.MaxValue(), engine.LargeValue)
		return c.Script.Run(r.ScriptContext, maxArgument, r.tx.IsExclusive(), r.tryExecute)
	}
	if key := r.transaction.key; key != "" {
		return r.apply(c.Command.Effects(c.Args), key, c.Command.Apply, c.Args), nil
	}
	return r.execute(c.Command, c.Args), nil
}

// noteRun records the duration of a run, unless an earlier run of the call took longer.
func (r *runner) noteRun(trace *pipeline.Trace) { trace.Ran = max(trace.Ran, r.tx.Lap()) }

// runAlone is run for a command that is a transaction of its own.
func (r *runner) runAlone(c *pipeline.Call) (resp.Reply, error) {
	reply, err := r.run(c)
	if err == nil {
		r.finishPop(c, reply)
	}
	return reply, err
}

// execute executes a valid command other than a script or PUBLISH. A blocking command does not block.
func (r *runner) execute(cmd *command.Command, args [][]byte) resp.Reply {
	switch {
	case cmd.Apply != nil && len(args) <= cmd.KeyArgs.First:
		return cmd.Apply(&command.Entry{MaxValue: r.tx.MaxValue()}, args, r.now.Wall)
	case cmd.Apply != nil:
		key, err := r.names.Key(args[cmd.KeyArgs.First])
		if err != nil {
			return r.checkLimits(errreply.ForRead(err))
		}
		return r.apply(cmd.Effects(args), key, cmd.Apply, args)
	case cmd.Transact != nil:
		return r.checkLimits(cmd.Run(r.begin(cmd, args), args))
	case cmd.Keyless != nil:
		return cmd.Keyless(args, r.now.Wall)
	case r.env == nil:
		r.tx.Abort(errNeedsEnv)
	}
	env := *r.env
	env.Session = session{env.Session, r}
	return cmd.Handle(&env, args)
}

// tryExecute is execute for a script. It returns the error that has aborted the transaction, if any.
func (r *runner) tryExecute(cmd *command.Command, args [][]byte) (reply resp.Reply, err error) {
	err = r.tx.Catch(func() error {
		reply = r.execute(cmd, args)
		return nil
	})
	return reply, err
}

// checkLimits returns reply, or aborts the transaction if the reply says that a limit was exceeded.
func (r *runner) checkLimits(reply resp.Reply) resp.Reply {
	if reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, []byte(command.CodeTooLarge+" ")) {
		r.tx.Abort(errreply.Error(reply.Text))
	}
	return reply
}

// decoded implements engine.Decoded.
type decoded struct {
	command.Entry
	pagesKey string // the key for which Entry.Pages was made
}

// Encode implements engine.Decoded.
func (d *decoded) Encode() []byte {
	d.Entry.Encode()
	return d.Value
}

// apply executes a command on one key, or one step of a command on several keys.
func (r *runner) apply(effects command.Traits, key string, apply command.ApplyFunc, args [][]byte) resp.Reply {
	if effects.Has(command.Timed) && !r.now.Known {
		r.tx.Abort(replication.ErrClusterTimeUnknown)
	}
	if effects.Has(command.Deletes) {
		existed := r.tx.Delete(key)
		r.trace.AddLookup(existed)
		return apply(&command.Entry{Exists: existed}, args, r.now.Wall)
	}
	var v *engine.Value
	if effects.Has(command.Overwrites) {
		v = r.tx.GetToReplace(key)
	} else {
		v = r.tx.Get(key)
	}
	d, isDecoded := v.Decoded.(*decoded)
	if !isDecoded {
		d = &decoded{Exists: v.Exists, Value: v.Bytes, ContentType: v.ContentType}
		d.Type = collection.TypeOf(v.ContentType)
	}
	if v.Exists {
		v.Decoded = d
	}
	r.trace.AddLookup(v.Exists)
	d.ExpiresAt = r.now.ToWall(v.Ends)
	d.MaxValue = r.tx.MaxValue()
	if d.Pages == nil || d.pagesKey != key {
		d.Pages = r.tx.Pages(key)
		d.pagesKey = key
	}
	d.Now = r.now
	d.Changed = false
	d.DeletedMissing = false
	mayDecode := v.Exists && d.MemberBytes() == 0
	growth := r.tx.Growth()
	meter := r.meterFor(effects)
	d.Meter = meter
	reply := r.checkLimits(apply(&d.Entry, args, r.now.Wall))
	d.Meter = nil // the cache keeps d
	if meter != nil && d.Type == collection.String {
		r.tx.NoteReply(int64(len(reply.Text))) // the handler limits the total
	}
	if mayDecode && d.MemberBytes() > 0 {
		r.tx.ChargeMembers(key, d.MemberBytes())
	}
	if effects.HasDiscarded(&d.Entry) {
		r.tx.DropHolds(key)
	}
	if d.Changed {
		if effects.Has(command.Removes) {
			r.tx.NoteRemoval(r.tx.Growth() - growth)
		} else if effects.Has(command.Pushes) {
			r.tx.NotePush()
		}
		if IsWorkerKey(key) {
			r.tx.NoteWorker()
		}
		// A script that only rotates a list can find its element there again.
		r.hasPopped = r.hasPopped || effects.Has(command.Takes) || effects.Has(command.Pops) && !r.isInScript
		r.store(key, d, v.Ends)
	}
	return reply
}

// store writes a changed entry. ends is the expiry time that the key had.
func (r *runner) store(key string, d *decoded, ends int64) {
	r.changedKey = key
	r.changedEnds = ends
	if !d.Exists {
		r.tx.Put(key, engine.Value{})
		return
	}
	if !d.ExpiresAt.Equal(r.now.ToWall(ends)) {
		ends = r.now.FromWall(d.ExpiresAt)
	}
	if d.ContentType == "" {
		d.ContentType = command.ContentTypeOf(d.Value)
	}
	r.tx.Put(key, engine.Value{Exists: true, ContentType: d.ContentType, Ends: ends, Decoded: d})
}

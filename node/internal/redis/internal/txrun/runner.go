package txrun

import (
	"bytes"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/engine"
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
	held  engine.HoldID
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
		return r.apply(c.Command, key, c.Command.Apply, c.Args), nil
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
		return r.apply(cmd, key, cmd.Apply, args)
	case cmd.Plan != nil:
		return r.executePlan(cmd, args, cmd.Plan(args))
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

// executePlan is execute for a command that has been planned.
func (r *runner) executePlan(cmd *command.Command, args [][]byte, plan command.Plan) resp.Reply {
	s := sequence{r, cmd, args[0]}
	if plan.Rename == nil && plan.Sequence == nil {
		return s.Run(plan)
	}
	names, _ := cmd.Keys(args) // the plan has validated their count
	keys, problem := r.resolve(names, 1)
	switch {
	case keys == nil:
		return problem
	case plan.Rename != nil:
		return r.rename(keys[0], keys[1], plan.Rename.IfAbsent)
	}
	return plan.Sequence(s)
}

// resolve returns the key for every step-th name, or nil and an error reply.
func (r *runner) resolve(names [][]byte, step int) ([]string, resp.Reply) {
	keys, err := r.names.KeysOf(names, step)
	if err != nil {
		return nil, r.checkLimits(errreply.ForRead(err))
	}
	return keys, resp.Reply{}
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

// apply executes one step of cmd on a key.
func (r *runner) apply(cmd *command.Command, key string, apply command.ApplyFunc, args [][]byte) resp.Reply {
	if cmd.Has(command.Timed) && !r.now.Known {
		r.tx.Abort(replication.ErrClusterTimeUnknown)
	}
	if cmd.Has(command.Deletes) {
		existed := r.tx.Delete(key)
		r.trace.AddLookup(existed)
		return apply(&command.Entry{Exists: existed}, args, r.now.Wall)
	}
	var v *engine.Value
	if cmd.Blind != nil && cmd.Blind(args) {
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
	meter := r.meterFor(cmd)
	d.Meter = meter
	reply := r.checkLimits(apply(&d.Entry, args, r.now.Wall))
	d.Meter = nil // the cache keeps d
	if meter != nil && d.Type == collection.String {
		r.tx.NoteReply(int64(len(reply.Text))) // sequence.Run limits the total
	}
	if mayDecode && d.MemberBytes() > 0 {
		r.tx.ChargeMembers(key, d.MemberBytes())
	}
	if cmd.HasDiscarded(&d.Entry) {
		r.tx.DropHolds(key)
	}
	if d.Changed {
		if cmd.Has(command.Removes) {
			r.tx.NoteRemoval(r.tx.Growth() - growth)
		} else if cmd.Has(command.Pushes) {
			r.tx.NotePush()
		}
		// A script that moves a job to another list can find it there again.
		r.hasPopped = r.hasPopped || cmd.Undo != nil || cmd.Has(command.Pops) && !r.isInScript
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

func (r *runner) rename(source, destination string, ifAbsent bool) resp.Reply {
	switch {
	case !r.tx.Get(source).Exists:
		return resp.Errorf("ERR no such key")
	case ifAbsent && r.tx.Get(destination).Exists:
		return resp.Number(0)
	}
	r.tx.Rename(source, destination)
	if ifAbsent {
		return resp.Number(1)
	}
	return resp.OK
}

// sequence implements command.Runner for one command.
type sequence struct {
	runner *runner
	cmd    *command.Command
	name   []byte
}

// Run implements command.Runner.
func (s sequence) Run(plan command.Plan) resp.Reply {
	if plan.Apply == nil {
		return plan.Reply
	}
	keys, problem := s.runner.resolve(plan.Args, plan.Width)
	if keys == nil {
		return problem
	}
	replies := make([]resp.Reply, len(keys))
	size := int64(0)
	for i, key := range keys {
		replies[i] = s.runner.apply(s.cmd, key, plan.Apply, plan.StepArgs(s.name, i))
		size += pipeline.ReplySize(replies[i])
		if i > 0 && size > maxStepBytes {
			s.runner.tx.Abort(errTooMuchData)
		}
	}
	return s.runner.checkLimits(plan.Join(replies))
}

// maxStepBytes limits the replies of the steps of one command. The limit on reads does not, because a command
// can name a key many times.
const maxStepBytes = 64 << 20

const errTooMuchData = errreply.Error(command.CodeTooLarge + " the keys of the command hold too much data; " +
	"use fewer keys at a time")

// Call implements command.Runner.
func (s sequence) Call(name string, args ...[]byte) resp.Reply {
	cmd, _ := command.Find([]byte(name))
	return s.runner.execute(cmd, append([][]byte{[]byte(name)}, args...))
}

// Database implements command.Runner.
func (s sequence) Database() int { return s.runner.names.Number }

// CheckKey implements command.Runner.
func (s sequence) CheckKey(database int, name []byte) resp.Reply {
	if database != s.Database() {
		return ErrOtherDatabase.Reply()
	}
	_, problem := s.runner.resolve([][]byte{name}, 1)
	return problem
}

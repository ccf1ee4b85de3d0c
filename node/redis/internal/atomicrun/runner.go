package atomicrun

import (
	"bytes"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/internal/wire"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/redis/resp"
)

// ErrOtherDatabase rejects a command or transaction that involves an atomic database and another one.
const ErrOtherDatabase = errreply.Error(command.CodeCrossSlot + " a command or transaction in an atomic database " +
	"cannot use another database; select each database in turn, outside MULTI and WATCH")

// Runner executes the commands of one run of a transaction. Their arguments must never be modified
// afterwards, because values keep them.
type Runner struct {
	Tx       *atomicdb.Tx
	Names    *keyspace.Database
	Policy   *access.Policy
	Env      *command.Env
	Now      executor.Instant
	MaxValue int64

	// Found and Missing count the steps whose key existed and did not exist.
	Found, Missing uint32

	// changedKey is the last key that was written, and changedEnds its expiry time before that.
	changedKey  string
	changedEnds int64
}

// Executes reports whether a command accesses keys, and therefore belongs in the transaction.
func Executes(cmd *command.Command) bool {
	return cmd.Apply != nil || cmd.Plan != nil || cmd.Handle != nil && cmd.Flags&(command.ReadOnly|command.Write) != 0
}

// Execute executes a valid command other than a script or PUBLISH. A blocking command does not block.
func (r *Runner) Execute(cmd *command.Command, args [][]byte) resp.Reply {
	switch {
	case cmd.Apply != nil && len(args) <= cmd.KeyArgs.First:
		return cmd.Apply(&command.Entry{MaxValue: r.MaxValue}, args, r.Now.Wall)
	case cmd.Apply != nil:
		key, err := r.Names.Key(args[cmd.KeyArgs.First])
		if err != nil {
			return r.checkLimits(errreply.ForRead(err))
		}
		return r.apply(cmd, key, cmd.Apply, args)
	case cmd.Plan != nil:
		return r.ExecutePlan(cmd, args, cmd.Plan(nil, args))
	case cmd.Keyless != nil:
		return cmd.Keyless(args, r.Now.Wall)
	}
	env := *r.Env
	env.Session = session{env.Session, r, cmd}
	return cmd.Handle(&env, args)
}

// TryExecute is Execute for a script. It returns the error that has aborted the transaction, if any.
func (r *Runner) TryExecute(cmd *command.Command, args [][]byte) (reply resp.Reply, err error) {
	err = r.Tx.Catch(func() error {
		reply = r.Execute(cmd, args)
		return nil
	})
	return reply, err
}

// ExecutePlan is Execute for a command that has been planned.
func (r *Runner) ExecutePlan(cmd *command.Command, args [][]byte, plan command.Plan) resp.Reply {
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
func (r *Runner) resolve(names [][]byte, step int) ([]string, resp.Reply) {
	keys := make([]string, 0, len(names)/step)
	for i := 0; i < len(names); i += step {
		key, err := r.Names.Key(names[i])
		if err != nil {
			return nil, r.checkLimits(errreply.ForRead(err))
		}
		keys = append(keys, key)
	}
	return keys, resp.Reply{}
}

// checkLimits returns reply, or aborts the transaction if the reply says that a limit was exceeded.
func (r *Runner) checkLimits(reply resp.Reply) resp.Reply {
	if reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, []byte(command.CodeTooLarge+" ")) {
		r.Tx.Abort(errreply.Error(reply.Text))
	}
	return reply
}

// decoded implements atomicdb.Decoded.
type decoded struct{ command.Entry }

// Encode implements atomicdb.Decoded.
func (d *decoded) Encode() []byte {
	d.Entry.Encode()
	return d.Value
}

// apply executes one step of cmd on a key.
func (r *Runner) apply(cmd *command.Command, key string, apply command.ApplyFunc, args [][]byte) resp.Reply {
	v := r.Tx.Get(key)
	d, isDecoded := v.Decoded.(*decoded)
	if !isDecoded {
		d = &decoded{command.Entry{Exists: v.Exists, Value: v.Bytes, ContentType: v.ContentType}}
		d.Type = collection.TypeOf(v.ContentType)
	}
	if v.Exists {
		v.Decoded = d
		r.Found++
	} else {
		r.Missing++
	}
	d.ExpiresAt = r.Now.ToWall(v.Ends)
	d.MaxValue = r.MaxValue
	d.Pages = r.Tx.Pages(key)
	d.Changed = false
	d.DeletedMissing = false
	mayDecode := v.Exists && d.MemberBytes() == 0
	growth := r.Tx.Growth()
	reply := r.checkLimits(apply(&d.Entry, args, r.Now.Wall))
	if mayDecode && d.MemberBytes() > 0 {
		r.Tx.ChargeMembers(key, d.MemberBytes())
	}
	if cmd.HasDiscarded(&d.Entry) {
		r.Tx.DropHolds(key)
	}
	if d.Changed {
		if cmd.Has(command.Removes) {
			r.Tx.NoteRemoval(r.Tx.Growth() - growth)
		} else if cmd.Has(command.Pushes) {
			r.Tx.NotePush()
		}
		r.store(key, d, v.Ends)
	}
	return reply
}

// store writes a changed entry. ends is the expiry time that the key had.
func (r *Runner) store(key string, d *decoded, ends int64) {
	r.changedKey = key
	r.changedEnds = ends
	if !d.Exists {
		r.Tx.Put(key, atomicdb.Value{})
		return
	}
	if !d.ExpiresAt.Equal(r.Now.ToWall(ends)) {
		ends = r.Now.FromWall(d.ExpiresAt)
	}
	if d.ContentType == "" {
		d.ContentType = wire.PlainText
		if !utf8.Valid(d.Value) {
			d.ContentType = "application/octet-stream"
		}
	}
	r.Tx.Put(key, atomicdb.Value{Exists: true, ContentType: d.ContentType, Ends: ends, Decoded: d})
}

func (r *Runner) rename(source, destination string, ifAbsent bool) resp.Reply {
	switch {
	case !r.Tx.Get(source).Exists:
		return resp.Errorf("ERR no such key")
	case ifAbsent && r.Tx.Get(destination).Exists:
		return resp.Number(0)
	}
	r.Tx.Rename(source, destination)
	if ifAbsent {
		return resp.Number(1)
	}
	return resp.OK
}

// sequence implements command.Runner for one command.
type sequence struct {
	runner *Runner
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
		size += executor.ReplySize(replies[i])
		if i > 0 && size > maxStepBytes {
			s.runner.Tx.Abort(errTooMuchData)
		}
	}
	return s.runner.checkLimits(plan.Join(replies))
}

// maxStepBytes limits the replies of the steps of one command. The limit on reads does not, because a command
// can name a key many times.
const maxStepBytes = 64 << 20

const errTooMuchData = errreply.Error(command.CodeTooLarge + " the keys of the command hold too much data; " +
	"use fewer keys at a time")

// RunIn implements command.Runner.
func (s sequence) RunIn(database int, plan command.Plan) resp.Reply {
	if database != s.Database() {
		return ErrOtherDatabase.Reply()
	}
	return s.Run(plan)
}

// Call implements command.Runner.
func (s sequence) Call(name string, args ...[]byte) resp.Reply {
	cmd, _ := command.Find([]byte(name))
	return s.runner.Execute(cmd, append([][]byte{[]byte(name)}, args...))
}

// Database implements command.Runner.
func (s sequence) Database() int { return s.runner.Names.Number }

// CheckKey implements command.Runner.
func (s sequence) CheckKey(database int, name []byte) resp.Reply {
	if database != s.Database() {
		return ErrOtherDatabase.Reply()
	}
	_, problem := s.runner.resolve([][]byte{name}, 1)
	return problem
}

// IsUncertain implements command.Runner.
func (sequence) IsUncertain() bool { return false }

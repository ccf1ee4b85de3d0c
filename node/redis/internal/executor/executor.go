package executor

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/admission"
	"github.com/protocol7/snakes/node/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxTaskCost limits the approximate number of bytes that a task copies, because other updates of
	// its key wait for it. Further steps of a pipeline go to the next stage. A script counts as
	// scriptCost.
	maxTaskCost = 64 << 20
	scriptCost  = 4 << 20
	// largeValue is the size from which a value takes longer to process than a whole batch of commands.
	largeValue = 64 << 10
)

// Coordinator reads and writes keys across the cluster. See [access.Coordinator].
type Coordinator interface {
	GetCached(key string) (record replication.Record, known bool)
	Get(ctx context.Context, key string, level replication.Level) (replication.Record, replication.Receipt, error)
	GetAll(ctx context.Context, keys []string, level replication.Level) []replication.Result
	WriteAll(ctx context.Context, records []replication.Record, level replication.Level) []replication.Result
	Update(ctx context.Context, u access.Update) (replication.Receipt, error)
	BeginUpdate(ctx context.Context, key string, change access.Change) (await func() (replication.Receipt, error))
}

// Store holds the records of this node.
type Store interface {
	Lookup(key string) (replication.Meta, error)
}

// Config is what the executors of a node share. All fields are required.
type Config struct {
	Coordinator Coordinator
	Store       Store
	Clock       command.Clock
	// Internal stores the locks of renames.
	Internal Updater
	// IsMemberDown reports whether a member is unreachable. It must not block.
	IsMemberDown func() bool
	// MaxValue is the maximum value size in bytes.
	MaxValue int64
	// Decoding limits the memory for decoded collections.
	Decoding admission.Limit
	// Cache belongs to the node, and Groups to the connections that share Coordinator.
	Cache  *Cache
	Groups *Groups
	// OnCollection, unless nil, is called with the size of each collection that commands have used.
	OnCollection func(key string, size int64)
	// OnPanic is called when a command panics. The command fails, and the connection stays open.
	OnPanic func(value any, stack []byte)
	// OnRename, unless nil, is called with the key and version of a value before a rename deletes it.
	OnRename func(key string, v version.Version)
}

// Kind is how a command accesses its keys.
type Kind uint8

const (
	// Read commands do not write.
	Read Kind = iota + 1
	// BlindWrite commands overwrite the value regardless of what it was.
	BlindWrite
	// Update commands may write, depending on the current value.
	Update
	// mixed is the kind of a stage that has commands of several kinds on one key.
	mixed
)

// Step is a command, or the part of a command, that concerns one key.
type Step struct {
	Apply command.ApplyFunc
	Args  [][]byte
	// Reply receives the result when the step's stage runs.
	Reply *resp.Reply
	// Grows is the length to which the step may extend the value, if that exceeds its arguments.
	Grows int64
	// Traits are those of the command. IsLookup is set if it only reads some members of a collection by name.
	Traits   command.Traits
	IsLookup bool

	trace *pipeline.Trace
	found bool // the key existed when the step was last applied
}

func (s *Step) has(traits command.Traits) bool { return s.Traits&traits != 0 }

// Executor executes the key commands of one connection. It is not safe for concurrent use. Config may
// be replaced while no stage is open.
type Executor struct {
	*Config
	// ReadLevel is the consistency level of reads. It must not change while a stage is open.
	ReadLevel replication.Level
	Pipeline  *pipeline.Pipeline

	stage       stage
	commandKind Kind             // of the command whose steps are being added
	transaction *transaction     // nil outside EXEC
	pinned      *command.Instant // see PinClock
}

// Begin starts a command on the given keys, for each of which the caller then calls Add. If the command
// must not run concurrently with the open stage, Begin runs that stage first.
func (e *Executor) Begin(kind Kind, keys ...string) {
	s := &e.stage
	isSameKind := e.transaction == nil && s.kind == kind
	isSameKey := len(s.tasks) == 1 && !slices.ContainsFunc(keys, func(key string) bool { return key != s.tasks[0].key })
	e.commandKind = kind
	e.transaction.checkKeys(keys)
	switch {
	case isSameKind:
	case isSameKey:
		s.kind = mixed
	default:
		e.Run()
		s.kind = kind
	}
}

// Add adds a step of the current command.
func (e *Executor) Add(key string, step Step) {
	t := e.stage.find(key)
	size := e.estimateSize(key, step, t)
	cost := size
	if step.has(command.RunsScript) {
		cost += scriptCost
	} else if step.has(command.Decodes) && step.IsLookup && t != nil && t.decodes {
		cost /= lookupShare // it shares the decoded members, and touches few of them
	}
	isStageFull := t == nil && len(e.stage.tasks) == pipeline.MaxStage
	isTaskFull := t != nil && t.cost+cost > maxTaskCost && e.transaction == nil
	if isStageFull || isTaskFull {
		e.Run()
		e.stage.kind = e.commandKind
		t = nil
	}
	if t == nil {
		t = e.stage.addTask(key)
		t.startsBlind = e.commandKind == BlindWrite
	}
	step.trace = e.Pipeline.Trace
	t.steps = append(t.steps, step)
	t.writes = t.writes || e.commandKind != Read
	if e.commandKind != BlindWrite {
		e.Pipeline.Replies.Expected += e.estimateReply(t, step, size)
	}
	if size >= largeValue && len(t.steps) > 1 {
		e.Pipeline.WantsLargeBatches = true
	}
	t.size = max(t.size, size)
	t.cost += cost
	t.decodes = t.decodes || step.has(command.Decodes|command.RunsScript)
}

// estimateSize returns the size of the largest value that a step may handle. t holds the earlier steps
// on the key and may be nil. The local record is nearly always as large as the current one.
func (e *Executor) estimateSize(key string, step Step, t *task) int64 {
	size := min(step.Grows, e.MaxValue)
	if e.commandKind != Read {
		for _, arg := range step.Args[1:] {
			size = max(size, int64(len(arg)))
		}
	}
	if e.commandKind == BlindWrite {
		return size
	}
	if local, err := e.Store.Lookup(key); err == nil {
		size = max(size, local.Size)
	}
	if t != nil {
		size = max(size, t.size)
	}
	return size
}

// ApplyWithoutKey executes a command that has a key handler but names no key, such as OBJECT HELP.
func (e *Executor) ApplyWithoutKey(apply command.ApplyFunc, args [][]byte) resp.Reply {
	return apply(&command.Entry{MaxValue: e.MaxValue}, args, e.Clock.Wall())
}

// ReadCached executes a read immediately if the connection reads locally and this node has the value in
// memory. It is three times as fast as a task. buffered is the size of the unsent replies. The caller
// ensures that no earlier command is pending.
func (e *Executor) ReadCached(
	key string, apply command.ApplyFunc, args [][]byte, buffered int,
) (reply resp.Reply, ok bool) {
	if e.ReadLevel != replication.LevelOne {
		return reply, false
	}
	started := time.Now()
	now := e.readClock()
	record, known := e.Coordinator.GetCached(key)
	if !known || buffered+len(record.Value) > backpressure.SmallBody { // larger replies need a reservation
		return reply, false
	}
	entry := e.entryOf(record, now)
	reply = apply(&entry, args, now.Wall)
	if reply.Items != nil && pipeline.ReplySize(reply) > backpressure.SmallBody {
		return resp.Reply{}, false // it can repeat the members of a collection
	}
	e.Pipeline.EndStage(time.Since(started))
	e.Pipeline.RecordStep(e.Pipeline.Trace, false, false, 0)
	e.Pipeline.Trace.AddLookup(entry.Exists)
	return reply, true
}

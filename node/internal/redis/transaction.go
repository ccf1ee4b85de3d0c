package redis

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const (
	// argOverhead is the memory that a queued argument needs in addition to its bytes.
	argOverhead = 32
	// commandOverhead is the memory that EXEC needs for each command, apart from its arguments and reply.
	commandOverhead = 256
)

const errUnguarded = errreply.Error("EXECABORT Transaction discarded because WATCH was rejected.")

var queued = resp.StatusText("QUEUED")

// transaction is the MULTI and WATCH state of a session. It implements command.Transaction.
type transaction struct {
	session *session
	queue   *queue // nil outside MULTI
	memory  admission.Reservation
	watches watches
	// watchMemory covers up to manyKeys watched keys, and memory the others.
	watchMemory lasting
	// isUnguarded is set after a rejected WATCH, so that EXEC aborts.
	isUnguarded bool
}

// queue holds the commands between MULTI and EXEC.
type queue struct {
	sending
	commands []queuedCommand // nil once the transaction is poisoned
	length   int64
	bytes    int64
	poisoned bool // a command was rejected, so EXEC aborts
	// failure is why the cluster could not have committed the block, or nil. See rejectEarly.
	failure     error
	isPipelined bool           // the client has sent further commands without reading that failure
	traits      command.Traits // of the writes that needsSpace has seen
}

type queuedCommand struct {
	*command.Command
	args [][]byte
}

func (t *transaction) isOpen() bool { return t.queue != nil }

// canDefer reports whether the open block may be committed together with the commands around it. That
// excludes a block that holds request memory, and commands that depend on the state of the connection.
func (t *transaction) canDefer() bool {
	needsSession := func(q queuedCommand) bool { return q.Handle != nil && q.Keyless == nil }
	return t.isOpen() && t.memory.Held() == 0 && !slices.ContainsFunc(t.queue.commands, needsSession)
}

// poison makes an open transaction abort, and frees its commands.
func (t *transaction) poison() {
	if t.isOpen() {
		t.queue.poisoned = true
		t.queue.commands = nil
		t.memory.ShrinkTo(0)
	}
}

// reset discards the queue and the watch.
func (t *transaction) reset() {
	t.queue = nil
	t.Unwatch()
}

// enqueue keeps a command for EXEC.
func (t *transaction) enqueue(cmd *command.Command, args [][]byte) error {
	q := t.queue
	server := t.session.server
	q.length++
	for _, arg := range args {
		q.bytes += int64(len(arg)) + argOverhead
	}
	if err := t.rejectEarly(queuedCommand{cmd, args}); err != nil {
		return err
	}
	if limit := server.maxCommand(); q.bytes > limit {
		return errreply.Error(fmt.Sprintf("%s the commands of a transaction must not exceed %d bytes in total",
			command.CodeTooLarge, limit))
	}
	if limit := server.config.Budget.TransactionCommands(); q.length > limit {
		return errreply.Error(fmt.Sprintf("%s on this node, a transaction must not exceed %d commands",
			command.CodeTooLarge, limit))
	}
	if q.poisoned {
		return nil
	}
	if missing := q.bytes + q.length*commandOverhead - t.memory.Held(); missing > resp.SmallWord {
		if err := t.memory.Grow(missing); err != nil {
			return err
		}
	}
	q.commands = append(q.commands, queuedCommand{cmd, keepArgs(args)})
	return nil
}

// keepArgs returns a copy of args that stays valid after the batch.
func keepArgs(args [][]byte) [][]byte {
	kept := make([][]byte, len(args))
	for i, arg := range args {
		kept[i] = arg
		if len(arg) <= resp.SmallWord {
			kept[i] = bytes.Clone(arg) // it points into the read buffer
		}
	}
	return kept
}

// Multi implements command.Transaction.
func (t *transaction) Multi() resp.Reply {
	if t.isOpen() {
		t.poison()
		return resp.Errorf("ERR MULTI calls can not be nested")
	}
	t.queue = &queue{sending: sendingOf(t.session)}
	return resp.OK
}

// Discard implements command.Transaction.
func (t *transaction) Discard() resp.Reply {
	if !t.isOpen() {
		return resp.Errorf("ERR DISCARD without MULTI")
	}
	t.reset()
	return resp.OK
}

// Exec implements command.Transaction.
func (t *transaction) Exec() resp.Reply {
	if !t.isOpen() {
		return resp.Errorf("ERR EXEC without MULTI")
	}
	defer t.reset()
	commands := t.queue.commands
	reply := t.exec(commands)
	t.session.client.HasOpted = false // a queued CLIENT CACHING applies only to its block
	if command.MissingFeature(reply) == resp.SeveralDatabases {
		for _, q := range commands {
			if client := &t.session.client; q.Has(command.Selects) && q.ChangesContext(q.args, client.Database) {
				client.BeginSelect(q.args)
			}
		}
	}
	return reply
}

func (t *transaction) exec(commands []queuedCommand) resp.Reply {
	if t.queue.failure != nil {
		return t.failRejected()
	}
	if t.queue.poisoned {
		return resp.Errorf("EXECABORT Transaction discarded because of previous errors.")
	}
	if t.isUnguarded {
		return errUnguarded.Reply()
	}
	return t.session.database.Exec(commands)
}

// collectReplies returns the reply to EXEC.
func (t *transaction) collectReplies(calls []*call) resp.Reply {
	replies := make([]resp.Reply, 0, len(calls))
	for _, c := range calls {
		reply := errreply.NotRetryable(c.result(), errreply.PartlyWritten)
		t.session.account(c, reply)
		if reply.Kind != 0 {
			replies = append(replies, reply)
		}
	}
	return resp.List(replies...)
}

// Watch implements command.Transaction.
func (t *transaction) Watch(names [][]byte) resp.Reply {
	if t.isOpen() {
		t.poison()
		return resp.Errorf("ERR WATCH inside MULTI is not allowed")
	}
	return t.session.database.Watch(names)
}

// Unwatch implements command.Transaction.
func (t *transaction) Unwatch() resp.Reply {
	t.watches = watches{}
	t.watchMemory.release()
	t.isUnguarded = false
	if !t.isOpen() {
		t.memory.ShrinkTo(0)
	}
	return resp.OK
}

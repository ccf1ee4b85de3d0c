package redis

import (
	"bytes"
	"slices"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/atomicrun"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/resp"
)

// Watch implements database. Only one key can be watched.
func (d *ordinaryDatabase) Watch(names [][]byte) resp.Reply {
	t := &d.session.transaction
	key, err := d.session.names().Key(names[0])
	isOther := func(name []byte) bool { return !bytes.Equal(name, names[0]) }
	switch {
	case err != nil:
		key = severalKeys
	case slices.ContainsFunc(names, isOther), t.watch != nil && t.watch.Key != key:
		key = severalKeys
		err = command.ErrCrossSlot
	case t.watch == nil: // otherwise the first WATCH counts
		t.watch, err = d.executor.Watch(key)
	}
	if err == nil {
		if t.unguarded == key {
			t.unguarded = "" // the client has retried the WATCH that failed
		}
		return resp.OK
	}
	// The client may not read this reply before it sends EXEC, which must not run unguarded.
	if t.unguarded != "" && t.unguarded != key {
		key = severalKeys
	}
	t.unguarded = key
	return errreply.ForRead(err)
}

// Exec implements database. Commands run in order, and consecutive commands on one key are atomic. After WATCH
// the client relies on full atomicity, so all commands must then concern the watched key.
func (d *ordinaryDatabase) Exec(commands []queuedCommand) resp.Reply {
	t := &d.session.transaction
	barrier := slices.IndexFunc(commands, func(q queuedCommand) bool { return q.Barrier })
	switch {
	case t.watches.keys != nil:
		return atomicrun.ErrOtherDatabase.Reply()
	case t.watch != nil && barrier >= 0:
		return resp.Errorf(
			"%s after WATCH, a transaction may only contain commands on the watched key, which excludes %s.%s",
			command.CodeCrossSlot, commands[barrier].Name, command.AtomicAdvice)
	}
	writesBefore := d.session.writeCount()
	calls, outcome := d.runQueued(commands)
	mayHaveWritten := d.session.writeCount() != writesBefore
	switch {
	case outcome.Aborted:
		return resp.Reply{Kind: resp.NullArray}
	case outcome.Failure.Kind == resp.Error && barrier < 0 && (outcome.Tasks == 1 || !mayHaveWritten):
		return outcome.Failure // it applies to the whole transaction
	}
	return t.collectReplies(calls, mayHaveWritten)
}

// runQueued executes the queued commands.
func (d *ordinaryDatabase) runQueued(commands []queuedCommand) ([]*call, executor.Outcome) {
	s := d.session
	e := &d.executor
	d.isInExec = true
	defer func() { d.isInExec = false }()
	e.BeginTransaction(s.transaction.watch)
	calls := make([]*call, len(commands))
	for i, q := range commands {
		if q.Barrier {
			e.Run()
		}
		if q.Barrier && e.HasTransactionFailed() {
			calls[i] = s.rejectedCall(q.Name, executor.ErrSkipped.Reply())
		} else if err := s.authorize(q.Role); err != nil { // an earlier command may have been AUTH
			calls[i] = s.rejectedCall(q.Name, errreply.ForRead(err))
		} else {
			calls[i] = s.start(q.Command, q.args)
		}
	}
	outcome := e.EndTransaction()
	s.outbox.finish(outcome)
	return calls, outcome
}

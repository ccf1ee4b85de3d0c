package redis

import (
	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/internal/pubsub"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/atomicrun"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/redis/resp"
)

// watchBytes is the approximate memory of a watched key.
const watchBytes = 400

// Redeliver implements atomicdb.Config.Redeliver.
func Redeliver(tx *atomicdb.Tx, key string, elements []byte, ends int64) error {
	return atomicrun.Redeliver(tx, key, elements, ends)
}

// atomicDatabase implements database. Each command, script or MULTI block is one transaction.
type atomicDatabase struct {
	session  *session
	executor atomicrun.Executor
}

// atomicWatches holds the watched keys of one atomic database.
type atomicWatches struct {
	database int
	keys     atomicrun.Watches
}

// Start implements database.
func (d *atomicDatabase) Start(c *call) {
	if c.Command.Apply == nil || c.Command.Flags&command.ReadOnly == 0 { // a read of one key ends with its batch
		c.Args = keepArgs(c.Args)
	}
	if d.prepare(c) && !d.blockIfNeeded(c) {
		d.executor.Add(d.session.names(), &c.Call)
		d.expectMessages(c)
	}
}

// Run implements database.
func (d *atomicDatabase) Run() { d.executor.Run() }

// prepare compiles the script of a command, so that the other clients of the database need not wait for that. It
// returns false if the command has failed.
func (d *atomicDatabase) prepare(c *call) bool {
	if c.Command.Has(command.RunsScript) {
		c.Script, c.Reply = scripts{d.session}.parse(c.Args)
	}
	return c.Reply.Kind != resp.Error
}

// expectMessages adds a script to the outbox.
func (d *atomicDatabase) expectMessages(c *call) {
	if c.Script != nil {
		d.session.outbox.expect(c, func(resp.Reply) []pubsub.Message { return c.Script.Messages })
	}
}

// Watch implements database.
func (d *atomicDatabase) Watch(names [][]byte) resp.Reply {
	t := &d.session.transaction
	keys, err := d.addWatchedKeys(t, names)
	if err != nil {
		t.unguarded = severalKeys
		return errreply.ForRead(err)
	}
	return d.executor.Watch(d.session.names(), keys, t.watches.keys)
}

// addWatchedKeys returns the keys that are not watched yet, and marks their WATCH as failed for now.
func (d *atomicDatabase) addWatchedKeys(t *transaction, names [][]byte) (keys []string, _ error) {
	s := d.session
	if t.watches.keys == nil {
		t.watches = atomicWatches{s.client.Database, make(atomicrun.Watches)}
	}
	if t.watch != nil || t.watches.database != s.client.Database {
		return nil, atomicrun.ErrOtherDatabase
	}
	if len(t.watches.keys)+len(names) > manyKeys {
		if err := t.memory.Grow(int64(len(names)) * watchBytes); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		key, err := s.names().Key(name)
		if err != nil {
			return nil, err
		}
		if t.watches.keys[key] == nil {
			t.watches.keys[key] = nil
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// Exec implements database. The commands that access no keys follow the commit, because the transaction may run
// more than once.
func (d *atomicDatabase) Exec(commands []queuedCommand) resp.Reply {
	s := d.session
	if err := d.checkExec(commands); err != nil {
		return errreply.ForRead(err)
	}
	trace := s.pipeline.Trace // of EXEC
	calls := make([]*call, len(commands))
	var prepared []*pipeline.Call
	for i, q := range commands {
		if q.Has(command.LoadsScripts) {
			calls[i] = s.start(q.Command, q.args)
		} else if q.AccessesKeys() {
			calls[i] = new(s.newCall(q.Command, q.args))
			s.showToMonitors(q.Command, q.args)
			if d.prepare(calls[i]) {
				prepared = append(prepared, &calls[i].Call)
			}
		}
	}
	reply := d.executor.Exec(s.names(), prepared, s.transaction.watches.keys)
	for _, c := range prepared { // many fast commands can also delay all other clients
		trace.Ran += c.Trace.Ran
	}
	if reply.Kind != resp.Array {
		return reply
	}
	for i, q := range commands { // the outbox needs the order of the commands
		if calls[i] == nil {
			calls[i] = s.start(q.Command, q.args)
		}
		d.expectMessages(calls[i])
	}
	s.outbox.send()
	return s.transaction.collectReplies(calls, true)
}

// checkExec returns why commands cannot run as one transaction, or nil.
func (d *atomicDatabase) checkExec(commands []queuedCommand) error {
	t := &d.session.transaction
	selected := d.session.client.Database
	if t.watch != nil || t.watches.keys != nil && t.watches.database != selected {
		return atomicrun.ErrOtherDatabase
	}
	for _, state := range t.watches.keys {
		if state == nil {
			return errUnguarded
		}
	}
	for _, q := range commands {
		if q.ChangesContext != nil && q.ChangesContext(q.args, selected) {
			return atomicrun.ErrOtherDatabase
		}
	}
	return nil
}

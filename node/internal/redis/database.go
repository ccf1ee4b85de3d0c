package redis

import (
	"slices"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/internal/txrun"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// watchBytes is the approximate memory of a watched key.
const watchBytes = 400

// Redeliver implements engine.Config.Redeliver.
func Redeliver(tx *engine.Tx, key string, elements []byte, ends int64) error {
	return txrun.Redeliver(tx, key, elements, ends)
}

// database executes the commands of a session that access keys. Each command, script or MULTI block is one
// transaction.
type database struct {
	session  *session
	executor txrun.Executor
	// cachedCall is the call of replyFromCache, which saves an allocation.
	cachedCall call
}

// watches holds the watched keys of one database.
type watches struct {
	database int
	keys     txrun.Watches
}

// Start starts a command. It has its reply after the next call of Run.
func (d *database) Start(c *call) {
	if c.Command.Has(command.PicksKey) && d.pickListedKey(c) {
		return
	}
	if d.session.mayReadLocally(c.Command) && d.startLocalRead(c) {
		return
	}
	if c.Command.Apply == nil || c.Command.Flags&command.ReadOnly == 0 { // a read of one key ends with its batch
		c.Args = keepArgs(c.Args)
	}
	if d.prepare(c) && !d.blockIfNeeded(c) {
		d.executor.Add(d.session.names(), &c.Call)
		if c.Script != nil {
			d.Publish(c)
		}
		c.isReusable = true
	}
}

// pickListedKey executes RANDOMKEY outside a transaction, so that other clients do not wait while it skips dead keys.
// A listing can miss a key that is being renamed. If it finds none in a small database, pickListedKey therefore
// returns false, and a transaction decides.
func (d *database) pickListedKey(c *call) bool {
	d.session.runHandler(c)
	if c.Reply.Kind != resp.Null || d.session.names().IsLarge() {
		return true
	}
	c.Reply = resp.Reply{}
	return false
}

// Run runs the commands that have been started.
func (d *database) Run() { d.executor.Run() }

// prepare compiles the script of a command, so that the other clients of the database need not wait for that. It
// returns false if the command has failed.
func (d *database) prepare(c *call) bool {
	if c.Command.Has(command.RunsScript) {
		c.Script, c.Reply = d.session.parseScript(c.Args)
	}
	return c.Reply.Kind != resp.Error
}

// Publish starts a command that sends messages, which must follow the commands before it.
func (d *database) Publish(c *call) { d.executor.Then(func() { d.session.outbox.send(c) }) }

// Watch executes WATCH.
func (d *database) Watch(names [][]byte) resp.Reply {
	t := &d.session.transaction
	keys, err := d.addWatchedKeys(t, names)
	if err != nil {
		t.isUnguarded = true
		return errreply.ForRead(err)
	}
	return d.executor.Watch(d.session.names(), keys, t.watches.keys)
}

// addWatchedKeys returns the keys that are not watched yet, and marks their WATCH as failed for now.
func (d *database) addWatchedKeys(t *transaction, names [][]byte) (keys []string, _ error) {
	s := d.session
	if err := s.useDatabase(); err != nil {
		return nil, err
	}
	if t.watches.keys == nil {
		t.watches = watches{s.client.Database, make(txrun.Watches)}
	}
	if t.watches.database != s.client.Database {
		return nil, txrun.ErrOtherDatabase
	}
	var err error
	if count := len(t.watches.keys) + len(names); count > manyKeys {
		err = t.memory.Grow(int64(len(names)) * watchBytes)
	} else {
		err = t.watchMemory.cover(int64(count) * watchBytes)
	}
	if err != nil {
		return nil, err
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

// Exec executes the commands of a MULTI block, and returns the reply to EXEC. A block usually stays pending like a
// single command, so that it shares the commit of its pipeline. The reply is then zero, and the next call of Run sets
// that of session.handling instead.
func (d *database) Exec(commands []queuedCommand) resp.Reply {
	s := d.session
	if err := d.checkExec(commands); err != nil {
		return errreply.ForRead(err)
	}
	if s.transaction.watches.keys == nil && !slices.ContainsFunc(commands, queuedCommand.AccessesKeys) {
		return d.execWithoutKeys(commands)
	}
	if err := s.useDatabase(); err != nil {
		return errreply.ForRead(err)
	}
	exec := s.handling
	isDeferred := s.transaction.canDefer()
	calls := make([]*call, len(commands))
	var prepared []*pipeline.Call
	for i, q := range commands {
		if q.Has(command.LoadsScripts) || isDeferred && q.Keyless != nil {
			calls[i] = s.start(q.Command, q.args)
		} else if q.AccessesKeys() || q.Publish != nil {
			calls[i] = new(s.newCall(q.Command, q.args))
			s.showToMonitors(q.Command, q.args)
			if q.Publish == nil && d.prepare(calls[i]) {
				prepared = append(prepared, &calls[i].Call)
			}
		}
	}
	d.executor.AddBlock(s.names(), prepared, s.transaction.watches.keys, func(outcome resp.Reply) {
		for _, c := range prepared { // many fast commands can also delay all other clients
			exec.Trace.Ran += c.Trace.Ran
			exec.Trace.Took = c.Trace.Took
		}
		exec.Reply = outcome
		if outcome.Kind == resp.Array {
			d.finishBlock(commands, calls)
			exec.join = func() resp.Reply { return s.transaction.collectReplies(calls) }
		}
	})
	if isDeferred {
		return resp.Reply{}
	}
	d.Run()
	return exec.result()
}

// execWithoutKeys executes a block that needs no database, such as one that only publishes.
func (d *database) execWithoutKeys(commands []queuedCommand) resp.Reply {
	d.Run() // its messages must follow the earlier commands
	calls := make([]*call, len(commands))
	for i, q := range commands {
		calls[i] = d.session.start(q.Command, q.args)
	}
	return d.session.transaction.collectReplies(calls)
}

// finishBlock runs the commands of a committed block that have no call yet, and sends its messages.
// Those commands act on the connection or the node, and the transaction may have run more than once.
func (d *database) finishBlock(commands []queuedCommand, calls []*call) {
	for i, q := range commands {
		if calls[i] == nil {
			calls[i] = d.session.start(q.Command, q.args)
		}
	}
	for _, c := range calls {
		d.session.outbox.send(c)
	}
}

// checkExec returns why commands cannot run as one transaction, or nil.
func (d *database) checkExec(commands []queuedCommand) error {
	t := &d.session.transaction
	selected := d.session.client.Database
	if t.watches.keys != nil && t.watches.database != selected {
		return txrun.ErrOtherDatabase
	}
	for _, state := range t.watches.keys {
		if state == nil {
			return errUnguarded
		}
	}
	for _, q := range commands {
		if q.ChangesContext != nil && q.ChangesContext(q.args, selected) {
			return txrun.ErrOtherDatabase
		}
	}
	return nil
}

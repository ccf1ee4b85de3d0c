package redis

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/atomicrun"
	"github.com/protocol7/snakes/node/redis/internal/cputime"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/resp"
)

const (
	// maxExecTime limits the CPU time of a transaction, for which all other clients of its database wait.
	maxExecTime = 2 * time.Second
	// watchBytes is the approximate memory of a watched key.
	watchBytes = 400
)

var errExecTooSlow = errreply.Error(fmt.Sprintf("%s the transaction exceeded its limit of %v of CPU time; "+
	"nothing was written", command.CodeTooLarge, maxExecTime))

// atomicWatches holds the watched keys of one atomic database. The state of a key is nil if its WATCH failed.
type atomicWatches struct {
	database int
	keys     map[string]*atomicdb.Watch
}

// watchAtomic executes WATCH in an atomic database.
func (t *transaction) watchAtomic(names [][]byte) (reply resp.Reply) {
	keys, err := t.addWatchedKeys(names)
	if err != nil {
		t.unguarded = severalKeys
		return errreply.ForRead(err)
	}
	states := make([]atomicdb.Watch, len(keys))
	u := &executor.Unit{Reply: &reply, ReadOnly: true}
	u.Execute = func(tx *atomicdb.Tx) (resp.Reply, error) {
		for i, key := range keys {
			states[i] = tx.Watch(key)
		}
		return resp.OK, nil
	}
	u.OnSuccess = func() {
		for i, key := range keys {
			t.watches.keys[key] = &states[i]
		}
	}
	t.session.executor.AddUnit(t.watches.database, u)
	t.session.executor.Run()
	return reply
}

// addWatchedKeys returns the keys that are not watched yet, and marks their WATCH as failed for now.
func (t *transaction) addWatchedKeys(names [][]byte) (keys []string, _ error) {
	s := t.session
	if t.watches.keys == nil {
		t.watches = atomicWatches{s.client.Database, make(map[string]*atomicdb.Watch)}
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
		key, err := s.database().Key(name)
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

// checkAtomic returns why the queued commands cannot run in the selected atomic database, or nil.
func (t *transaction) checkAtomic() error {
	selected := t.session.client.Database
	if t.watch != nil || t.watches.keys != nil && t.watches.database != selected {
		return atomicrun.ErrOtherDatabase
	}
	for _, state := range t.watches.keys {
		if state == nil {
			return errUnguarded
		}
	}
	for _, q := range t.queue.commands {
		if q.ChangesContext != nil && q.ChangesContext(q.args, selected) {
			return atomicrun.ErrOtherDatabase
		}
	}
	return nil
}

// execAtomic executes EXEC in an atomic database. The commands that access no keys follow the commit, because
// the transaction may run more than once.
func (t *transaction) execAtomic() (reply resp.Reply) {
	if err := t.checkAtomic(); err != nil {
		return errreply.ForRead(err)
	}
	s := t.session
	u := &executor.Unit{Reply: &reply, ReadOnly: true}
	calls := make([]*call, len(t.queue.commands))
	atomic := make([]*atomicCall, len(calls)) // nil for the commands that access no keys
	for i, q := range t.queue.commands {
		switch {
		case q.Has(command.LoadsScripts):
			calls[i] = s.start(q.Command, q.args)
		case atomicrun.Executes(q.Command):
			calls[i] = &call{name: q.Name, cmd: q.Command, args: q.args, view: s.view, database: s.client.Database}
			atomic[i] = s.newAtomicCall(calls[i], u)
		}
	}
	newRunner := s.newRunner()
	u.Execute = func(tx *atomicdb.Tx) (resp.Reply, error) { return t.runAtomic(newRunner(tx), atomic) }
	s.executor.AddUnit(s.client.Database, u)
	s.executor.Run()
	if reply.Kind != resp.Array {
		return reply
	}
	for i, q := range t.queue.commands {
		if a := atomic[i]; a != nil {
			a.hasEffect = true
			s.expectAtomicMessages(a)
		} else if calls[i] == nil {
			calls[i] = s.start(q.Command, q.args)
		}
	}
	s.sendOutbox()
	return t.collectReplies(calls, true)
}

// runAtomic runs the transaction once. It returns a null array if a watched key has changed, and otherwise the
// replies of the calls.
func (t *transaction) runAtomic(r *atomicrun.Runner, calls []*atomicCall) (_ resp.Reply, err error) {
	for _, state := range t.watches.keys {
		if r.Tx.HasChanged(*state) {
			return resp.Reply{Kind: resp.NullArray}, nil
		}
	}
	started := time.Now()
	cpu := cputime.Start()
	defer cpu.Stop()
	replies := resp.List()
	size := int64(0)
	for _, a := range calls {
		if a == nil {
			continue
		}
		if time.Since(started) > maxExecTime && cpu.Elapsed() > maxExecTime { // the wall clock is cheaper
			return replies, errExecTooSlow
		}
		if a.reply, err = a.execute(r); err != nil {
			return replies, err
		}
		size += executor.ReplySize(a.reply)
		if err := t.session.executor.CheckReplySize(size); err != nil {
			return replies, err
		}
		replies.Items = append(replies.Items, a.reply)
	}
	return replies, nil
}

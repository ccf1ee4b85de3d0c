package txrun

import (
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/cputime"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/script"
)

// maxExecTime limits the CPU time of a MULTI block outside an exclusive run, because all other clients of its
// database wait for it.
const maxExecTime = 2 * time.Second

// Watches holds the state of watched keys. A key whose WATCH has failed has nil.
type Watches map[string]*engine.Watch

// Watch reads the state of keys into watches, and returns the reply to WATCH.
func (e *Executor) Watch(names *keyspace.Database, keys []string, watches Watches) resp.Reply {
	t := e.newWatch(names, keys)
	e.add(t)
	e.Run()
	for i := 0; i < len(keys) && t.Err == nil; i++ {
		watches[keys[i]] = &t.states[i]
	}
	return *t.reply
}

func (e *Executor) newWatch(names *keyspace.Database, keys []string) *transaction {
	t := e.newTransaction(names, new(resp.Reply))
	t.keysToWatch = keys
	t.states = make([]engine.Watch, len(keys))
	t.body = func(r *runner) (resp.Reply, error) {
		for i, key := range keys {
			t.states[i] = r.tx.Watch(key)
		}
		return resp.OK, nil
	}
	t.makePortable(kindWatch, keys...)
	return t
}

// AddBlock queues calls as one transaction, and passes its outcome to done as in Then. That is an array
// if the calls have taken effect, a null array if a watched key has changed, and otherwise an error.
func (e *Executor) AddBlock(names *keyspace.Database, calls []*pipeline.Call, watches Watches, done func(resp.Reply)) {
	t := e.newBlock(names, calls, watches)
	e.add(t)
	if len(e.pending) > 1 { // MULTI and EXEC leave a batch less space for the commands
		e.Pipeline.WantsLargeBatches = true
	}
	e.Then(func() { done(*t.reply) })
}

func (e *Executor) newBlock(names *keyspace.Database, calls []*pipeline.Call, watches Watches) *transaction {
	t := e.newTransaction(names, new(resp.Reply), calls...)
	t.watches = watches
	t.body = func(r *runner) (resp.Reply, error) {
		for _, state := range watches {
			if r.tx.HasChanged(*state) {
				return resp.Reply{Kind: resp.NullArray}, nil
			}
		}
		return r.runAll(calls, &e.Pipeline.Replies)
	}
	t.makePortable(kindBlock)
	return t
}

// runAll runs the calls of a MULTI block, and returns their replies.
func (r *runner) runAll(calls []*pipeline.Call, budget *pipeline.Replies) (_ resp.Reply, err error) {
	started := time.Now()
	cpu := cputime.Start()
	defer cpu.Stop()
	limit := maxExecTime
	if r.tx.IsExclusive() {
		limit = script.ExclusiveTime
	}
	replies := resp.List()
	size := int64(0)
	for _, c := range calls {
		if time.Since(started) > limit && cpu.Elapsed() > limit { // the wall clock is cheaper
			return replies, errkind.Errorf(errkind.ErrTransactionSize,
				"the transaction exceeded its limit of %v of CPU time; nothing was written", limit)
		}
		if c.Reply, err = r.run(c); err != nil {
			return replies, err
		}
		size += command.ReplySize(c.Reply)
		if err := budget.CheckSize(size); err != nil {
			return replies, err
		}
		replies.Items = append(replies.Items, c.Reply)
	}
	return replies, nil
}

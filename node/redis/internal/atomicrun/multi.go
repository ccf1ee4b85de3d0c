package atomicrun

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/cputime"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/redis/resp"
)

// maxExecTime limits the CPU time of a MULTI block, for which all other clients of its database wait.
const maxExecTime = 2 * time.Second

var errExecTooSlow = errreply.Error(fmt.Sprintf("%s the transaction exceeded its limit of %v of CPU time; "+
	"nothing was written", command.CodeTooLarge, maxExecTime))

// Watches holds the state of watched keys. A key whose WATCH has failed has nil.
type Watches map[string]*atomicdb.Watch

// Watch reads the state of keys into watches, and returns the reply to WATCH.
func (e *Executor) Watch(names *keyspace.Database, keys []string, watches Watches) (reply resp.Reply) {
	states := make([]atomicdb.Watch, len(keys))
	t := e.newTransaction(names, &reply)
	t.body = func(r *runner) (resp.Reply, error) {
		for i, key := range keys {
			states[i] = r.tx.Watch(key)
		}
		return resp.OK, nil
	}
	e.add(t)
	e.Run()
	for i := 0; i < len(keys) && t.Err == nil; i++ {
		watches[keys[i]] = &states[i]
	}
	return reply
}

// Exec runs calls as one transaction. It returns an array if they have taken effect, a null array if a watched key
// has changed, and otherwise an error.
func (e *Executor) Exec(names *keyspace.Database, calls []*pipeline.Call, watches Watches) (reply resp.Reply) {
	t := e.newTransaction(names, &reply, calls...)
	t.body = func(r *runner) (resp.Reply, error) {
		for _, state := range watches {
			if r.tx.HasChanged(*state) {
				return resp.Reply{Kind: resp.NullArray}, nil
			}
		}
		return r.runAll(calls, &e.Pipeline.Replies)
	}
	e.add(t)
	e.Run()
	return reply
}

// runAll runs the calls of a MULTI block, and returns their replies.
func (r *runner) runAll(calls []*pipeline.Call, budget *pipeline.Replies) (_ resp.Reply, err error) {
	started := time.Now()
	cpu := cputime.Start()
	defer cpu.Stop()
	replies := resp.List()
	size := int64(0)
	for _, c := range calls {
		if time.Since(started) > maxExecTime && cpu.Elapsed() > maxExecTime { // the wall clock is cheaper
			return replies, errExecTooSlow
		}
		if c.Reply, err = r.run(c); err != nil {
			return replies, err
		}
		size += pipeline.ReplySize(c.Reply)
		if err := budget.CheckSize(size); err != nil {
			return replies, err
		}
		replies.Items = append(replies.Items, c.Reply)
	}
	return replies, nil
}

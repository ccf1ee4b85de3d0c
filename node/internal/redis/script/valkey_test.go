package script

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

func TestRepliesMatchValkey(t *testing.T) {
	engine, keys := New(Config{Time: time.Minute}), map[string]*command.Entry{}
	valkeytest.Replay(t, "testdata/valkey.txt", 300,
		func() { clear(keys) },
		func(args [][]byte) resp.Reply { return withoutHash(execute(t, engine, keys, args)) })
}

// withoutHash removes the hash of the script from an error. Redis 7 includes it, but Valkey 9 does not.
func withoutHash(r resp.Reply) resp.Reply {
	r.Text = regexp.MustCompile(` script: [0-9a-f]{40}, on`).ReplaceAll(r.Text, []byte(" script: on"))
	return r
}

// execute runs a scripting command as a node does, with keys as the store.
func execute(t *testing.T, engine *Engine, keys map[string]*command.Entry, args [][]byte) resp.Reply {
	t.Helper()
	c, found := command.Find(args[0])
	if !found {
		return command.Unknown(args)
	}
	if reply, ok := c.Check(args); !ok {
		return reply
	}
	if c.Name == "script" {
		return engine.Script(context.Background(), args)
	}
	call, reply := engine.Parse(context.Background(), args, new(Misses))
	if call == nil {
		return reply
	}
	return runOn(call, 0, func(key []byte) *command.Entry {
		if keys[string(key)] == nil {
			keys[string(key)] = new(command.Entry)
		}
		return keys[string(key)]
	})
}

// fakeTx is a command.Tx for the commands that only apply steps to their keys.
type fakeTx struct {
	command.Tx
	keys    [][]byte
	entryOf func(key []byte) *command.Entry
}

func (fakeTx) CheckKeys() resp.Reply { return resp.Reply{} }

func (tx fakeTx) Apply(key int, apply command.ApplyFunc, args [][]byte) resp.Reply {
	return apply(tx.entryOf(tx.keys[key]), args, time.Now())
}

// runOn runs a call on entries in memory. entryOf returns the entry of a key.
func runOn(call *Call, maxValue int64, entryOf func(key []byte) *command.Entry) resp.Reply {
	execute := func(c *command.Command, args [][]byte) (resp.Reply, error) {
		now := time.Now()
		switch {
		case c.Keyless != nil:
			return c.Keyless(args, now), nil
		case c.Apply != nil:
			return c.Apply(entryOf(args[min(c.KeyArgs.First, len(args)-1)]), args, now), nil
		case c.Transact == nil:
			return resp.Errorf("ERR the test has no database"), nil
		}
		keys, _ := c.Keys(args)
		return c.Run(fakeTx{keys: keys, entryOf: entryOf}, args), nil
	}
	reply, err := call.Run(context.Background(), maxValue, false, execute)
	if err != nil {
		return errreply.ForRead(err)
	}
	return reply
}

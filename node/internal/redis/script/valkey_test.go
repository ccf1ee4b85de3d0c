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

// runOn runs a call whose commands each need one step per key. entryOf returns the entry of a key.
func runOn(call *Call, maxValue int64, entryOf func(key []byte) *command.Entry) resp.Reply {
	execute := func(c *command.Command, args [][]byte) (resp.Reply, error) {
		now := time.Now()
		switch {
		case c.Keyless != nil:
			return c.Keyless(args, now), nil
		case c.Apply != nil:
			return c.Apply(entryOf(args[min(c.KeyArgs.First, len(args)-1)]), args, now), nil
		case c.Plan == nil:
			return resp.Errorf("ERR the test has no database"), nil
		}
		plan := c.Plan(args)
		if plan.Apply == nil {
			return plan.Reply, nil
		}
		replies := make([]resp.Reply, plan.Steps())
		for i := range replies {
			replies[i] = plan.Apply(entryOf(plan.Key(i)), plan.StepArgs(args[0], i), now)
		}
		return plan.Join(replies), nil
	}
	reply, err := call.Run(context.Background(), maxValue, false, execute)
	if err != nil {
		return errreply.ForRead(err)
	}
	return reply
}

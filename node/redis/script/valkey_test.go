package script

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/redis/valkeytest"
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
	if reply, isDone := call.Bind(t.Context(), 0, time.Now()); isDone {
		return reply
	}
	entry := keys[string(call.Key)]
	if entry == nil {
		entry = &command.Entry{}
		keys[string(call.Key)] = entry
	}
	return call.Run(t.Context(), entry, time.Now())
}

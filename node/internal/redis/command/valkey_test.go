package command

import (
	"bytes"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

func TestAnswersAreThoseOfValkey(t *testing.T) {
	keys := map[string]*Entry{}
	valkeytest.Replay(t, "testdata/valkey.txt", 400,
		func() { clear(keys) },
		func(args [][]byte) resp.Reply { return do(t, keys, args) })
}

// do executes a command on the entries in keys.
func do(t *testing.T, keys map[string]*Entry, args [][]byte) resp.Reply {
	t.Helper()
	c, found := Find(args[0])
	if !found {
		return Unknown(args)
	}
	if reply, ok := c.Check(args); !ok {
		return reply
	}
	names, reply := c.Keys(args)
	if reply.Kind == resp.Error {
		return reply
	}
	entry := &Entry{}
	if len(names) > 0 {
		if known := keys[string(names[0])]; known != nil {
			entry = known
		} else {
			keys[string(names[0])] = entry
		}
	}
	before := *entry
	beforeBytes := bytes.Clone(entry.Value)
	reply = c.applyToOne(entry, args, time.Now())
	if !bytes.Equal(before.Value, beforeBytes) {
		t.Errorf("%q changed the bytes of the value before it", args)
	}
	if !entry.Changed && (entry.Exists != before.Exists || !entry.ExpiresAt.Equal(before.ExpiresAt) ||
		!bytes.Equal(entry.Value, before.Value)) {
		t.Errorf("%q does not say that it changed something", args)
	}
	if entry.Changed && c.Flags&Write == 0 {
		t.Errorf("%q is no writing command, and has written", args)
	}
	entry.Changed = false
	return reply
}

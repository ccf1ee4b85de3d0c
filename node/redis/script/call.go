package script

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/lua"
	"github.com/protocol7/snakes/node/redis/resp"
)

// Call is one parsed EVAL, EVALSHA, EVAL_RO or EVALSHA_RO command.
type Call struct {
	// Key is the key that the script declares, if HasKey is set.
	Key    []byte
	HasKey bool
	// ReadOnly is set if the script cannot write, so that it only needs a read of the key.
	ReadOnly bool

	engine  *Engine
	script  *script
	program *lua.Program
	// keys and args become KEYS and ARGV.
	keys, args [][]byte
}

// Parse returns the call for a command, or nil and an error reply. args is the whole command, whose
// arity the caller has checked.
func (e *Engine) Parse(args [][]byte) (*Call, resp.Reply) {
	name := strings.ToLower(string(args[0]))
	keys, reply := command.CountedKeys(args)
	if reply.Kind == resp.Error {
		return nil, reply
	}
	c := &Call{engine: e, keys: keys, args: args[3+len(keys):]}
	for _, key := range keys {
		if c.HasKey && !bytes.Equal(key, c.Key) {
			return nil, resp.Errorf("CROSSSLOT Keys in request don't hash to the same slot: " +
				"in snakes, a script can declare only one key")
		}
		c.Key = key
		c.HasKey = true
	}
	if !strings.HasPrefix(name, "evalsha") {
		c.script, c.program, reply = e.register(args[1], &e.evaluated)
	} else if c.script = e.find(strings.ToLower(string(args[1]))); c.script != nil {
		c.program, reply = e.compile(c.script)
	} else {
		reply = errNoScript
	}
	if c.program == nil {
		return nil, reply
	}
	c.ReadOnly = strings.HasSuffix(name, "_ro") || c.script.readOnly
	return c, resp.Reply{}
}

// Run runs the script on the entry of its key, and modifies the entry only if the script succeeds.
// Run may be called again with a newer entry.
func (c *Call) Run(ctx context.Context, entry *command.Entry, now time.Time) (reply resp.Reply) {
	s := &session{Call: c, entry: entry.Clone(), now: now}
	err := c.engine.withMachine(ctx, func(m *lua.Machine) error {
		m.Host = s
		m.OnUndefined = s.noteUndefined
		m.SetGlobal("KEYS", stringArray(c.keys))
		m.SetGlobal("ARGV", stringArray(c.args))
		results, err := m.Run(c.program)
		if raised, ok := errors.AsType[*lua.Error](err); ok {
			return m.Do(func() { reply = c.errorReply(m, raised) })
		} else if err != nil {
			return err
		}
		return m.Do(func() {
			reply = s.toReply(m, results)
			*entry = s.entry
		})
	})
	if err != nil {
		reply = c.engine.abortReply(c.script, err)
	}
	s.noteMissing(reply.Lacks)
	return reply.Lacking(s.lacks)
}

// stringArray converts the arguments of a script. They are not charged to the script, because the
// limit on the size of a command applies to them.
func stringArray(texts [][]byte) *lua.Table {
	values := make([]lua.Value, len(texts))
	for i, text := range texts {
		values[i] = string(text)
	}
	return lua.NewTable(values...)
}

// errorReply returns the reply for an error that the script raised and did not catch.
func (c *Call) errorReply(m *lua.Machine, raised *lua.Error) resp.Reply {
	code := "ERR "
	text := raised.Error()
	if t, ok := raised.Value.(*lua.Table); ok {
		text = "unknown error"
		if field, ok := lua.Text(t.Get("err")); ok {
			code = ""
			text = field
		}
	}
	chargeLine(m, text)
	return resp.Errorf("%s%s script: %s, on @%s:%d.", code, text, c.script.hash, lua.Source, raised.Line)
}

package script

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"regexp"
	"strings"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/lua"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

// Call is one parsed EVAL, EVALSHA, EVAL_RO or EVALSHA_RO command.
type Call struct {
	// ReadOnly is set if the script cannot write.
	ReadOnly bool
	// Publish replies to PUBLISH and SPUBLISH. The caller must set it before Run.
	Publish PublishFunc
	// Inspector serves INFO and PUBSUB. The caller must set it before Run too.
	Inspector command.Inspector
	// Messages are those of the latest run. The caller publishes them once that run has been committed.
	Messages []pubsub.Message

	engine  *Engine
	script  *script
	program *lua.Program
	// keys and args become KEYS and ARGV.
	keys, args [][]byte
	// HasUnknownReceivers is set for a forwarded call if Publish cannot count the subscribers on the client's node.
	HasUnknownReceivers bool

	// seed lets every run make the same random choices.
	seed uint64
	// linesLogged is the number of lines that earlier runs have logged. Later runs skip them.
	linesLogged int
	isForwarded bool // by another node
}

// Parse returns the call for a command, or nil and an error reply. args is the whole command, whose
// name and arity the caller has checked. misses belongs to the connection.
func (e *Engine) Parse(ctx context.Context, args [][]byte, misses *Misses) (*Call, resp.Reply) {
	cmd, _ := command.Find(args[0])
	keys, reply := command.CountedKeys(args)
	if reply.Kind == resp.Error {
		return nil, reply
	}
	c := e.newCall(args, keys)
	if !cmd.Has(command.ByHash) {
		c.script, c.program, reply = e.register(ctx, args[1], &e.evaluated)
	} else if c.script = e.findInCluster(strings.ToLower(string(args[1])), misses); c.script != nil {
		c.program, reply = e.compile(ctx, c.script)
	} else {
		reply = errNoScript
	}
	if c.program == nil {
		return nil, reply
	}
	c.ReadOnly = cmd.Flags&command.ReadOnly != 0 || c.script.readOnly
	return c, resp.Reply{}
}

// Hash returns the SHA-1 of the script.
func (c *Call) Hash() string { return c.script.hash }

// literalCall matches a call with a literal command name, and captures that name.
var literalCall = regexp.MustCompile(`call\s*\(\s*["'](\w+)["']`)

// NamedCommands returns the commands that the source calls by a literal name. A run may skip them, or call others.
func (c *Call) NamedCommands() (commands []*command.Command) {
	for _, match := range literalCall.FindAllStringSubmatch(c.script.body, -1) {
		if cmd, found := command.Find([]byte(match[1])); found {
			commands = append(commands, cmd)
		}
	}
	return commands
}

func (e *Engine) newCall(args, keys [][]byte) *Call {
	return &Call{engine: e, keys: keys, args: args[3+len(keys):], seed: rand.Uint64()}
}

// run runs the script once. It returns an error instead of a reply if the script was stopped.
func (s *session) run(ctx context.Context) (reply resp.Reply, err error) {
	limit := s.engine.config.Time * runTimeFactor
	withMachine := s.engine.withMachine
	if s.isExclusive {
		limit = ExclusiveTime
		withMachine = s.engine.withExclusiveMachine
	}
	err = withMachine(ctx, limit, func(m *lua.Machine) error {
		m.Host = s
		m.OnUndefined = s.noteUndefined
		m.Seed = s.seed
		m.SetGlobal("KEYS", stringArray(s.keys))
		m.SetGlobal("ARGV", stringArray(s.args))
		results, err := m.Run(s.program)
		if raised, ok := errors.AsType[*lua.Error](err); ok {
			return m.Do(func() { reply = s.errorReply(m, raised) })
		} else if err != nil {
			return err
		}
		return m.Do(func() { reply = s.toReply(m, results) })
	})
	// The error of a call has become a Lua value, which the script may have raised or returned.
	if reply.Kind == resp.Error && bytes.HasPrefix(reply.Text, s.unserved.Text) {
		reply.Class = s.unserved.Class
	}
	return reply, err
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

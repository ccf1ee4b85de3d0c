package script

import (
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/lua"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

// session is the state of one run that the functions of the redis table use.
type session struct {
	*Call
	maxValue int64
	// unserved is the last error of a call that the node could not serve, or zero.
	unserved resp.Reply

	logLines    int // the calls of redis.log so far
	linesToSkip int // the lines that an earlier run has logged

	executor    Execute
	started     time.Time
	isExclusive bool
	// aborted is why the transaction was aborted, or nil.
	aborted error

	// messages are those that the run has published, and messageBytes is their size.
	messages     []pubsub.Message
	messageBytes int64
	// resp3 is set by redis.setresp(3).
	resp3 bool
	// lacks is the first missing feature that the script has tried to use.
	lacks resp.Feature
}

// newGlobals returns the global variables that all scripts share.
func newGlobals() *lua.Table {
	globals := lua.NewGlobals()
	api := &lua.Table{}
	for name, f := range map[string]func(lua.Call) []lua.Value{
		"call": call, "pcall": pcall, "error_reply": errorReply, "status_reply": statusReply,
		"sha1hex": sha1Hex, "log": logText, "setresp": setResp,
		"replicate_commands": func(lua.Call) []lua.Value { return []lua.Value{true} },
		// The effects of a script are always replicated, and there is no debugger.
		"set_repl": ignore, "breakpoint": ignore, "debug": ignore,
	} {
		api.Set(name, lua.Native(f))
	}
	for name, n := range map[string]float64{
		"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3,
		"REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": 3,
	} {
		api.Set(name, n)
	}
	api.Set("REDIS_VERSION", command.RedisVersion)
	api.Set("REDIS_VERSION_NUM", versionNumber(command.RedisVersion))
	api.Freeze()
	globals.Set("redis", api)
	globals.Set("server", api) // Valkey's name for it
	globals.Freeze()
	return globals
}

// versionNumber packs a version into one byte per part: "7.2.4" becomes 0x070204.
func versionNumber(version string) (packed float64) {
	for part := range strings.SplitSeq(version, ".") {
		n, _ := strconv.Atoi(part) // The version is a constant.
		packed = packed*256 + float64(n)
	}
	return packed
}

func ignore(lua.Call) []lua.Value { return nil }

// call implements redis.call, which raises an error reply as a Lua error.
func call(c lua.Call) []lua.Value {
	s := c.Host.(*session)
	reply := s.execute(c)
	v := s.toLua(c, reply)
	if reply.Kind == resp.Error {
		c.Throw(v)
	}
	return []lua.Value{v}
}

// pcall implements redis.pcall, which returns an error reply as a table.
func pcall(c lua.Call) []lua.Value {
	s := c.Host.(*session)
	return []lua.Value{s.toLua(c, s.execute(c))}
}

// execute runs the command in the arguments of c and charges it to the script.
func (s *session) execute(c lua.Call) resp.Reply {
	if len(c.Args) == 0 {
		return resp.Errorf("ERR Please specify at least one argument for this call")
	}
	c.Alloc(len(c.Args) * argumentBytes)
	args := make([][]byte, len(c.Args))
	for i, arg := range c.Args {
		switch arg := arg.(type) {
		case string:
			// Commands cannot be interrupted, so they get no longer arguments than a client can send.
			if limit := s.maxValue; limit > 0 && int64(len(arg)) > max(limit, keyspace.MaxName) {
				s.noteMissing(resp.LargeValues)
				return s.rejectTooLarge(c.Machine, command.ValueTooLarge(limit))
			}
			c.Alloc(len(arg))
			args[i] = []byte(arg)
		case float64:
			c.Work(20)
			args[i] = formatArgument(arg)
		default:
			return resp.Errorf("ERR Command arguments must be strings or integers")
		}
	}
	reply := s.apply(c.Machine, args, !c.DiscardsResults())
	s.noteMissing(command.MissingFeature(reply))
	if reply.Class != resp.Invalid {
		s.unserved = reply
	}
	// Reading the CPU time costs as much as a command, and the wall clock bounds it.
	if time.Since(s.started) > s.engine.config.Time {
		c.CheckTime()
	}
	return reply
}

// argumentBytes is the memory of one argument of a command, excluding its text.
const argumentBytes = 24

// apply validates and executes a command of the script.
func (s *session) apply(m *lua.Machine, args [][]byte, isReplyUsed bool) resp.Reply {
	c, found := command.Find(args[0])
	if !found {
		if s.isForwarded { // the node of the client may run a later release
			s.abort(m, errNeedsNode)
		}
		if reply, ok := command.Unsupported(args[0]); ok {
			return reply
		}
		return resp.Errorf("ERR Unknown command called from script").Lacking(command.Unknown(args[:1]).Lacks)
	}
	if c.Flags&command.NoScript != 0 {
		return resp.Errorf("ERR This command is not allowed from script")
	}
	if _, ok := c.Check(args); !ok {
		return resp.Errorf("ERR Wrong number of args calling command from script")
	}
	if s.ReadOnly && c.Flags&command.Write != 0 {
		return resp.Errorf("ERR Write commands are not allowed from read-only scripts.")
	}
	if _, reply := c.Keys(args); reply.Kind == resp.Error {
		return reply
	}
	if s.isForwarded && c.InScript != nil {
		s.abort(m, errNeedsNode)
	}
	if c.InScript != nil {
		return c.InScript(s.Inspector, args)
	}
	if reply, ok := c.CheckInScript(args); !ok {
		return reply
	}
	if c.Publish != nil && s.isForwarded {
		return s.publishForwarded(m, c.Publish(args), isReplyUsed)
	}
	if c.Publish != nil {
		return s.rejectTooLarge(m, s.publish(c.Publish(args)))
	}
	reply, err := s.executor(c, args)
	if err != nil {
		s.abort(m, err)
	}
	return reply
}

var errReplyArguments = resp.Errorf("ERR wrong number or type of arguments")

func errorReply(c lua.Call) []lua.Value {
	text, ok := c.Arg(0).(string)
	if !ok || len(c.Args) != 1 {
		return []lua.Value{fieldTable(c, "err", string(errReplyArguments.Text))}
	}
	chargeLine(c.Machine, text)
	code, message, found := strings.Cut(strings.TrimPrefix(text, "-"), " ")
	if !found {
		code, message = "ERR", code
	}
	return []lua.Value{fieldTable(c, "err", code+" "+strings.Trim(message, "\r\n"))}
}

func statusReply(c lua.Call) []lua.Value {
	text, ok := c.Arg(0).(string)
	if !ok || len(c.Args) != 1 {
		return []lua.Value{fieldTable(c, "err", string(errReplyArguments.Text))}
	}
	return []lua.Value{fieldTable(c, "ok", text)}
}

// throw raises an error as a table, so that its message has no position.
func throw(c lua.Call, text string) { c.Throw(fieldTable(c, "err", "ERR "+text)) }

// sha1Hex treats a value that is not a string or a number as the empty string, as Redis does. Scripts
// rely on that when they hash the result of GET on a missing key.
func sha1Hex(c lua.Call) []lua.Value {
	if len(c.Args) != 1 {
		throw(c, "wrong number of arguments")
	}
	text, _ := lua.Text(c.Args[0])
	c.Alloc(itemBytes + len(text))
	c.Work(len(text) / 8)
	return []lua.Value{hashOf([]byte(text))}
}

func setResp(c lua.Call) []lua.Value {
	if len(c.Args) != 1 {
		throw(c, "redis.setresp() requires one argument.")
	}
	version, _ := c.ToNumber(0)
	if version != 2 && version != 3 {
		throw(c, "RESP version must be 2 or 3.")
	}
	c.Host.(*session).resp3 = version == 3
	return nil
}

// maxLogText is the length at which redis.log truncates a message.
const maxLogText = 4096

func logText(c lua.Call) []lua.Value {
	if len(c.Args) < 2 {
		throw(c, "redis.log() requires two arguments or more.")
	}
	n, ok := c.ToNumber(0)
	if !ok {
		throw(c, "First argument must be a number (log level).")
	}
	levels := []hclog.Level{hclog.Trace, hclog.Debug, hclog.Info, hclog.Warn}
	level := lua.Integer(n)
	if level < 0 || level >= int64(len(levels)) {
		throw(c, "Invalid log level.")
	}
	var message []byte
	for _, arg := range c.Args[1:] {
		c.Work(10)
		if text, ok := lua.Text(arg); ok && len(message) < maxLogText {
			message = append(append(message, text[:min(len(text), maxLogText-len(message))]...), ' ')
		}
	}
	s := c.Host.(*session)
	text := strings.TrimSuffix(string(message), " ")
	c.Alloc(len(text)) // This bounds how much one script can log.
	s.logLines++
	if s.logLines > s.linesToSkip {
		s.engine.config.Log.Log(levels[level], "message from script", "text", text, "script", s.script.hash)
	}
	c.CheckTime()
	return nil
}

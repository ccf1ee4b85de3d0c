package script

import (
	"context"
	"strings"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

var errNoScript = resp.Errorf("NOSCRIPT No matching script. Please use EVAL.")

// subcommands holds the subcommands of SCRIPT. minArgs and maxArgs exclude the subcommand's name, and
// a maxArgs of -1 means no limit.
var subcommands = map[string]struct {
	minArgs, maxArgs int
	run              func(e *Engine, ctx context.Context, args [][]byte) resp.Reply
}{
	"load":   {1, 1, (*Engine).load},
	"exists": {1, -1, (*Engine).exists},
	"flush":  {0, 1, (*Engine).flush},
	"show":   {1, 1, (*Engine).show},
	"kill": {0, 0, func(*Engine, context.Context, [][]byte) resp.Reply {
		return resp.Errorf("NOTBUSY No scripts in execution right now.")
	}},
	"debug": {1, 1, func(_ *Engine, _ context.Context, args [][]byte) resp.Reply {
		if strings.EqualFold(string(args[0]), "no") {
			return resp.OK
		}
		return resp.Errorf("ERR snakes does not support script debugging").Lacking(resp.OtherCommand)
	}},
	"help": {0, 0, func(*Engine, context.Context, [][]byte) resp.Reply {
		return command.Help("SCRIPT",
			"EXISTS <sha1> [<sha1> ...]", "FLUSH [ASYNC|SYNC]", "LOAD <script>", "SHOW <sha1>")
	}},
}

// Script executes the SCRIPT command. args is the whole command.
func (e *Engine) Script(ctx context.Context, args [][]byte) resp.Reply {
	name := strings.ToLower(string(args[1]))
	rest := args[2:]
	sub, found := subcommands[name]
	if !found {
		return command.UnknownSubcommand(args)
	}
	if len(rest) < sub.minArgs || sub.maxArgs >= 0 && len(rest) > sub.maxArgs {
		return command.WrongArity("script|" + name)
	}
	return sub.run(e, ctx, rest)
}

func (e *Engine) load(ctx context.Context, args [][]byte) resp.Reply {
	s, program, reply := e.register(ctx, args[0], &e.loaded)
	if program == nil {
		return reply
	}
	return resp.Value([]byte(s.hash))
}

func (e *Engine) exists(_ context.Context, hashes [][]byte) resp.Reply {
	reply := resp.List()
	for _, exists := range e.existInCluster(hashes) {
		reply.Items = append(reply.Items, resp.OneIf(exists))
	}
	return reply
}

func (e *Engine) flush(_ context.Context, args [][]byte) resp.Reply {
	if len(args) > 0 && !strings.EqualFold(string(args[0]), "sync") && !strings.EqualFold(string(args[0]), "async") {
		return resp.Errorf("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
	}
	e.flushCluster()
	return resp.OK
}

func (e *Engine) show(_ context.Context, args [][]byte) resp.Reply {
	if s := e.findInCluster(strings.ToLower(string(args[0])), new(Misses)); s != nil {
		return resp.Value([]byte(s.source))
	}
	return errNoScript
}

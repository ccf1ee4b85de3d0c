package command

import (
	"github.com/protocol7/snakes/node/internal/redis/internal/slowlog"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
)

// defaultSlowEntries is how many entries SLOWLOG GET returns without a count.
const defaultSlowEntries = 10

// slowLog executes SLOWLOG GET [count], SLOWLOG LEN, SLOWLOG RESET and SLOWLOG HELP.
func slowLog(env *Env, args [][]byte) resp.Reply {
	log := env.Activity.SlowLog()
	grant := env.Client.Grant
	switch subcommand := args[1]; {
	case isOption(subcommand, "get") && len(args) <= 3:
		return getSlowEntries(log.Entries(grant), args[2:])
	case isOption(subcommand, "len") && len(args) == 2:
		return resp.Number(int64(len(log.Entries(grant))))
	case isOption(subcommand, "reset") && len(args) == 2:
		if grant.Role < token.Write {
			return errRole("SLOWLOG RESET", token.Write, grant.Role)
		}
		log.Reset(grant)
		return resp.OK
	case isOption(subcommand, "help") && len(args) == 2:
		return resp.List(
			resp.StatusText("SLOWLOG GET [<count>]: return the newest entries (default: 10, -1 means all)."),
			resp.StatusText("SLOWLOG LEN: return the number of entries."),
			resp.StatusText("SLOWLOG RESET: remove all entries."),
		)
	}
	return resp.Errorf("ERR unknown subcommand or wrong number of arguments for '%.40s'. Try SLOWLOG HELP.", args[1])
}

func getSlowEntries(entries []slowlog.Entry, args [][]byte) resp.Reply {
	count := int64(defaultSlowEntries)
	if len(args) > 0 {
		var ok bool
		if count, ok = parseInteger(args[0]); !ok || count < -1 {
			return resp.Errorf("ERR count should be greater than or equal to -1")
		}
	}
	if count >= 0 && count < int64(len(entries)) {
		entries = entries[:count]
	}
	reply := resp.List()
	for _, e := range entries {
		reply.Items = append(reply.Items, resp.List(
			resp.Number(e.ID), resp.Number(e.Finished.Unix()), resp.Number(e.Took.Microseconds()),
			resp.List(bulks(e.Args...)...), bulk(e.Addr), bulk(e.ClientName),
		))
	}
	return reply
}

// latency executes LATENCY, which redis_exporter sends on every scrape. snakes has no latency monitor, so
// it replies as Redis does while its monitor is disabled.
func latency(_ *Env, args [][]byte) resp.Reply {
	switch subcommand := args[1]; {
	case isOption(subcommand, "latest") && len(args) == 2, isOption(subcommand, "history") && len(args) == 3:
		return resp.List()
	case isOption(subcommand, "histogram"):
		return resp.Reply{Kind: resp.Map}
	case isOption(subcommand, "reset"):
		return resp.Number(0)
	}
	return resp.Errorf("ERR unknown subcommand or wrong number of arguments for 'latency|%.40s'. "+
		"Supported subcommands are HISTOGRAM, HISTORY, LATEST and RESET.", args[1]).Lacking(subcommandFeature(args))
}

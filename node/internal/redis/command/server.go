package command

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
)

// infoSection is a section of the INFO reply.
type infoSection struct {
	name   string
	fields []infoField
}

// commandStats is the section that INFO omits by default, as in Redis.
const commandStats = "Commandstats"

// isSelected reports whether the arguments of INFO select a section.
func isSelected(section string, args [][]byte) bool {
	isDefault := section != commandStats
	selects := func(name []byte) bool {
		return isOption(name, section) || isOption(name, "all") || isOption(name, "everything") ||
			isDefault && isOption(name, "default")
	}
	return isDefault && len(args) == 1 || slices.ContainsFunc(args[1:], selects)
}

type infoField struct {
	name  string
	value any
}

// info executes INFO [section ...]. Client libraries read the version and the loading state from it.
func info(env *Env, args [][]byte) resp.Reply {
	return formatInfo(infoSections(env.Node, env.Activity, serverMode(env.Sentinel)), args)
}

func formatInfo(sections []infoSection, args [][]byte) resp.Reply {
	var text []byte
	for _, s := range sections {
		if !isSelected(s.name, args) {
			continue
		}
		if len(text) > 0 {
			text = append(text, "\r\n"...)
		}
		text = fmt.Appendf(text, "# %s\r\n", s.name)
		for _, f := range s.fields {
			text = fmt.Appendf(text, "%s:%v\r\n", f.name, f.value)
		}
	}
	return resp.Reply{Kind: resp.Verbatim, Text: text}
}

func infoSections(node *Node, totals Totals, mode string) []infoSection {
	uptime := int64(time.Since(node.Started).Seconds())
	stats := totals.Stats()
	return []infoSection{
		{"Server", []infoField{
			{"redis_version", RedisVersion},
			{"server_name", "snakes"},
			{"snakes_version", node.Version},
			{"snakes_node", node.Name()},
			{"redis_mode", mode},
			{"os", runtime.GOOS},
			{"arch_bits", strconv.IntSize},
			{"process_id", os.Getpid()},
			{"tcp_port", node.Port},
			{"uptime_in_seconds", uptime},
			{"uptime_in_days", uptime / 86400},
		}},
		{"Clients", clientFields(stats)},
		{"Memory", memoryFields(stats)},
		{"Persistence", []infoField{{"loading", 0}, {"aof_enabled", 1}}},
		{"Stats", statsFields(stats)},
		{"Replication", []infoField{{"role", "master"}, {"connected_slaves", max(0, node.Members()-1)}}},
		{commandStats, commandFields(stats.ByCommand)},
		{"Errorstats", errorFields(stats.ByError)},
		{"Cluster", []infoField{{"cluster_enabled", 0}}},
		{"Keyspace", keyspaceFields(totals.Keyspace())},
	}
}

// currentTime executes TIME, which returns Unix seconds and microseconds.
func currentTime(_ [][]byte, now time.Time) resp.Reply {
	return resp.List(bulk(strconv.FormatInt(now.Unix(), 10)), bulk(strconv.Itoa(now.Nanosecond()/1000)))
}

// manageScripts executes SCRIPT.
func manageScripts(env *Env, args [][]byte) resp.Reply {
	switch grant := env.Client.Grant; {
	case !isOption(args[1], "flush"):
	case grant.Role < token.Write:
		return errRole("SCRIPT FLUSH", token.Write, grant.Role)
	case !grant.ReachesAll():
		return resp.Errorf("NOPERM a scoped token cannot flush scripts, " +
			"because all applications share the script cache")
	}
	return env.Session.Script(args)
}

// functions executes FUNCTION. snakes has no functions, but test suites flush and list them on startup.
func functions(_ *Env, args [][]byte) resp.Reply {
	switch {
	case isOption(args[1], "flush"):
		return resp.OK
	case isOption(args[1], "list"):
		return resp.List()
	}
	return resp.Errorf("%s snakes does not support functions; use EVAL", CodeUnsupported).Lacking(resp.Functions)
}

func describeCommands(_ *Env, args [][]byte) resp.Reply { return Describe(args) }

package command

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/glob"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/slowlog"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/keyevents"
	"github.com/protocol7/snakes/node/token"
)

// advertisedDatabases is the number of databases that CONFIG GET reports, although SELECT accepts more.
// redis_exporter creates two series for each one, even if it is empty. The number is not as low as the
// 16 of Redis, because some clients reject databases beyond it, and valkey-cli --stat ignores their keys.
const advertisedDatabases = 100

const (
	slowThresholdSetting   = "slowlog-log-slower-than"
	slowLengthSetting      = "slowlog-max-len"
	keyEventsSetting       = "notify-keyspace-events"
	hasTransactionsSetting = "atomic-database"
	maxValueSetting        = "atomic-max-bulk-len"
)

var errFixedConfig = resp.Errorf("ERR only CONFIG GET is supported, and CONFIG SET for %s, %s and %s; "+
	"snakes is configured with command-line flags",
	keyEventsSetting, slowThresholdSetting, slowLengthSetting).Lacking(resp.Configuration)

// config executes CONFIG GET and CONFIG SET.
func config(env *Env, args [][]byte) resp.Reply {
	switch {
	case isOption(args[1], "get") && len(args) == 3 && isOption(args[2], hasTransactionsSetting):
		return resp.Reply{Kind: resp.Map, Items: []resp.Reply{bulk(hasTransactionsSetting), bulk("yes")}}
	case isOption(args[1], "get") && len(args) == 3 && isOption(args[2], maxValueSetting): // for 'snakes import'
		limit := strconv.FormatInt(env.Session.MaxValue(), 10)
		return resp.Reply{Kind: resp.Map, Items: []resp.Reply{bulk(maxValueSetting), bulk(limit)}}
	case isOption(args[1], "get") && len(args) > 2:
		return getConfig(env, args[2:])
	case isOption(args[1], "set") && len(args) == 4 && isOption(args[2], keyEventsSetting):
		return setKeyEvents(env, args[3])
	case isOption(args[1], "set") && len(args) > 2 && len(args)%2 == 0:
		return setConfig(env, args[2:])
	}
	return errFixedConfig
}

// getConfig executes CONFIG GET pattern [pattern ...], which benchmark and migration tools send first.
func getConfig(env *Env, patterns [][]byte) resp.Reply {
	reply := resp.Reply{Kind: resp.Map}
	log := env.Activity.SlowLog()
	stats := env.Activity.Stats()
	for _, setting := range [][2]string{
		{"appendfsync", "always"},
		{"appendonly", "yes"},
		{"databases", strconv.Itoa(max(advertisedDatabases, env.Client.Database+1))},
		{"maxmemory", strconv.FormatInt(stats.MaxSize, 10)},
		{"maxmemory-policy", stats.evictionPolicy()},
		{keyEventsSetting, env.Session.KeyEvents().String()},
		{"proto-max-bulk-len", strconv.FormatInt(env.Session.MaxValue(), 10)},
		{"save", ""},
		{slowThresholdSetting, strconv.FormatInt(log.Threshold().Microseconds(), 10)},
		{slowLengthSetting, strconv.Itoa(log.Length())},
		{"timeout", "0"},
	} {
		selects := func(pattern []byte) bool { return glob.Match(bytes.ToLower(pattern), []byte(setting[0])) }
		if slices.ContainsFunc(patterns, selects) {
			reply.Items = append(reply.Items, bulk(setting[0]), bulk(setting[1]))
		}
	}
	return reply
}

// setConfig executes CONFIG SET name value [name value ...] for the settings of the slow log. They apply
// to all clients of the node until it restarts. If any pair is invalid, nothing changes.
func setConfig(env *Env, pairs [][]byte) resp.Reply {
	log := env.Activity.SlowLog()
	var changes []func()
	for pair := range slices.Chunk(pairs, 2) {
		n, isInteger := parseInteger(pair[1])
		var lowest, highest int64
		switch {
		case isOption(pair[0], slowThresholdSetting):
			lowest = -1
			highest = math.MaxInt64 / int64(time.Microsecond)
			changes = append(changes, func() { log.SetThreshold(time.Duration(n) * time.Microsecond) })
		case isOption(pair[0], slowLengthSetting):
			highest = slowlog.MaxLength
			changes = append(changes, func() { log.SetLength(int(n)) })
		case isOption(pair[0], keyEventsSetting):
			return resp.Errorf("ERR CONFIG SET failed - %s is replicated, and must be set on its own", keyEventsSetting)
		default:
			return errFixedConfig
		}
		if !isInteger || n < lowest || n > highest {
			return resp.Errorf("ERR CONFIG SET failed (possibly related to argument '%s') - "+
				"argument must be between %d and %d inclusive",
				pair[0], lowest, highest)
		}
	}
	if role := env.Client.Grant.Role; env.Node.HasTokens && role < token.Admin {
		return errRole("CONFIG SET", token.Admin, role)
	}
	for _, change := range changes {
		change()
	}
	return resp.OK
}

// setKeyEvents executes CONFIG SET notify-keyspace-events flags.
func setKeyEvents(env *Env, text []byte) resp.Reply {
	flags, ok := keyevents.ParseFlags(string(text))
	if !ok {
		return resp.Errorf("ERR CONFIG SET failed (possibly related to argument '%s') - "+
			"Invalid event class character. Use 'Ag$lshzxeKEtmdn'.", keyEventsSetting)
	}
	if err := env.Session.EnableKeyEvents(flags); err != nil {
		return errreply.ForRead(err) // a retry is safe, because the change is idempotent
	}
	return resp.OK
}

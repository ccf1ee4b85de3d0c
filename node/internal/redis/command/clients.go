package command

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
)

// Connection describes a Redis connection at one moment.
type Connection struct {
	Client
	// User is the name of the connection's token; see metrics.Applications.NameOf.
	User string
	// Idle is the time since the last command. It is zero while a command runs, unless that command is blocked.
	Idle time.Duration
	// IsBlocked is set during a blocking command, and IsMonitor after MONITOR.
	IsBlocked, IsMonitor bool
	// LastCommand is the name of the latest known command, or empty if there was none.
	LastCommand string
	// Queued is the number of commands after MULTI, or -1 outside a transaction.
	Queued int
	// Channels, Patterns and Shards are the numbers of subscriptions.
	Channels, Patterns, Shards int
}

func (c *Connection) isSubscriber() bool { return c.Channels+c.Patterns+c.Shards > 0 }

func (c *Connection) flags() (flags string) {
	if c.IsMonitor {
		flags += "O"
	}
	if c.isSubscriber() {
		flags += "P"
	}
	if c.Queued >= 0 {
		flags += "x"
	}
	if c.IsBlocked {
		flags += "b"
	}
	if c.LocalReads {
		flags += "r"
	}
	return cmp.Or(flags, "N")
}

// formatConnections formats connections as CLIENT LIST does, one per line.
//
// The fields are exactly those of Redis 7.2, because redis-py fails if one is missing and go-redis fails
// if it does not know one. The descriptor and the buffer sizes are not tracked and have constant values.
func formatConnections(connections ...Connection) resp.Reply {
	var text []byte
	for _, c := range connections {
		text = fmt.Appendf(text, "id=%d addr=%s laddr=%s fd=-1 name=%s age=%d idle=%d flags=%s db=%d "+
			"sub=%d psub=%d ssub=%d multi=%d "+
			"qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r "+
			"cmd=%s user=%s redir=-1 resp=%d lib-name=%s lib-ver=%s\n",
			c.ID, c.Addr, c.LocalAddr, c.Name,
			time.Since(c.Connected)/time.Second, c.Idle/time.Second, c.flags(), c.Database,
			c.Channels, c.Patterns, c.Shards, c.Queued,
			cmp.Or(c.LastCommand, "NULL"), c.User, c.Protocol, c.Library, c.LibraryVersion)
	}
	return resp.Reply{Kind: resp.Verbatim, Text: text}
}

// clientInfo executes CLIENT INFO.
func clientInfo(env *Env) resp.Reply {
	self := env.Activity.Connection()
	self.LastCommand = "client|info"
	return formatConnections(self)
}

// clientList executes CLIENT LIST [TYPE type | ID id [id ...]].
func clientList(env *Env, args [][]byte) resp.Reply {
	filter, problem := parseClientFilter(args)
	if problem.Kind == resp.Error {
		return problem
	}
	connections := filter.apply(env.Activity.Connections(), env.Client.ID)
	for i := range connections {
		if connections[i].ID == env.Client.ID {
			connections[i].LastCommand = "client|list"
		}
	}
	return formatConnections(connections...)
}

// clientKill executes CLIENT KILL addr, which replies with OK, and CLIENT KILL filter value [filter value
// ...], which replies with the number of connections. It skips connections with a higher role.
func clientKill(env *Env, args [][]byte) resp.Reply {
	role := env.Client.Grant.Role
	if role < token.Write {
		return errRole("CLIENT KILL", token.Write, role)
	}
	isByAddress := len(args) == 1
	if isByAddress {
		args = [][]byte{[]byte("addr"), args[0]}
	} else {
		args = append([][]byte{[]byte("skipme"), []byte("yes")}, args...) // the default
	}
	filter, problem := parseClientFilter(args)
	if problem.Kind == resp.Error {
		return problem
	}
	var ids []int64
	for _, c := range filter.apply(env.Activity.Connections(), env.Client.ID) {
		if c.Grant.Role <= role {
			ids = append(ids, c.ID)
		}
	}
	switch killed := env.Activity.Kill(ids); {
	case !isByAddress:
		return resp.Number(int64(killed))
	case killed == 0:
		return resp.Errorf("ERR No such client")
	}
	return resp.OK
}

// monitor executes MONITOR.
func monitor(env *Env, _ [][]byte) resp.Reply {
	env.Activity.Monitor()
	return resp.OK
}

func errRole(what string, need, have token.Role) resp.Reply {
	return resp.Errorf("NOPERM %s requires the %s role, and the connection has the %s role", what, need, have)
}

// clientFilter selects the connections that meet all its conditions.
type clientFilter struct {
	conditions []func(*Connection) bool
	skipsSelf  bool
}

func (f *clientFilter) apply(connections []Connection, self int64) []Connection {
	return slices.DeleteFunc(connections, func(c Connection) bool {
		fails := func(holds func(*Connection) bool) bool { return !holds(&c) }
		return f.skipsSelf && c.ID == self || slices.ContainsFunc(f.conditions, fails)
	})
}

// parseClientFilter parses the filters of CLIENT LIST and CLIENT KILL: ID id [id ...], TYPE type, ADDR
// address, LADDR address, USER name, NAME name, MAXAGE seconds, IDLE seconds and SKIPME yes|no.
func parseClientFilter(args [][]byte) (f clientFilter, problem resp.Reply) {
	for len(args) > 1 {
		name := strings.ToLower(string(args[0]))
		value := string(args[1])
		var holds func(*Connection) bool
		switch name {
		case "id":
			ids := leadingIDs(args[1:])
			if len(ids) == 0 {
				return f, resp.Errorf("ERR client-id should be greater than 0")
			}
			args = args[len(ids)-1:]
			holds = func(c *Connection) bool { _, found := slices.BinarySearch(ids, c.ID); return found }
		case "skipme":
			f.skipsSelf = strings.EqualFold(value, "yes")
			if !f.skipsSelf && !strings.EqualFold(value, "no") {
				return f, errSyntax
			}
		default:
			if holds, problem = parseClientCondition(name, value); holds == nil {
				return f, problem
			}
		}
		if args = args[2:]; holds != nil {
			f.conditions = append(f.conditions, holds)
		}
	}
	if len(args) > 0 {
		return f, errSyntax
	}
	return f, resp.Reply{}
}

// leadingIDs returns the positive integers at the start of args, sorted.
func leadingIDs(args [][]byte) (ids []int64) {
	for _, arg := range args {
		id, ok := parseInteger(arg)
		if !ok || id < 1 {
			break
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// parseClientCondition returns the condition of a filter with one value, or nil and an error reply.
func parseClientCondition(name, value string) (func(*Connection) bool, resp.Reply) {
	switch name {
	case "addr":
		return func(c *Connection) bool { return c.Addr == value }, resp.Reply{}
	case "laddr":
		return func(c *Connection) bool { return c.LocalAddr == value }, resp.Reply{}
	case "user":
		return func(c *Connection) bool { return c.User == value }, resp.Reply{}
	case "name":
		return func(c *Connection) bool { return c.Name == value }, resp.Reply{}
	case "type":
		kind := strings.ToLower(value)
		if !slices.Contains([]string{"normal", "pubsub", "master", "primary", "replica", "slave"}, kind) {
			return nil, resp.Errorf("ERR Unknown client type '%.40s'", value)
		}
		return func(c *Connection) bool {
			return kind == "pubsub" && c.isSubscriber() || kind == "normal" && !c.isSubscriber()
		}, resp.Reply{}
	case "maxage", "idle":
		seconds, err := strconv.ParseInt(value, 10, 32)
		if err != nil || seconds < 1 {
			return nil, resp.Errorf("ERR %s should be an integer greater than 0", name)
		}
		limit := time.Duration(seconds) * time.Second
		if name == "idle" {
			return func(c *Connection) bool { return c.Idle >= limit }, resp.Reply{}
		}
		return func(c *Connection) bool { return time.Since(c.Connected) >= limit }, resp.Reply{}
	}
	return nil, errSyntax
}

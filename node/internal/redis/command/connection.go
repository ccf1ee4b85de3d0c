package command

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

var errBadName = resp.Errorf("ERR Client names cannot contain spaces, newlines or special characters.")

// auth executes AUTH [username] password. The password is a token, and the username can
// declare a [Purpose].
func auth(env *Env, args [][]byte) resp.Reply {
	switch {
	case len(args) > 3:
		return errSyntax
	case len(args) == 2 && !env.Node.HasTokens:
		// redis-py compares the whole text, so nothing can be added.
		return resp.Errorf("ERR AUTH <password> called without any password configured for the default user. " +
			"Are you sure your configuration is correct?")
	}
	if err := env.Session.Authenticate(args[len(args)-1]); err != nil {
		return errreply.ForRead(err)
	}
	if len(args) == 3 {
		env.Client.Purpose = purposes[string(args[1])]
	}
	return resp.OK
}

// hello executes HELLO [version [AUTH username password] [SETNAME name]].
func hello(env *Env, args [][]byte) resp.Reply {
	protocol := env.Client.Protocol
	name := env.Client.Name
	if len(args) > 1 {
		var err error
		if protocol, err = strconv.Atoi(string(args[1])); err != nil {
			return resp.Errorf("ERR Protocol version is not an integer or out of range")
		}
		if protocol != 2 && protocol != 3 {
			return resp.Errorf("NOPROTO unsupported protocol version")
		}
	}
	for options := args[min(2, len(args)):]; len(options) > 0; {
		switch {
		case isOption(options[0], "auth") && len(options) > 2:
			if err := env.Session.Authenticate(options[2]); err != nil {
				return errreply.ForRead(err)
			}
			env.Client.Purpose = purposes[string(options[1])]
			options = options[3:]
		case isOption(options[0], "setname") && len(options) > 1:
			name = string(options[1])
			if problem, ok := checkClientName(name); !ok {
				return problem
			}
			options = options[2:]
		default:
			return resp.Errorf("ERR Syntax error in HELLO option '%.40s'", options[0])
		}
	}
	if err := env.Session.CheckAuthenticated(); err != nil {
		return errreply.ForRead(err)
	}
	env.Client.Protocol = protocol
	env.Client.Name = name
	return resp.Reply{Kind: resp.Map, Items: []resp.Reply{
		bulk("server"), bulk("redis"),
		bulk("version"), bulk(RedisVersion),
		bulk("proto"), resp.Number(int64(protocol)),
		bulk("id"), resp.Number(env.Client.ID),
		bulk("mode"), bulk("standalone"),
		bulk("role"), bulk("master"),
		bulk("modules"), resp.List(),
		bulk("snakes_version"), bulk(env.Node.Version),
	}}
}

func bulk(text string) resp.Reply { return resp.Value([]byte(text)) }

// bulks returns a bulk string for each text.
func bulks[T string | []byte](texts ...T) (items []resp.Reply) {
	for _, text := range texts {
		items = append(items, resp.Value([]byte(text)))
	}
	return items
}

func selectDatabase(env *Env, args [][]byte) resp.Reply {
	env.Client.BeginSelect(args)
	number, err := strconv.Atoi(string(args[1]))
	switch {
	case err != nil:
		return errNotInteger
	case number < 0 || number > keyspace.MaxDatabase:
		return errNoSuchDatabase
	}
	if g := env.Client.Grant; g.Prefix != "" && number != g.Database() {
		return resp.Errorf("NOPERM this token can access only database %d; use that number in the URL, or omit it",
			g.Database())
	}
	env.Client.Database = number
	env.Client.LacksDatabase = false
	return resp.OK
}

// BeginSelect blocks flushes until a SELECT succeeds. Some clients ignore its error, and would flush the database that
// is still selected. Database 0 is exempt, because libraries select it if the URL has no number.
func (c *Client) BeginSelect(args [][]byte) {
	if len(args) != 2 || string(args[1]) != "0" {
		c.LacksDatabase = true
	}
}

func readOnly(env *Env, _ [][]byte) resp.Reply {
	env.Client.LocalReads = true
	return resp.OK
}

func readWrite(env *Env, _ [][]byte) resp.Reply {
	env.Client.LocalReads = false
	return resp.OK
}

func quit(env *Env, _ [][]byte) resp.Reply {
	env.Session.Quit()
	return resp.OK
}

func reset(env *Env, _ [][]byte) resp.Reply {
	env.Session.Reset()
	return resp.StatusText("RESET")
}

// ping executes PING [message]. Load balancers send it as the first command of a connection to check
// health, so in that position it fails whenever /-/ready does.
func ping(env *Env, args [][]byte) resp.Reply {
	if len(args) <= 2 && env.Client.Protocol == 2 && env.PubSub.IsSubscribed() {
		return subscribedPong(args)
	}
	if len(args) == 1 && !env.Client.HasRunCommand {
		if err := env.Node.Ready(); err != nil {
			return resp.Errorf("LOADING this node is not ready, use another one: %v", err).As(resp.Unavailable)
		}
	}
	return pong(args, time.Time{})
}

func pong(args [][]byte, _ time.Time) resp.Reply {
	switch len(args) {
	case 1:
		return resp.StatusText("PONG")
	case 2:
		return resp.Value(args[1])
	}
	return WrongArity("ping")
}

func echo(args [][]byte, _ time.Time) resp.Reply { return resp.Value(args[1]) }

// maxClientName limits each of the names that a connection keeps for as long as it is open.
const maxClientName = 1 << 10

func errLongName(subject string) resp.Reply {
	return resp.Errorf("%s %.40s must not exceed %d bytes", CodeTooLarge, subject, maxClientName)
}

// checkClientName returns an error reply and false if name is not valid for CLIENT SETNAME.
func checkClientName(name string) (resp.Reply, bool) {
	if len(name) > maxClientName {
		return errLongName("a client name"), false
	}
	return errBadName, isClientName(name)
}

// isClientName reports whether name consists of printable ASCII characters other than space.
func isClientName(name string) bool {
	return !strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' })
}

// client executes the subcommands of CLIENT.
func client(env *Env, args [][]byte) resp.Reply {
	c := env.Client
	subcommand := strings.ToLower(string(args[1]))
	rest := args[2:]
	switch {
	case subcommand == "setname" && len(rest) == 1:
		if problem, ok := checkClientName(string(rest[0])); !ok {
			return problem
		}
		c.Name = string(rest[0])
	case subcommand == "setinfo" && len(rest) == 2:
		return c.setInfo(strings.ToLower(string(rest[0])), string(rest[1]))
	case subcommand == "getname" && len(rest) == 0:
		if c.Name == "" {
			return resp.Reply{Kind: resp.Null}
		}
		return bulk(c.Name)
	case subcommand == "id" && len(rest) == 0:
		return resp.Number(c.ID)
	case subcommand == "info" && len(rest) == 0:
		return clientInfo(env)
	case subcommand == "list":
		return clientList(env, rest)
	case subcommand == "kill" && len(rest) > 0:
		return clientKill(env, rest)
	case subcommand == "reply" && len(rest) == 1:
		return c.setReplyMode(strings.ToLower(string(rest[0])))
	case subcommand == "no-evict" && len(rest) == 1, subcommand == "no-touch" && len(rest) == 1: // these have no effect
	case subcommand == "tracking" && len(rest) > 0:
		return setTracking(env, rest[0], rest[1:])
	case subcommand == "trackinginfo" && len(rest) == 0:
		return trackingInfo(env)
	case subcommand == "caching" && len(rest) == 1:
		return setCaching(env, rest[0])
	default:
		return resp.Errorf("ERR unknown subcommand or wrong number of arguments for 'client|%.40s'. "+
			"Supported subcommands are CACHING, GETNAME, ID, INFO, KILL, LIST, REPLY, SETINFO, SETNAME, "+
			"TRACKING and TRACKINGINFO.", subcommand).Lacking(subcommandFeature(args))
	}
	return resp.OK
}

func (c *Client) setInfo(attribute, value string) resp.Reply {
	if len(value) > maxClientName {
		return errLongName(attribute)
	}
	if !isClientName(value) {
		return resp.Errorf("ERR %.40s cannot contain spaces, newlines or special characters.", attribute)
	}
	switch attribute {
	case "lib-name":
		c.Library = value
	case "lib-ver":
		c.LibraryVersion = value
	default:
		return resp.Errorf("ERR Unrecognized option '%.40s'", attribute)
	}
	return resp.OK
}

// setReplyMode executes CLIENT REPLY ON|OFF|SKIP. OFF and SKIP return the zero Reply, which is not sent.
func (c *Client) setReplyMode(mode string) resp.Reply {
	switch mode {
	case "on":
		c.Muted = false
		c.SkipNext = false
		return resp.OK
	case "off":
		c.Muted = true
	case "skip":
		c.SkipNext = !c.Muted
	default:
		return errSyntax
	}
	return resp.Reply{}
}

func multi(env *Env, _ [][]byte) resp.Reply    { return env.Transaction.Multi() }
func exec(env *Env, _ [][]byte) resp.Reply     { return env.Transaction.Exec() }
func discard(env *Env, _ [][]byte) resp.Reply  { return env.Transaction.Discard() }
func watch(env *Env, args [][]byte) resp.Reply { return env.Transaction.Watch(args[1:]) }
func unwatch(env *Env, _ [][]byte) resp.Reply  { return env.Transaction.Unwatch() }

// maxWait limits WAIT and WAITAOF, even if the client requests no timeout.
const maxWait = time.Minute

// wait executes WAIT numreplicas timeout. One of the nodes that have the write counts as the primary.
func wait(env *Env, args [][]byte) resp.Reply {
	return awaitReplicas(env.Session.AwaitCopies, args[1], args[2])
}

// waitAOF executes WAITAOF numlocal numreplicas timeout. Every write is synced before it is
// acknowledged, so the local count is always 1.
func waitAOF(env *Env, args [][]byte) resp.Reply {
	return awaitSynced(env.Session.AwaitCopies, 1, args)
}

// awaitFunc is the type of Session.AwaitCopies.
type awaitFunc func(need int, timeout time.Duration) int

func awaitSynced(await awaitFunc, localCopies int64, args [][]byte) resp.Reply {
	if local, err := strconv.Atoi(string(args[1])); err != nil || local < 0 || local > 1 {
		return resp.Errorf("ERR value is out of range, must be between 0 and 1")
	}
	replicas := awaitReplicas(await, args[2], args[3])
	if replicas.Kind == resp.Error {
		return replicas
	}
	return resp.List(resp.Number(localCopies), replicas)
}

func awaitReplicas(await awaitFunc, replicas, milliseconds []byte) resp.Reply {
	need, err := strconv.ParseInt(string(replicas), 10, 32)
	if err != nil || need < 0 {
		return resp.Errorf("ERR value is out of range, must be positive")
	}
	limit, err := strconv.ParseInt(string(milliseconds), 10, 64)
	switch {
	case err != nil:
		return resp.Errorf("ERR timeout is not an integer or out of range")
	case limit < 0:
		return resp.Errorf("ERR timeout is negative")
	case limit == 0 || limit > maxWait.Milliseconds():
		limit = maxWait.Milliseconds()
	}
	copies := await(int(min(need+1, math.MaxInt32)), time.Duration(limit)*time.Millisecond)
	return resp.Number(int64(copies - 1))
}

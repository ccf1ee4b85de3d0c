package command

import (
	"strconv"

	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
)

// ReplyOverhead is the approximate memory that a reply needs in addition to its text.
const ReplyOverhead = 80

func dbSize(env *Env, _ [][]byte) resp.Reply {
	size, err := env.Session.Database().Size()
	if err != nil {
		return errreply.ForRead(err)
	}
	return resp.Number(size)
}

func randomKey(env *Env, _ [][]byte) resp.Reply {
	name, err := env.Session.Database().RandomKey()
	switch {
	case err != nil:
		return errreply.ForRead(err)
	case name == nil:
		return resp.Reply{Kind: resp.Null}
	}
	return resp.Value(name)
}

// listKeys executes KEYS pattern.
func listKeys(env *Env, args [][]byte) resp.Reply {
	reply := resp.List()
	for names, err := range env.Session.Database().Keys(args[1]) {
		if err != nil {
			return errreply.ForRead(err)
		}
		size := int64(0)
		for _, name := range names {
			reply.Items = append(reply.Items, resp.Value(name))
			size += int64(len(name)) + ReplyOverhead
		}
		if err := env.Session.ReserveReply(size); err != nil {
			return errreply.ForRead(err)
		}
	}
	return reply
}

// defaultScanCount is the COUNT of a SCAN without that option. Redis uses 10, but here each call needs a
// round trip to other nodes.
const defaultScanCount = 250

// scanOptions are the options of SCAN.
type scanOptions struct {
	pattern     []byte // nil matches all keys
	count       int
	isOtherType bool // TYPE names a type other than string
}

// scan executes SCAN cursor [MATCH pattern] [COUNT count] [TYPE type].
func scan(env *Env, args [][]byte) resp.Reply {
	cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
	if err != nil {
		return resp.Errorf("ERR invalid cursor")
	}
	o, problem := parseScanOptions(args[2:])
	switch {
	case problem.Kind == resp.Error:
		return problem
	case o.isOtherType:
		return resp.List(bulk("0"), resp.List())
	}
	next, names, err := env.Session.Database().Scan(cursor, o.pattern, o.count)
	if err != nil {
		return errreply.ForRead(err)
	}
	page := resp.List()
	for _, name := range names {
		page.Items = append(page.Items, resp.Value(name))
	}
	return resp.List(bulk(strconv.FormatUint(next, 10)), page)
}

func parseScanOptions(args [][]byte) (o scanOptions, problem resp.Reply) {
	o.count = defaultScanCount
	for ; len(args) > 1; args = args[2:] {
		switch option, value := args[0], args[1]; {
		case isOption(option, "match"):
			o.pattern = value
		case isOption(option, "count"):
			var err error
			if o.count, err = strconv.Atoi(string(value)); err != nil {
				return o, errNotInteger
			}
			if o.count < 1 {
				return o, errSyntax
			}
		case isOption(option, "type"):
			o.isOtherType = !isOption(value, "string")
		default:
			return o, errSyntax
		}
	}
	if len(args) > 0 {
		return o, errSyntax
	}
	return o, resp.Reply{}
}

func flushDB(env *Env, args [][]byte) resp.Reply  { return flush(env.Session, args, false) }
func flushAll(env *Env, args [][]byte) resp.Reply { return flush(env.Session, args, true) }

// flush executes FLUSHDB or FLUSHALL [ASYNC | SYNC]. Both modes are synchronous.
func flush(s Session, args [][]byte, all bool) resp.Reply {
	if len(args) > 2 || len(args) == 2 && !isOption(args[1], "async") && !isOption(args[1], "sync") {
		return errSyntax
	}
	if err := s.Flush(all); err != nil {
		return errreply.ForWrite(err)
	}
	return resp.OK
}

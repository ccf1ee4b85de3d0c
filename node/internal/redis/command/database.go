package command

import (
	"bytes"
	"strconv"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// ReplyOverhead is the approximate memory that a reply needs in addition to its text.
const ReplyOverhead = 80

// ReplySize returns the approximate memory usage of a reply.
func ReplySize(r resp.Reply) int64 {
	size := int64(len(r.Text)) + ReplyOverhead
	for _, item := range r.Items {
		size += ReplySize(item)
	}
	return size
}

func dbSize(env *Env, _ [][]byte) resp.Reply { return resp.Number(env.Session.Database().Size()) }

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
	size := int64(0)
	for names, err := range env.Session.Database().Keys(args[1]) {
		if err != nil {
			return errreply.ForRead(err)
		}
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

// scanOptions are the options of SCAN, HSCAN, SSCAN and ZSCAN.
type scanOptions struct {
	pattern   []byte // nil matches all names
	count     int
	typeName  []byte // the argument of TYPE, or nil
	namesOnly bool   // NOVALUES or NOSCORES
}

var errInvalidCursor = resp.Errorf("ERR invalid cursor")

// scan executes SCAN cursor [MATCH pattern] [COUNT count] [TYPE type].
func scan(env *Env, args [][]byte) resp.Reply {
	cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
	if err != nil {
		return errInvalidCursor
	}
	o, problem := parseScanOptions(args[2:], collection.String)
	if problem.Kind == resp.Error {
		return problem
	}
	if _, isKnown := collection.ParseType(string(o.typeName)); o.typeName != nil && !isKnown {
		return resp.List(bulk("0"), resp.List())
	}
	next, names, err := env.Session.Database().Scan(cursor, o.pattern, o.count)
	if err != nil {
		return errreply.ForRead(err)
	}
	var types []resp.Reply
	if o.typeName != nil { // a listing has no content types, so the keys are read
		types = env.Session.TypesOf(names)
		if failure := unlessFailed(resp.OK, types...); failure.Kind == resp.Error {
			return failure
		}
	}
	page := resp.List(make([]resp.Reply, 0, len(names))...)
	for i, name := range names {
		if o.typeName == nil || bytes.EqualFold(types[i].Text, o.typeName) {
			page.Items = append(page.Items, resp.Value(name))
		}
	}
	return resp.List(bulk(strconv.FormatUint(next, 10)), page)
}

// parseScanOptions parses the options for scanning a collection of the given type, or the keys if the type
// is String.
func parseScanOptions(args [][]byte, of collection.Type) (o scanOptions, problem resp.Reply) {
	for o.count = defaultScanCount; len(args) > 0; args = args[1:] {
		switch option := args[0]; {
		case isOption(option, "novalues") && of != collection.Hash:
			return o, resp.Errorf("ERR NOVALUES option can only be used in HSCAN")
		case isOption(option, "noscores") && of != collection.SortedSet:
			return o, resp.Errorf("ERR NOSCORES option can only be used in ZSCAN")
		case isOption(option, "novalues"), isOption(option, "noscores"):
			o.namesOnly = true
			continue
		case len(args) == 1:
			return o, errSyntax
		case isOption(option, "match"):
			o.pattern = args[1]
		case isOption(option, "count"):
			var err error
			o.count, err = strconv.Atoi(string(args[1]))
			if err != nil {
				return o, errNotInteger
			}
			if o.count < 1 {
				return o, errSyntax
			}
		case isOption(option, "type") && of == collection.String:
			o.typeName = args[1]
		default:
			return o, errSyntax
		}
		args = args[1:]
	}
	return o, resp.Reply{}
}

func flushDB(env *Env, args [][]byte) resp.Reply  { return flush(env, args, false) }
func flushAll(env *Env, args [][]byte) resp.Reply { return flush(env, args, true) }

// flush executes FLUSHDB or FLUSHALL [ASYNC | SYNC]. Both modes are synchronous.
func flush(env *Env, args [][]byte, all bool) resp.Reply {
	if len(args) > 2 || len(args) == 2 && !isOption(args[1], "async") && !isOption(args[1], "sync") {
		return errSyntax
	}
	if env.Client.LacksDatabase {
		return resp.Errorf("NOPERM nothing was flushed, because a SELECT failed and this connection is still in "+
			"database %d; select that database, or connect with a second token for the other one", env.Client.Database)
	}
	if err := env.Session.Flush(all); err != nil {
		return errreply.ForWrite(err)
	}
	return resp.OK
}

package command

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/redis/resp"
)

// entriesReply returns up to count entries from one end of a range, each as its ID and its fields.
func (c *members) entriesReply(from, to int, count int64, end side) resp.Reply {
	var entries []resp.Reply
	listed := 0
	for _, m := range c.Walk(from, to, end == right) {
		fields := m.Fields()
		listed += 1 + len(fields)/2
		c.checkListed(listed)
		items := make([]resp.Reply, len(fields))
		for i, field := range fields {
			items[i] = resp.Value(field)
		}
		entries = append(entries, resp.List(idReply(m.ID()), resp.List(items...)))
		if int64(len(entries)) == count {
			break
		}
	}
	return resp.List(entries...)
}

// parseIDBound returns the position at which a range starts or ends. text is "-", "+", or an ID, which is
// exclusive after "(".
func (c *members) parseIDBound(text []byte, end side) (int, resp.Reply) {
	sequence := uint64(0)
	if end == right {
		sequence = math.MaxUint64
	}
	rest, isExclusive := bytes.CutPrefix(text, []byte("("))
	id, ok := collection.ParseID(rest, sequence)
	switch {
	case string(text) == "-":
		return 0, resp.Reply{}
	case string(text) == "+":
		id = collection.MaxID
	case !ok:
		return 0, errInvalidID
	case isExclusive && end == left && id == collection.MaxID:
		return 0, resp.Errorf("ERR invalid start ID for the interval")
	case isExclusive && end == right && id == streamID{}:
		return 0, resp.Errorf("ERR invalid end ID for the interval")
	}
	return c.countBelow(id, isExclusive == (end == left)), resp.Reply{}
}

// xrange returns the handler of XRANGE key start end [COUNT count] or XREVRANGE key end start [COUNT count].
func xrange(start side) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		low := args[2]
		high := args[3]
		if start == right {
			low, high = high, low
		}
		from, problem := c.parseIDBound(low, left)
		if problem.Kind == resp.Error {
			return problem
		}
		to, problem := c.parseIDBound(high, right)
		if problem.Kind == resp.Error {
			return problem
		}
		count := int64(math.MaxInt64)
		for option := range slices.Chunk(args[4:], 2) {
			if len(option) < 2 || !isOption(option[0], "count") {
				return errSyntax
			}
			var ok bool
			if count, ok = parseInteger(option[1]); !ok {
				return errNotInteger
			}
		}
		if count <= 0 && c.entry.Exists {
			return nullArray
		}
		return c.entriesReply(from, max(from, to), count, start)
	}
}

// streamRead is a parsed XREAD.
type streamRead struct {
	keys, ids [][]byte
	count     int64 // no limit unless it is positive
	wait      *Wait
}

func parseStreamRead(args [][]byte) (r streamRead, problem resp.Reply) {
	for args = args[1:]; len(args) > 1; args = args[2:] {
		n, isNumber := parseInteger(args[1])
		switch {
		case isOption(args[0], "streams") && len(args)%2 == 0:
			return r, resp.Errorf("ERR Unbalanced 'xread' list of streams: " +
				"for each stream key an ID or '$' must be specified.")
		case isOption(args[0], "streams"):
			r.keys = args[1 : 1+len(args)/2]
			r.ids = args[1+len(args)/2:]
			return r, resp.Reply{}
		case isOption(args[0], "count") && !isNumber:
			return r, errNotInteger
		case isOption(args[0], "count"):
			r.count = n
		case !isOption(args[0], "block"):
			return r, errSyntax
		case !isNumber:
			return r, resp.Errorf("ERR timeout is not an integer or out of range")
		case n < 0:
			return r, resp.Errorf("ERR timeout is negative")
		default:
			r.wait = &Wait{Timeout: time.Duration(min(n, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond}
		}
	}
	return r, errSyntax
}

// streamKeys returns the keys of XREAD.
func streamKeys(args [][]byte) ([][]byte, resp.Reply) {
	r, problem := parseStreamRead(args)
	return r.keys, problem
}

// planStreamRead plans XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...].
func planStreamRead(_ *Env, args [][]byte) Plan {
	r, problem := parseStreamRead(args)
	if problem.Kind == resp.Error {
		return Plan{Reply: problem}
	}
	plan := Plan{Apply: onStream(r.readOne), Width: 2, ReadOnly: true, Wait: r.wait}
	for i, key := range r.keys {
		plan.Args = append(plan.Args, key, r.ids[i])
	}
	resolved := slices.Clone(args)
	plan.Join = func(parts []resp.Reply) resp.Reply {
		var streams []resp.Reply
		for i, part := range parts {
			switch part.Kind {
			case resp.Error:
				return part
			case resp.Bulk:
				resolved[len(args)-len(parts)+i] = part.Text
			default:
				streams = append(streams, resp.Value(r.keys[i]), part)
			}
		}
		if streams == nil {
			return nullArray
		}
		return resp.Reply{Kind: resp.NestedMap, Items: streams}
	}
	if r.wait != nil {
		r.wait.Keys = r.keys
		r.wait.Retry = func() [][]byte { return resolved }
	}
	return plan
}

// readOne returns the entries after the ID in args[2]. If there are none, it returns the ID to wait for.
func (r *streamRead) readOne(c *members, args [][]byte) resp.Reply {
	id, ok := collection.ParseID(args[2], 0)
	switch text := string(args[2]); {
	case text == "+" && c.Len() > 0:
		return c.entriesReply(0, c.Len(), 1, right)
	case text == "$" || text == "+":
		return idReply(c.stream().LastID)
	case text == ">":
		return resp.Errorf("ERR The > ID can be specified only when calling XREADGROUP " +
			"using the GROUP <group> <consumer> option.")
	case !ok:
		return errInvalidID
	}
	if from := c.countBelow(id, true); from < c.Len() {
		return c.entriesReply(from, c.Len(), r.count, left)
	}
	return idReply(id)
}

// xinfo executes XINFO STREAM key [FULL [COUNT count]] and XINFO GROUPS key.
func xinfo(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	switch subcommand := strings.ToLower(string(args[1])); {
	case subcommand == "help":
		return Help("XINFO", "GROUPS <key>", "STREAM <key> [FULL [COUNT <count>]]")
	case subcommand == "consumers":
		return resp.Errorf("%s snakes does not support consumer groups", CodeUnsupported).Lacking(resp.ConsumerGroups)
	case subcommand != "stream" && subcommand != "groups":
		return UnknownSubcommand(args)
	case len(args) < 3 || subcommand == "groups" && len(args) > 3:
		return WrongArity("xinfo|" + subcommand)
	case !entry.Exists:
		return errNoSuchKey
	case entry.Type != collection.Stream:
		return errWrongType
	case subcommand == "groups":
		return resp.List()
	}
	return onStream(describeStream)(entry, args[3:], now)
}

func describeStream(c *members, options [][]byte) resp.Reply {
	var firstID streamID
	first := null
	last := null
	if c.Len() > 0 {
		firstID = c.memberAt(0).ID()
		first = c.entriesReply(0, c.Len(), 1, left).Items[0]
		last = c.entriesReply(0, c.Len(), 1, right).Items[0]
	}
	pageSize := int64(collection.PageSize(c.entry.Pages))
	pages := (c.storedBytes() + pageSize - 1) / pageSize
	items := []resp.Reply{
		bulk("length"), number(c.Len()),
		bulk("radix-tree-keys"), resp.Number(pages),
		bulk("radix-tree-nodes"), resp.Number(pages + 1),
		bulk("last-generated-id"), idReply(c.stream().LastID),
		bulk("max-deleted-entry-id"), idReply(c.stream().MaxDeleted),
		bulk("entries-added"), resp.Number(int64(c.stream().Added)),
		bulk("recorded-first-entry-id"), idReply(firstID),
	}
	count := int64(10)
	switch {
	case len(options) == 0:
		items = append(items, bulk("groups"), number(0), bulk("first-entry"), first, bulk("last-entry"), last)
		return resp.Reply{Kind: resp.Map, Items: items}
	case !isOption(options[0], "full"), len(options) > 1 && (len(options) != 3 || !isOption(options[1], "count")):
		return errSyntax
	case len(options) == 3:
		n, ok := parseInteger(options[2])
		if !ok {
			return errNotInteger
		}
		if n >= 0 {
			count = n
		}
	}
	items = append(items, bulk("entries"), c.entriesReply(0, c.Len(), count, left), bulk("groups"), resp.List())
	return resp.Reply{Kind: resp.Map, Items: items}
}

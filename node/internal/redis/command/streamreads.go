package command

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// entryReply returns the ID and the fields of an entry. listed counts the members that the command holds.
func (c *members) entryReply(m member, listed *int) resp.Reply {
	fields := m.Fields()
	*listed += 1 + len(fields)/2
	c.checkListed(*listed)
	items := make([]resp.Reply, len(fields))
	size := 0
	for i, field := range fields {
		items[i] = resp.Value(field)
		size += len(field)
	}
	c.addToReply(3+len(fields), size)
	return resp.List(idReply(m.ID()), resp.List(items...))
}

// entriesReply returns up to count entries from one end of a range.
func (c *members) entriesReply(from, to int, count int64, end side) resp.Reply {
	var entries []resp.Reply
	listed := 0
	for _, m := range c.Walk(from, to, end == right) {
		entries = append(entries, c.entryReply(m, &listed))
		if int64(len(entries)) == count {
			break
		}
	}
	return resp.List(entries...)
}

// parseIDBound returns the first or last ID of a range. text is "-", "+", or an ID, which is exclusive after "(".
func parseIDBound(text []byte, end side) (streamID, resp.Reply) {
	sequence := uint64(0)
	if end == right {
		sequence = math.MaxUint64
	}
	rest, isExclusive := bytes.CutPrefix(text, []byte("("))
	id, ok := collection.ParseID(rest, sequence)
	switch {
	case string(text) == "-":
		id = streamID{}
	case string(text) == "+":
		id = collection.MaxID
	case !ok:
		return id, errInvalidID
	case isExclusive && end == left:
		if id, ok = id.Next(); !ok {
			return id, resp.Errorf("ERR invalid start ID for the interval")
		}
	case isExclusive:
		if id, ok = id.Previous(); !ok {
			return id, resp.Errorf("ERR invalid end ID for the interval")
		}
	}
	return id, resp.Reply{}
}

// xrange returns the handler of XRANGE key start end [COUNT count] or XREVRANGE key end start [COUNT count].
func xrange(start side) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		low := args[2]
		high := args[3]
		if start == right {
			low, high = high, low
		}
		first, problem := parseIDBound(low, left)
		if problem.Kind == resp.Error {
			return problem
		}
		last, problem := parseIDBound(high, right)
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
		from := c.countBelow(first, false)
		return c.entriesReply(from, max(from, c.countBelow(last, true)), count, start)
	}
}

// streamRead is a parsed XREAD or XREADGROUP.
type streamRead struct {
	keys, ids [][]byte
	count     int64 // no limit unless it is positive
	wait      *Wait

	group, consumer []byte
	hasGroup        bool
	skipsPending    bool // NOACK
	// isWaiting is set once XREADGROUP has found nothing and blocks.
	isWaiting bool
}

func parseStreamRead(args [][]byte, needsGroup bool) (r streamRead, problem resp.Reply) {
	onlyForGroups := func(option string) resp.Reply {
		return resp.Errorf("ERR The %s option is only supported by XREADGROUP. You called XREAD instead.", option)
	}
	for args = args[1:]; len(args) > 0 && problem.Kind != resp.Error; {
		switch {
		case isOption(args[0], "noack") && !needsGroup:
			return r, onlyForGroups("NOACK")
		case isOption(args[0], "noack"):
			r.skipsPending = true
			args = args[1:]
		case len(args) == 1:
			return r, errSyntax
		case isOption(args[0], "streams"):
			problem = r.parseStreams(args[1:], needsGroup)
			return r, problem
		case isOption(args[0], "group") && len(args) > 2 && !needsGroup:
			return r, onlyForGroups("GROUP")
		case isOption(args[0], "group") && len(args) > 2:
			r.group = args[1]
			r.consumer = args[2]
			r.hasGroup = true
			args = args[3:]
		default:
			problem = r.parseNumber(args[0], args[1])
			args = args[2:]
		}
	}
	if problem.Kind != resp.Error {
		problem = errSyntax
	}
	return r, problem
}

// parseNumber parses COUNT or BLOCK.
func (r *streamRead) parseNumber(option, text []byte) resp.Reply {
	switch n, isNumber := parseInteger(text); {
	case isOption(option, "count") && !isNumber:
		return errNotInteger
	case isOption(option, "count"):
		r.count = n
	case !isOption(option, "block"):
		return errSyntax
	case !isNumber:
		return resp.Errorf("ERR timeout is not an integer or out of range")
	case n < 0:
		return resp.Errorf("ERR timeout is negative")
	default:
		r.wait = &Wait{Timeout: time.Duration(min(n, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond}
	}
	return resp.Reply{}
}

// parseStreams parses the arguments after STREAMS.
func (r *streamRead) parseStreams(args [][]byte, needsGroup bool) resp.Reply {
	const unbalanced = "ERR Unbalanced '%s' list of streams: for each stream key an ID or '%s' must be specified."
	switch {
	case len(args)%2 != 0 && needsGroup:
		return resp.Errorf(unbalanced, "xreadgroup", ">")
	case len(args)%2 != 0:
		return resp.Errorf(unbalanced, "xread", "$")
	case needsGroup && !r.hasGroup:
		return resp.Errorf("ERR Missing GROUP option for XREADGROUP")
	}
	r.keys = args[:len(args)/2]
	r.ids = args[len(args)/2:]
	return resp.Reply{}
}

// applyEach returns the reply of a step for each stream. The step receives the key and its ID.
func (r *streamRead) applyEach(tx Tx, step collectionFunc) []resp.Reply {
	apply := onStream(step)
	return collect(tx, len(r.keys), func(i int) resp.Reply {
		return tx.Apply(i, apply, [][]byte{r.keys[i], r.ids[i]})
	})
}

// join combines the replies for the streams. Those that are not arrays are left out.
func (r *streamRead) join(parts []resp.Reply) resp.Reply {
	var streams []resp.Reply
	for i, part := range parts {
		switch part.Kind {
		case resp.Error:
			return part
		case resp.Array:
			streams = append(streams, resp.Value(r.keys[i]), part)
		}
	}
	if streams == nil {
		return nullArray
	}
	return resp.Reply{Kind: resp.NestedMap, Items: streams}
}

// streamKeys returns the keys of XREAD.
func streamKeys(args [][]byte) ([][]byte, resp.Reply) {
	r, problem := parseStreamRead(args, false)
	return r.keys, problem
}

// xread executes XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...].
func xread(tx Tx, args [][]byte) resp.Reply {
	r, problem := parseStreamRead(args, false)
	if problem.Kind == resp.Error {
		return problem
	}
	return r.join(r.applyEach(tx, r.readOne))
}

// waitForEntries is the Wait function of XREAD.
func waitForEntries(args [][]byte) (*Wait, resp.Reply) {
	r, problem := parseStreamRead(args, false)
	if problem.Kind == resp.Error || r.wait == nil {
		return nil, problem
	}
	resolved := slices.Clone(args)
	r.wait.Keys = r.keys
	r.wait.Resolved = resolved
	r.wait.First = func(tx Tx, _ [][]byte) resp.Reply {
		parts := r.applyEach(tx, r.readOne)
		for i, part := range parts {
			if part.Kind == resp.Bulk {
				resolved[len(args)-len(parts)+i] = part.Text
			}
		}
		return r.join(parts)
	}
	r.wait.Retry = func(tx Tx, _ [][]byte) resp.Reply { return xread(tx, resolved) }
	return r.wait, resp.Reply{}
}

// readOne returns the entries after the ID in args[1]. If there are none, it returns the ID to wait for.
func (r *streamRead) readOne(c *members, args [][]byte) resp.Reply {
	id, ok := collection.ParseID(args[1], 0)
	switch text := string(args[1]); {
	case ok && c.endsBatch(0):
		return idReply(id)
	case text == "+" && c.Get(c.stream().LastID.Name()) != nil:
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
		return r.readBatch(c, from)
	}
	return idReply(id)
}

// readBatch returns at least one entry, from a position on.
func (r *streamRead) readBatch(c *members, from int) resp.Reply {
	var entries []resp.Reply
	listed := 0
	for _, m := range c.Walk(from, c.Len(), false) {
		entries = append(entries, c.entryReply(m, &listed))
		if int64(len(entries)) == r.count || c.endsBatch(len(entries)) {
			break
		}
	}
	return resp.List(entries...)
}

var xinfoArities = map[string]int{"stream": -3, "groups": 3, "consumers": 4, "help": 2}

// xinfo executes XINFO and its subcommands.
func xinfo(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	switch subcommand := lowerName(args[1]); {
	case xinfoArities[subcommand] == 0:
		return UnknownSubcommand(args)
	case subcommand == "help":
		return Help("XINFO", "CONSUMERS <key> <group>", "GROUPS <key>", "STREAM <key> [FULL [COUNT <count>]]")
	case !entry.Exists:
		return errNoSuchKey
	case entry.Type != collection.Stream:
		return errWrongType
	case subcommand == "groups":
		return onStream(describeGroups)(entry, args, now)
	case subcommand == "consumers":
		return onStream(describeConsumers)(entry, args, now)
	}
	return onStream(describeStream)(entry, args, now)
}

// describeStream executes XINFO STREAM key [FULL [COUNT count]].
func describeStream(c *members, args [][]byte) resp.Reply {
	options := args[3:]
	first := null
	last := null
	if c.Len() > 0 {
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
		bulk("recorded-first-entry-id"), idReply(c.paged().FirstID()),
	}
	count := int64(10)
	switch {
	case len(options) == 0:
		items = append(items, bulk("groups"), number(c.paged().GroupCount()))
		return mapReply(append(items, bulk("first-entry"), first, bulk("last-entry"), last)...)
	case !isOption(options[0], "full"), len(options) > 1 && (len(options) != 3 || !isOption(options[1], "count")):
		return errSubcommandSyntax(args)
	case len(options) == 3:
		n, ok := parseInteger(options[2])
		if !ok {
			return errNotInteger
		}
		if n >= 0 {
			count = n
		}
	}
	report := fullReport{members: c, count: count}
	items = append(items, bulk("entries"), c.entriesReply(0, c.Len(), count, left))
	return mapReply(append(items, bulk("groups"), report.groups())...)
}

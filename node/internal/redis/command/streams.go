package command

import (
	"bytes"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file holds the commands that change a stream. Those that read one are in streamreads.go.

type streamID = collection.ID

var errInvalidID = resp.Errorf("ERR Invalid stream ID specified as stream command argument")

func onStream(apply collectionFunc) ApplyFunc { return on(collection.Stream, apply) }

func (c *members) stream() *collection.StreamState { return &c.paged().Stream }

func idReply(id streamID) resp.Reply { return resp.Value(id.Append(nil)) }

// countBelow returns the number of entries with a lower ID, or optionally the same one.
func (c *members) countBelow(id streamID, orEqual bool) int {
	name := id.Name()
	return c.Search(func(m member) bool {
		sign := bytes.Compare(m.Name, name)
		return sign > 0 || sign == 0 && !orEqual
	})
}

// trimOptions holds the options of XADD and XTRIM.
type trimOptions struct {
	byLength, byID bool
	maxLength      int64
	minID          streamID
	// isApproximate is "~", which removes only whole pages and at most limit entries. 0 means no limit.
	isApproximate bool
	hasLimit      bool
	limit         int64
	// mustExist is NOMKSTREAM.
	mustExist bool
}

// parse parses the options at the start of args, and returns the remaining arguments.
func (o *trimOptions) parse(args [][]byte) (rest [][]byte, problem resp.Reply) {
	const defaultLimit = 10_000 // as in Redis
	o.limit = defaultLimit
	for len(args) > 0 && problem.Kind != resp.Error {
		switch option := args[0]; {
		case isOption(option, "nomkstream"):
			o.mustExist = true
			args = args[1:]
		case len(args) > 1 && (isOption(option, "maxlen") || isOption(option, "minid")):
			args, problem = o.parseThreshold(args)
		case len(args) > 1 && isOption(option, "limit"):
			o.hasLimit = true
			o.limit, problem = parseTrimCount(args[1], "LIMIT")
			args = args[2:]
		default:
			return args, problem
		}
	}
	return nil, problem
}

// parseThreshold parses MAXLEN|MINID [=|~] threshold.
func (o *trimOptions) parseThreshold(args [][]byte) (rest [][]byte, problem resp.Reply) {
	if o.byLength || o.byID {
		return nil, resp.Errorf("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
	}
	o.byLength = isOption(args[0], "maxlen")
	if len(args) > 2 && (isOption(args[1], "~") || isOption(args[1], "=")) {
		o.isApproximate = isOption(args[1], "~")
		args = args[1:]
	}
	if o.byLength {
		o.maxLength, problem = parseTrimCount(args[1], "MAXLEN")
	} else if o.minID, o.byID = collection.ParseID(args[1], 0); !o.byID {
		problem = errInvalidID
	}
	return args[2:], problem
}

func parseTrimCount(text []byte, option string) (int64, resp.Reply) {
	n, ok := parseInteger(text)
	switch {
	case !ok:
		return 0, errNotInteger
	case n < 0:
		return 0, resp.Errorf("ERR The %s argument must be >= 0.", option)
	}
	return n, resp.Reply{}
}

// check returns an error reply if the options contradict each other.
func (o *trimOptions) check(needsThreshold bool) resp.Reply {
	switch hasThreshold := o.byLength || o.byID; {
	case o.hasLimit && o.limit > 0 && !hasThreshold:
		return resp.Errorf("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	case needsThreshold && !hasThreshold:
		return resp.Errorf("ERR syntax error, XTRIM must be called with a trimming strategy")
	case o.hasLimit && !o.isApproximate:
		return resp.Errorf("ERR syntax error, LIMIT cannot be used without the special ~ option")
	}
	return resp.Reply{}
}

// trim removes the oldest entries of a stream, and returns their number.
func (c *members) trim(o *trimOptions) (count int) {
	switch {
	case o.byLength:
		count = int(max(0, int64(c.Len())-o.maxLength))
	case o.byID:
		count = c.countBelow(o.minID, false)
	}
	if o.isApproximate {
		if o.limit > 0 {
			count = int(min(int64(count), o.limit))
		}
		count = c.paged().PageStart(count)
	}
	c.removeRange(0, count)
	return count
}

// xtrim executes XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count].
func xtrim(c *members, args [][]byte) resp.Reply {
	var o trimOptions
	switch rest, problem := o.parse(args[2:]); {
	case o.mustExist || len(rest) > 0:
		return errSyntax
	case problem.Kind == resp.Error:
		return problem
	}
	if problem := o.check(true); problem.Kind == resp.Error {
		return problem
	}
	return number(c.trim(&o))
}

// addition is a parsed XADD.
type addition struct {
	trimOptions
	id                           streamID
	choosesTime, choosesSequence bool
	fields                       [][]byte
}

func (a *addition) parse(args [][]byte, now time.Time) resp.Reply {
	rest, problem := a.trimOptions.parse(args[2:])
	if problem.Kind == resp.Error {
		return problem
	}
	if len(rest) > 0 && !a.parseID(rest[0], now) {
		return errInvalidID
	}
	switch problem := a.check(false); {
	case problem.Kind == resp.Error:
		return problem
	case len(rest) < 3 || len(rest)%2 == 0:
		return wrongArityOf(args)
	case a.id == streamID{} && !a.choosesSequence:
		return resp.Errorf("ERR The ID specified in XADD must be greater than 0-0")
	}
	a.fields = rest[1:]
	return resp.Reply{}
}

// parseID parses "*", "time-*" or an ID.
func (a *addition) parseID(text []byte, now time.Time) (ok bool) {
	if string(text) == "*" {
		a.id.Time = uint64(now.UnixMilli())
		a.choosesTime = true
		a.choosesSequence = true
		return true
	}
	if ms, sequence, _ := bytes.Cut(text, []byte("-")); string(sequence) == "*" {
		a.choosesSequence = true
		text = ms
	}
	a.id, ok = collection.ParseID(text, 0)
	return ok
}

// idAfter returns the ID for the new entry, or false if it would not be above last.
func (a *addition) idAfter(last streamID) (streamID, bool) {
	if a.id.Compare(last) > 0 {
		return a.id, true
	}
	next, ok := last.Next()
	return next, ok && (a.choosesTime || a.choosesSequence && a.id.Time == next.Time)
}

// xadd executes XADD key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id field value
// [field value ...].
func xadd(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	var a addition
	switch problem := a.parse(args, now); {
	case problem.Kind == resp.Error:
		return problem
	case entry.Exists && entry.Type != collection.Stream:
		return errWrongType
	case a.mustExist && !entry.Exists:
		return null
	}
	c, problem := entry.decode(collection.Stream)
	if c == nil {
		return problem
	}
	state := c.stream()
	id, ok := a.idAfter(state.LastID)
	switch {
	case state.LastID == collection.MaxID:
		return resp.Errorf("ERR The stream has exhausted the last possible ID, unable to add more items")
	case !ok:
		return resp.Errorf("ERR The ID specified in XADD is equal or smaller than the target stream top item")
	}
	added := collection.NewEntry(id, a.fields)
	if problem, ok := entry.fits(int64(len(added.Value))); !ok {
		return problem
	}
	state.LastID = id
	state.Added++
	c.Put(added)
	c.commit()
	c.trim(&a.trimOptions)
	return idReply(id)
}

// xdel executes XDEL key id [id ...].
func xdel(c *members, args [][]byte) resp.Reply {
	var positions []int
	highest := c.stream().MaxDeleted
	for _, text := range args[2:] {
		id, ok := collection.ParseID(text, 0)
		if !ok && c.entry.Exists {
			return errInvalidID
		}
		if at := c.Find(id.Name()); at >= 0 {
			positions = append(positions, at)
			if id.Compare(highest) > 0 {
				highest = id
			}
		}
	}
	c.stream().MaxDeleted = highest
	return number(c.removeAt(positions))
}

// xsetID executes XSETID key last-id [ENTRIESADDED count] [MAXDELETEDID id].
func xsetID(c *members, args [][]byte) resp.Reply {
	next := *c.stream()
	if problem := parseStreamState(&next, args[2:]); problem.Kind == resp.Error {
		return problem
	}
	switch {
	case !c.entry.Exists:
		return errNoSuchKey
	case next.LastID.Compare(c.stream().MaxDeleted) < 0:
		return resp.Errorf("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
	case c.countBelow(next.LastID, true) < c.Len():
		return resp.Errorf("ERR The ID specified in XSETID is smaller than the target stream top item")
	case next.Added < uint64(c.Len()):
		return resp.Errorf("ERR The entries_added specified in XSETID is smaller than the target stream length")
	}
	*c.stream() = next
	c.commit()
	return resp.OK
}

// parseStreamState applies the arguments of XSETID to state.
func parseStreamState(state *collection.StreamState, args [][]byte) resp.Reply {
	var ok bool
	if state.LastID, ok = collection.ParseID(args[0], 0); !ok {
		return errInvalidID
	}
	for args = args[1:]; len(args) > 0; args = args[2:] {
		switch {
		case len(args) > 1 && isOption(args[0], "entriesadded"):
			switch added, ok := parseInteger(args[1]); {
			case !ok:
				return errNotInteger
			case added < 0:
				return resp.Errorf("ERR entries_added must be positive")
			default:
				state.Added = uint64(added)
			}
		case len(args) > 1 && isOption(args[0], "maxdeletedid"):
			switch id, ok := collection.ParseID(args[1], 0); {
			case !ok:
				return errInvalidID
			case state.LastID.Compare(id) < 0:
				return resp.Errorf("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
			case id != streamID{}:
				state.MaxDeleted = id
			}
		default:
			return errSyntax
		}
	}
	return resp.Reply{}
}

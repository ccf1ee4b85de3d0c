package command

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file plans the commands that read some keys and then overwrite another one: COPY and the
// commands that end in STORE. The destination is written once, or not at all.

// planStore plans a command that stores the result of read, a set or pairs of members and scores, as a
// collection of the given type.
func planStore(destination []byte, kind collection.Type, read Plan) Plan {
	write := func(result resp.Reply) ApplyFunc {
		list := membersOf(result)
		for i := range list {
			list[i].Score = withoutNegativeZero(list[i].Score)
		}
		return func(entry *Entry, _ [][]byte, _ time.Time) resp.Reply { return entry.replace(kind, list) }
	}
	return Plan{Sequence: func(r Runner) resp.Reply {
		result := r.Run(read)
		if result.Kind == resp.Error {
			return result
		}
		return r.Run(planStep(destination, write(result)))
	}}
}

// replace replaces the value and its TTL by a collection with the given members, and returns their
// number. It deletes the key if there are none.
func (e *Entry) replace(kind collection.Type, list []member) resp.Reply {
	if len(list) == 0 {
		del(e, nil, time.Time{})
		return number(0)
	}
	next := Entry{MaxValue: e.MaxValue, Pages: e.Pages}
	c := noMembers(&next, kind)
	if problem, ok := c.put(slices.Clone(list)...); !ok {
		return problem
	}
	*e = next
	return number(len(list))
}

// planSetStore returns the Plan function of SUNIONSTORE, SINTERSTORE or SDIFFSTORE destination key
// [key ...].
func planSetStore(op operation) planFunc {
	return func(args [][]byte) Plan {
		return planStore(args[1], collection.Set, planSetOperation(op)(args[1:]))
	}
}

// withoutDestination returns a command without its first argument.
func withoutDestination(args [][]byte) [][]byte { return slices.Concat(args[:1], args[2:]) }

// sortedSetStoreKeys returns the keys of ZUNIONSTORE and its variants, starting with the destination.
func sortedSetStoreKeys(args [][]byte) ([][]byte, resp.Reply) {
	sources, problem := sortedSetKeys(withoutDestination(args))
	if problem.Kind == resp.Error {
		return nil, problem
	}
	return slices.Concat(args[1:2], sources), resp.Reply{}
}

// planSortedSetStore returns the Plan function of ZUNIONSTORE, ZINTERSTORE or ZDIFFSTORE destination
// numkeys key [key ...] [option ...].
func planSortedSetStore(op operation) planFunc {
	planRead := planSortedSetOperation(combination{operation: op, isStored: true})
	return func(args [][]byte) Plan {
		read := planRead(withoutDestination(args))
		if read.Apply == nil {
			return read
		}
		return planStore(args[1], collection.SortedSet, read)
	}
}

// planRangeStore plans ZRANGESTORE destination source start stop [BYSCORE | BYLEX] [REV] [LIMIT offset
// count].
func planRangeStore(args [][]byte) Plan {
	read := planWhole(args[2], withoutDestination(args), onSortedSet(zrange(rangeQuery{isStored: true})))
	return planStore(args[1], collection.SortedSet, read)
}

// planCopy plans COPY source destination [DB number] [REPLACE].
func planCopy(args [][]byte) Plan {
	c := &copying{source: args[1], destination: args[2], database: -1}
	for options := args[3:]; len(options) > 0; options = options[1:] {
		switch {
		case isOption(options[0], "replace"):
			c.replaces = true
		case isOption(options[0], "db") && len(options) > 1:
			options = options[1:]
			number, err := strconv.Atoi(string(options[0]))
			if err != nil {
				return Plan{Reply: errNotInteger}
			}
			if number < 0 || number > keyspace.MaxDatabase {
				return Plan{Reply: errNoSuchDatabase}
			}
			c.database = number
		default:
			return Plan{Reply: errSyntax}
		}
	}
	if c.database < 0 && bytes.Equal(c.source, c.destination) {
		return Plan{Reply: errCopyToItself}
	}
	return Plan{Sequence: c.run}
}

var errCopyToItself = resp.Errorf("ERR source and destination objects are the same")

// copying is one COPY command. It copies the value with its type and expiry time.
type copying struct {
	source, destination []byte
	database            int // of the destination, or -1 for the selected one
	replaces            bool

	copied Entry
}

func (c *copying) run(r Runner) resp.Reply {
	if c.database < 0 {
		c.database = r.Database()
	}
	if c.database == r.Database() && bytes.Equal(c.source, c.destination) {
		return errCopyToItself
	}
	if problem := r.CheckKey(c.database, c.destination); problem.Kind == resp.Error {
		return problem
	}
	if reply := r.Run(planStep(c.source, c.read)); reply.Kind == resp.Error {
		return reply
	}
	if !c.copied.Exists {
		return number(0)
	}
	return r.Run(planStep(c.destination, c.write))
}

// read returns the value as its reply, so that its memory counts against the limit for replies.
func (c *copying) read(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	entry.Encode()
	c.copied = *entry
	c.copied.members = nil
	return resp.Value(entry.Value)
}

func (c *copying) write(entry *Entry, _ [][]byte, now time.Time) resp.Reply {
	if entry.Exists && !c.replaces {
		return number(0)
	}
	next := c.copied
	next.Pages = entry.Pages
	if collection.IsPaged(next.ContentType) {
		source, problem := c.copied.decode(next.Type)
		if source == nil {
			return problem
		}
		next.members = &members{container: source.paged().Copy(next.Pages), kind: next.Type}
		next.Value = nil
	}
	*entry = next
	entry.Changed = true
	if !entry.ExpiresAt.IsZero() {
		entry.setExpiry(entry.ExpiresAt, now) // It may have passed since the read.
	}
	return number(1)
}

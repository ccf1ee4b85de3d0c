package command

import (
	"iter"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file lets an intersection or difference look members up in a paged input instead of listing it,
// so that its cost depends on the smallest or first input. All steps and Join run in one transaction.

// maxProbes limits the lookups of one command, for which all other clients of the database wait. The limit on
// reads does not, because it counts each page once.
const maxProbes = 1_000_000

// countProbes returns the number of lookups that combining the inputs takes.
func (o *combination) countProbes(inputs []resp.Reply) int64 {
	probed := int64(len(o.deferred))
	if probed == 0 {
		return 0
	}
	first := inputs[o.inputOrder(inputs)[0]]
	if first.Kind == resp.Integer {
		probed--
	}
	return probed * int64(o.lengthOf(first))
}

// deferPaged wraps the function that lists an input. For a paged input, it replies with an index into
// o.deferred instead.
func (o *combination) deferPaged(read ApplyFunc) ApplyFunc {
	return func(entry *Entry, args [][]byte, now time.Time) resp.Reply {
		isValid := entry.Type == collection.Set || entry.Type == collection.SortedSet && o.aggregate != nil
		if o.operation == union || !isValid || !collection.IsPaged(entry.ContentType) {
			return read(entry, args, now)
		}
		c, problem := entry.decode(entry.Type)
		if c == nil {
			return problem
		}
		o.deferred = append(o.deferred, c)
		return number(len(o.deferred) - 1)
	}
}

// lengthOf returns the number of members of an input.
func (o *combination) lengthOf(input resp.Reply) int {
	if input.Kind == resp.Integer {
		return o.deferred[input.Integer].Len()
	}
	return countListed(input)
}

// candidatesOf iterates over the first input. A paged one is read in the order in which other paged inputs find
// names fastest.
func (o *combination) candidatesOf(input resp.Reply) iter.Seq2[int, member] {
	if input.Kind != resp.Integer {
		return listed(input)
	}
	c := o.deferred[input.Integer]
	c.checkListed(c.Len())
	return func(yield func(int, member) bool) {
		for i, m := range c.paged().InNameOrder() {
			m.Score = c.inputScore(&m)
			if !yield(i, m) {
				return
			}
		}
	}
}

// finder returns the score of a name in an input.
type finder func(name []byte) (score float64, found bool)

func (o *combination) finderOf(input resp.Reply) finder {
	if input.Kind == resp.Integer {
		c := o.deferred[input.Integer]
		pages := c.paged().Finder()
		return func(name []byte) (float64, bool) {
			if m := pages.Get(name); m != nil {
				return c.inputScore(m), true
			}
			return 0, false
		}
	}
	list := membersOf(input)
	index := collection.NewIndex(len(list))
	for i := range list {
		index.Add(list, list[i].Name, i)
	}
	return func(name []byte) (float64, bool) {
		if at := index.Find(list, name); at >= 0 {
			return list[at].Score, true
		}
		return 0, false
	}
}

// inputScore returns the score with which a member of a set or sorted set is combined.
func (c *members) inputScore(m *member) float64 {
	if c.kind == collection.Set {
		return 1
	}
	return m.Score
}

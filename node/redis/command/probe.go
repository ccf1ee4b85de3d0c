package command

import (
	"time"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/redis/resp"
)

// This file lets an intersection or difference look members up in a paged input instead of listing it,
// so that its cost depends on the smallest or first input. Paged inputs exist only in atomic databases,
// where all steps and Join run in one transaction.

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
	switch input.Kind {
	case resp.Integer:
		return o.deferred[input.Integer].Len()
	case resp.Pairs:
		return len(input.Items) / 2
	}
	return len(input.Items)
}

// probe returns the members of the deferred input i with their weighted scores. Unless it is the first to
// be combined, it returns only those among candidates.
func (o *combination) probe(c *members, i int, isFirst bool, candidates []member) (list []member) {
	if isFirst {
		list = c.all()
	}
	for _, candidate := range candidates {
		if m := c.Get(candidate.Name); m != nil {
			list = append(list, *m)
		}
	}
	for j := range list {
		if c.kind == collection.Set {
			list[j].Score = 1
		}
		if o.weights != nil {
			list[j].Score *= o.weights[i]
		}
	}
	return list
}

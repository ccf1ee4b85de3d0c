package command

import (
	"bytes"
	"cmp"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file holds the unions, intersections and differences of sets and sorted sets. Like MGET, they read
// each key in its own step.

// operation is how sets are combined.
type operation uint8

const (
	union operation = iota
	intersection
	difference
)

// combination is a parsed command that combines sets.
type combination struct {
	operation
	// weights multiplies the scores of each input, and aggregate combines two scores. Both may be nil.
	weights   []float64
	aggregate func(a, b float64) float64

	withScores bool
	// isStored is set for the commands that end in STORE. They need the scores, and have no WITHSCORES.
	isStored bool
	// countOnly is set for SINTERCARD and ZINTERCARD. limit is their LIMIT, or 0.
	countOnly bool
	limit     int64

	// invalid is the error in the options. Redis reports a key of the wrong type first.
	invalid resp.Reply
	// deferred holds the paged inputs that were not listed.
	deferred []*members
}

// readScored returns the members of a set or sorted set, each followed by its score. The members of a set
// have the score 1.
func readScored(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	kind := collection.SortedSet
	if entry.Type == collection.Set {
		kind = collection.Set
	}
	return on(kind, func(c *members, _ [][]byte) resp.Reply {
		list := c.all()
		if kind == collection.Set {
			list = slices.Clone(list)
			for i := range list {
				list[i].Score = 1
			}
		}
		return scoresReply(resp.Pairs, list)
	})(entry, args, now)
}

// plan reads each key with read, which is SMEMBERS or readScored, and passes the result to reply.
func (o *combination) plan(keys [][]byte, read ApplyFunc, reply func([]member) resp.Reply) Plan {
	return Plan{Apply: o.deferPaged(read), Args: keys, Width: 1, Join: func(parts []resp.Reply) (joined resp.Reply) {
		defer recoverTooMany(&joined)
		if failure := firstError(parts); failure.Kind == resp.Error {
			return failure
		} else if o.invalid.Kind == resp.Error {
			return o.invalid
		}
		if o.countProbes(parts) > maxProbes {
			return resp.Errorf("%s the command needs more than %d lookups; combine fewer keys at a time",
				CodeTooLarge, maxProbes)
		}
		switch {
		case o.countOnly:
			return resp.Number(o.count(parts))
		case o.operation == union:
			return reply(o.unite(parts))
		}
		return reply(slices.Collect(o.filter(parts)))
	}}
}

// unite returns the members of a union in order of first appearance, reading the inputs in inputOrder.
func (o *combination) unite(inputs []resp.Reply) []member {
	total := 0
	for _, input := range inputs {
		total += o.lengthOf(input)
	}
	all := make([]member, 0, total)
	index := collection.NewIndex(total)
	for _, i := range o.inputOrder(inputs) {
		for _, m := range listed(inputs[i]) {
			m.Score = zeroIfNaN(o.weigh(i, m.Score))
			if at := index.Add(all, m.Name, len(all)); at == len(all) {
				all = append(all, m)
			} else if o.aggregate != nil {
				all[at].Score = zeroIfNaN(o.aggregate(all[at].Score, m.Score))
			}
		}
	}
	return all
}

// filter iterates over an intersection or difference. It looks each member of the first input in inputOrder up in the
// other inputs.
func (o *combination) filter(inputs []resp.Reply) iter.Seq[member] {
	order := o.inputOrder(inputs)
	finders := make([]finder, len(order)-1)
	for n, i := range order[1:] {
		finders[n] = o.finderOf(inputs[i])
	}
	return func(yield func(member) bool) {
	candidates:
		for _, m := range o.candidatesOf(inputs[order[0]]) {
			m.Score = zeroIfNaN(o.weigh(order[0], m.Score))
			for n, find := range finders {
				score, found := find(m.Name)
				if found != (o.operation == intersection) {
					continue candidates
				}
				if found && o.aggregate != nil { // as in Redis, a NaN among these scores is aggregated as it is
					m.Score = zeroIfNaN(o.aggregate(m.Score, o.weigh(order[n+1], score)))
				}
			}
			if !yield(m) {
				return
			}
		}
	}
}

// count returns the size of an intersection, and stops at the limit.
func (o *combination) count(inputs []resp.Reply) (n int64) {
	for range o.filter(inputs) {
		if n++; n == o.limit {
			break
		}
	}
	return n
}

// inputOrder returns the indexes of the inputs in the order in which they are combined. Like Redis, it
// starts with the smallest input when scores are aggregated, because the order affects rounding and ties.
// It also does so if that saves listing a paged input.
func (o *combination) inputOrder(inputs []resp.Reply) []int {
	order := make([]int, len(inputs))
	for i := range order {
		order[i] = i
	}
	if (o.aggregate != nil || o.deferred != nil) && o.operation != difference {
		slices.SortStableFunc(order, func(a, b int) int {
			return cmp.Compare(o.lengthOf(inputs[a]), o.lengthOf(inputs[b]))
		})
	}
	return order
}

// weigh returns the weighted score of a member of input i, which may be NaN.
func (o *combination) weigh(i int, score float64) float64 {
	if o.weights == nil {
		return score
	}
	return float64(score * o.weights[i]) // the conversion prevents a fused multiply-add, which rounds differently
}

// listed iterates over the members in a reply, which holds names, or pairs of names and scores.
func listed(input resp.Reply) iter.Seq2[int, member] {
	return func(yield func(int, member) bool) {
		for i := range countListed(input) {
			m := member{Name: input.Items[i].Text}
			if input.Kind == resp.Pairs {
				m.Name = input.Items[2*i].Text
				m.Score, _ = collection.ParseScore(input.Items[2*i+1].Text) // scoresReply has formatted it
			}
			if !yield(i, m) {
				return
			}
		}
	}
}

func countListed(input resp.Reply) int {
	if input.Kind == resp.Pairs {
		return len(input.Items) / 2
	}
	return len(input.Items)
}

// membersOf returns the members in a reply.
func membersOf(input resp.Reply) []member {
	list := make([]member, countListed(input))
	for i, m := range listed(input) {
		list[i] = m
	}
	return list
}

// zeroIfNaN follows Redis, for which infinity times zero and infinity minus infinity are zero.
func zeroIfNaN(score float64) float64 {
	if math.IsNaN(score) {
		return 0
	}
	return score
}

// planSetOperation returns the Plan function of SUNION, SINTER or SDIFF key [key ...].
func planSetOperation(op operation) planFunc {
	return func(args [][]byte) Plan {
		o := &combination{operation: op}
		return o.plan(args[1:], onSet(smembers), func(result []member) resp.Reply {
			return namesReply(resp.Set, inSetOrder(result))
		})
	}
}

// setKeys returns the keys of SINTERCARD.
func setKeys(args [][]byte) ([][]byte, resp.Reply) {
	n, ok := parseAtLeast(args[1], 1)
	switch {
	case !ok:
		return nil, errNumKeys
	case n > int64(len(args)-2):
		return nil, resp.Errorf("ERR Number of keys can't be greater than number of args")
	}
	return args[2 : 2+n], resp.Reply{}
}

// planSetCount plans SINTERCARD numkeys key [key ...] [LIMIT limit].
func planSetCount(args [][]byte) Plan {
	keys, problem := setKeys(args)
	o := &combination{operation: intersection, countOnly: true}
	if problem.Kind != resp.Error {
		problem = o.parse(args[2+len(keys):], len(keys))
	}
	if problem.Kind == resp.Error {
		return Plan{Reply: problem}
	}
	return o.plan(keys, onSet(smembers), nil)
}

// sortedSetKeys returns the keys of ZUNION and its variants.
func sortedSetKeys(args [][]byte) ([][]byte, resp.Reply) {
	n, ok := parseInteger(args[1])
	switch {
	case !ok:
		return nil, errNotInteger
	case n < 1:
		return nil, resp.Errorf("ERR at least 1 input key is needed for '%s' command", bytes.ToLower(args[0]))
	case n > int64(len(args)-2):
		return nil, errSyntax
	}
	return args[2 : 2+n], resp.Reply{}
}

// planSortedSetOperation returns the Plan function of ZUNION, ZINTER, ZDIFF or ZINTERCARD numkeys key
// [key ...] [option ...].
func planSortedSetOperation(preset combination) planFunc {
	return func(args [][]byte) Plan {
		keys, problem := sortedSetKeys(args)
		if problem.Kind == resp.Error {
			return Plan{Reply: problem}
		}
		o := preset
		o.aggregate = aggregates["sum"]
		o.invalid = o.parse(args[2+len(keys):], len(keys))
		return o.plan(keys, readScored, func(result []member) resp.Reply {
			slices.SortFunc(result, collection.Compare)
			if o.withScores || o.isStored {
				return scoresReply(resp.Pairs, result)
			}
			return namesReply(resp.Array, result)
		})
	}
}

// aggregates holds the values of AGGREGATE. Unlike math.Min and math.Max, Redis treats 0 and -0 as equal
// and keeps the first.
var aggregates = map[string]func(a, b float64) float64{
	"sum": func(a, b float64) float64 { return a + b },
	"min": func(a, b float64) float64 { return replaceIf(b < a, a, b) },
	"max": func(a, b float64) float64 { return replaceIf(b > a, a, b) },
}

// replaceIf returns b if isBetter is set, and otherwise a. Unlike min and max, it keeps a if b is NaN or
// the other zero.
func replaceIf(isBetter bool, a, b float64) float64 {
	if isBetter {
		return b
	}
	return a
}

// parse parses [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES] or [LIMIT limit], as far as they
// apply to the operation.
func (o *combination) parse(args [][]byte, inputs int) resp.Reply {
	combinesScores := o.operation != difference && !o.countOnly
	for len(args) > 0 {
		var ok bool
		switch option := args[0]; {
		case combinesScores && isOption(option, "weights") && len(args) > inputs:
			o.weights = make([]float64, inputs)
			for i := range o.weights {
				o.weights[i], ok = collection.ParseScore(args[1+i])
				if !ok {
					return resp.Errorf("ERR weight value is not a float")
				}
			}
			args = args[1+inputs:]
		case combinesScores && isOption(option, "aggregate") && len(args) > 1:
			o.aggregate, ok = aggregates[lowerName(args[1])]
			if !ok {
				return errSyntax
			}
			args = args[2:]
		case !o.countOnly && !o.isStored && isOption(option, "withscores"):
			o.withScores = true
			args = args[1:]
		case o.countOnly && isOption(option, "limit") && len(args) > 1:
			o.limit, ok = parseAtLeast(args[1], 0)
			if !ok {
				return resp.Errorf("ERR LIMIT can't be negative")
			}
			args = args[2:]
		default:
			return errSyntax
		}
	}
	return resp.Reply{}
}

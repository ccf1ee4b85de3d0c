package command

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/redis/resp"
)

// This file holds the unions, intersections and differences of sets and sorted sets. Like MGET, they read
// each key in its own step, so the result is a snapshot of all keys only in an atomic database.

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
		if failure, _ := firstError(parts); failure.Kind == resp.Error {
			return failure
		} else if o.invalid.Kind == resp.Error {
			return o.invalid
		}
		if o.countProbes(parts) > maxProbes {
			return resp.Errorf("%s the command needs more than %d lookups; combine fewer keys at a time",
				CodeTooLarge, maxProbes)
		}
		result := o.combine(parts)
		if o.countOnly {
			return resp.Number(min(int64(len(result)), cmp.Or(o.limit, math.MaxInt64)))
		}
		return reply(result)
	}}
}

// combine returns the members of the result in order of first appearance, reading the inputs in inputOrder.
func (o *combination) combine(inputs []resp.Reply) []member {
	var all []member
	var occurrences []int
	positions := make(map[string]int)
	for i, input := range o.inputOrder(inputs) {
		list := o.membersOf(inputs[input], input)
		if inputs[input].Kind == resp.Integer {
			list = o.probe(o.deferred[inputs[input].Integer], input, i == 0, all)
		}
		for _, m := range list {
			if i == 0 || o.operation == union { // as in Redis, an intersection aggregates the other scores as they are
				m.Score = zeroIfNaN(m.Score)
			}
			if at, found := positions[string(m.Name)]; found {
				occurrences[at]++
				if o.aggregate != nil {
					all[at].Score = zeroIfNaN(o.aggregate(all[at].Score, m.Score))
				}
			} else if i == 0 || o.operation == union {
				positions[string(m.Name)] = len(all)
				all = append(all, m)
				occurrences = append(occurrences, 1)
			}
		}
	}
	result := all[:0]
	for i, m := range all {
		if o.operation == union || o.operation == intersection && occurrences[i] == len(inputs) ||
			o.operation == difference && occurrences[i] == 1 {
			result = append(result, m)
		}
	}
	return result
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

// membersOf returns the members in the reply for input i, with their weighted scores, which may be NaN.
func (o *combination) membersOf(input resp.Reply, i int) (list []member) {
	if input.Kind != resp.Pairs {
		for _, item := range input.Items {
			list = append(list, member{Name: item.Text})
		}
		return list
	}
	for pair := range slices.Chunk(input.Items, 2) {
		score, _ := collection.ParseScore(pair[1].Text) // scoreReply has formatted it
		if o.weights != nil {
			score *= o.weights[i]
		}
		list = append(list, member{Name: pair[0].Text, Score: score})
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
func planSetOperation(op operation) func(*Env, [][]byte) Plan {
	return func(_ *Env, args [][]byte) Plan {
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
func planSetCount(_ *Env, args [][]byte) Plan {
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
func planSortedSetOperation(preset combination) func(*Env, [][]byte) Plan {
	return func(_ *Env, args [][]byte) Plan {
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
			o.aggregate, ok = aggregates[string(bytes.ToLower(args[1]))]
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

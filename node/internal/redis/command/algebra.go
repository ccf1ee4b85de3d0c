package command

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file holds the unions, intersections and differences of sets and sorted sets.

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
	// weights multiplies the scores of each input, and may be nil. aggregate combines two scores. It is nil for the
	// commands on sets, which accept no sorted sets.
	weights   []float64
	aggregate func(a, b float64) float64

	withScores bool
	// isStored is set for the commands that end in STORE, which have no WITHSCORES.
	isStored bool
	// countOnly is set for SINTERCARD and ZINTERCARD. limit is their LIMIT, or 0.
	countOnly bool
	limit     int64

	// invalid is the error in the options. Redis reports a key of the wrong type first.
	invalid resp.Reply
	inputs  []input
}

// run combines count keys. It stores the result if isStored is set, and replies with it otherwise.
func (o *combination) run(tx Tx, count int) (reply resp.Reply) {
	defer recoverTooMany(&reply)
	if problem := unlessFailed(o.invalid, o.readInputs(tx, count)); problem.Kind == resp.Error {
		return problem
	}
	o.orderInputs()
	if problem := checkProbes(o.inputs); problem.Kind == resp.Error {
		return problem
	}
	var result []member
	switch {
	case o.countOnly:
		return resp.Number(o.count())
	case o.operation == union:
		result = o.unite()
	default:
		result = slices.Collect(o.filter)
	}
	kind := collection.Set
	if o.aggregate == nil {
		result = inSetOrder(result)
	} else {
		kind = collection.SortedSet
		slices.SortFunc(result, collection.Compare)
	}
	switch {
	case o.isStored:
		return storeMembers(tx, kind, result)
	case kind == collection.Set:
		return namesReply(resp.Set, result)
	case o.withScores:
		return scoresReply(resp.Pairs, result)
	}
	return namesReply(resp.Array, result)
}

// firstInput returns the index of the first key that the command reads.
func (o *combination) firstInput() int {
	if o.isStored {
		return resultKey + 1
	}
	return 0
}

// readInputs reads count keys, even if some fail, and returns the first error.
func (o *combination) readInputs(tx Tx, count int) (failure resp.Reply) {
	if problem := tx.CheckKeys(); problem.Kind == resp.Error {
		return problem
	}
	o.inputs = make([]input, 0, count)
	read := o.readInput
	size := int64(0)
	for i := range count {
		reply := tx.Apply(o.firstInput()+i, read, nil)
		if size += ReplySize(reply) + reply.Integer; i > 0 && size > maxStepBytes {
			return errTooMuchData
		}
		failure = unlessFailed(reply, failure)
	}
	return failure
}

// readInput adds a key to the inputs, and replies with the size of the members that it has listed.
func (o *combination) readInput(entry *Entry, _ [][]byte, _ time.Time) (reply resp.Reply) {
	defer recoverTooMany(&reply)
	kind := collection.Set
	if o.aggregate != nil && entry.Type != collection.Set {
		kind = collection.SortedSet
	}
	if entry.Exists && entry.Type != kind {
		return errWrongType
	}
	c, problem := entry.decode(kind)
	if c == nil {
		return problem
	}
	in := input{members: c, weight: 1, isProbed: o.operation != union && c.paged() != nil}
	if o.weights != nil {
		in.weight = o.weights[len(o.inputs)]
	}
	if !in.isProbed {
		in.listed = c.all()
	}
	if o.aggregate == nil {
		in.listed = inSetOrder(in.listed)
	}
	o.inputs = append(o.inputs, in)
	return resp.Number(in.listedBytes(o.aggregate != nil))
}

// orderInputs puts the inputs in the order in which they are combined. Like Redis, it starts with the smallest input
// when scores are aggregated, because the order affects rounding and ties. It also does so if that saves listing a
// paged input.
func (o *combination) orderInputs() {
	isProbed := func(in input) bool { return in.isProbed }
	if o.operation != difference && (o.aggregate != nil || slices.ContainsFunc(o.inputs, isProbed)) {
		slices.SortStableFunc(o.inputs, func(a, b input) int { return cmp.Compare(a.Len(), b.Len()) })
	}
}

// unite returns the members of a union in order of first appearance.
func (o *combination) unite() []member {
	total := 0
	for _, in := range o.inputs {
		total += len(in.listed)
	}
	all := make([]member, 0, total)
	index := collection.NewIndex(total)
	for _, in := range o.inputs {
		for _, m := range in.listed {
			m.Score = zeroIfNaN(in.weigh(&m))
			if at := index.Add(all, m.Name, len(all)); at == len(all) {
				all = append(all, m)
			} else if o.aggregate != nil {
				all[at].Score = zeroIfNaN(o.aggregate(all[at].Score, m.Score))
			}
		}
	}
	return all
}

// filter iterates over an intersection or difference. It looks each member of the first input up in the others.
func (o *combination) filter(yield func(member) bool) {
	others := o.inputs[1:]
	finders := make([]func([]byte) *member, len(others))
	for i := range others {
		finders[i] = others[i].finder()
	}
candidates:
	for _, m := range o.inputs[0].candidates() {
		m.Score = zeroIfNaN(o.inputs[0].weigh(&m))
		for i, find := range finders {
			other := find(m.Name)
			if (other != nil) != (o.operation == intersection) {
				continue candidates
			}
			if other != nil && o.aggregate != nil { // as in Redis, a NaN among these scores is aggregated as it is
				m.Score = zeroIfNaN(o.aggregate(m.Score, others[i].weigh(other)))
			}
		}
		if !yield(m) {
			return
		}
	}
}

// count returns the size of an intersection, and stops at the limit.
func (o *combination) count() (n int64) {
	for range o.filter {
		if n++; n == o.limit {
			break
		}
	}
	return n
}

// zeroIfNaN follows Redis, for which infinity times zero and infinity minus infinity are zero.
func zeroIfNaN(score float64) float64 {
	if math.IsNaN(score) {
		return 0
	}
	return score
}

// ofSets executes SUNION, SINTER or SDIFF key [key ...], or a variant that stores the result in its first key. Like
// ofSortedSets, it works on a copy of o, so that all calls can share the one in the registry.
func (o combination) ofSets(tx Tx, args [][]byte) resp.Reply {
	return o.run(tx, len(args)-1-o.firstInput())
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

// sinterCard executes SINTERCARD numkeys key [key ...] [LIMIT limit].
func sinterCard(tx Tx, args [][]byte) resp.Reply {
	keys, problem := setKeys(args)
	o := &combination{operation: intersection, countOnly: true}
	if problem.Kind != resp.Error {
		problem = o.parse(args[2+len(keys):], len(keys))
	}
	if problem.Kind == resp.Error {
		return problem
	}
	return o.run(tx, len(keys))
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

// ofSortedSets executes ZUNION, ZINTER, ZDIFF or ZINTERCARD numkeys key [key ...] [option ...], or a variant that has
// a destination before numkeys.
func (o combination) ofSortedSets(tx Tx, args [][]byte) resp.Reply {
	if o.isStored {
		args = withoutDestination(args)
	}
	keys, problem := sortedSetKeys(args)
	if problem.Kind == resp.Error {
		return problem
	}
	o.aggregate = aggregates["sum"]
	o.invalid = o.parse(args[2+len(keys):], len(keys))
	return o.run(tx, len(keys))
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
			aggregate, isKnown := aggregates[lowerName(args[1])]
			if !isKnown {
				return errSyntax
			}
			o.aggregate = aggregate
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

package command

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/protocol7/snakes/node/glob"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// This file holds the commands and replies that several types of collection share.

var (
	null      = resp.Reply{Kind: resp.Null}
	nullArray = resp.Reply{Kind: resp.NullArray}
)

func number(n int) resp.Reply { return resp.Number(int64(n)) }

func scoreReply(score float64) resp.Reply {
	return resp.Reply{Kind: resp.Double, Text: collection.AppendScore(nil, score)}
}

// namesReply returns the names of members as an array or a set.
func namesReply(kind resp.Kind, list []member) resp.Reply {
	items := make([]resp.Reply, len(list))
	for i := range list {
		items[i].Kind = resp.Bulk
		items[i].Text = list[i].Name
	}
	return resp.Reply{Kind: kind, Items: items}
}

// valuesReply returns the fields of a hash, each followed by its value.
func valuesReply(kind resp.Kind, list []member) resp.Reply {
	items := make([]resp.Reply, 2*len(list))
	for i := range list {
		items[2*i].Kind = resp.Bulk
		items[2*i].Text = list[i].Name
		items[2*i+1].Kind = resp.Bulk
		items[2*i+1].Text = list[i].Value
	}
	return resp.Reply{Kind: kind, Items: items}
}

// scoresReply returns the members of a sorted set, each followed by its score.
func scoresReply(kind resp.Kind, list []member) resp.Reply {
	items := make([]resp.Reply, 2*len(list))
	const typicalScore = 8
	texts := make([]byte, 0, typicalScore*len(list))
	for i := range list {
		start := len(texts)
		texts = collection.AppendScore(texts, list[i].Score)
		items[2*i].Kind = resp.Bulk
		items[2*i].Text = list[i].Name
		items[2*i+1].Kind = resp.Double
		items[2*i+1].Text = slices.Clip(texts[start:])
	}
	return resp.Reply{Kind: kind, Items: items}
}

// firstName returns the name of the first member, or null if there is none.
func firstName(list []member) resp.Reply {
	if len(list) == 0 {
		return null
	}
	return resp.Value(list[0].Name)
}

// countMembers executes HLEN, SCARD, ZCARD and LLEN key.
func countMembers(c *members, _ [][]byte) resp.Reply { return number(c.Len()) }

// removeMembers executes HDEL, SREM and ZREM key name [name ...].
func removeMembers(c *members, args [][]byte) resp.Reply {
	var positions []int
	for _, name := range args[2:] {
		if at := c.Find(name); at >= 0 {
			positions = append(positions, at)
		}
	}
	return number(c.removeAt(positions))
}

// describeFunc returns the reply about one member, which is nil if it does not exist.
type describeFunc func(m *member) resp.Reply

func isPresent(m *member) resp.Reply { return resp.OneIf(m != nil) }

// lookUp returns the handler of a command such as HGET key name.
func lookUp(describe describeFunc) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply { return describe(c.Get(args[2])) }
}

// lookUpEach returns the handler of a command such as HMGET key name [name ...].
func lookUpEach(describe describeFunc) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		items := make([]resp.Reply, len(args)-2)
		get := c.Get
		if p := c.paged(); p != nil {
			get = p.Finder().Get
		}
		for i, name := range args[2:] {
			items[i] = describe(get(name))
		}
		return resp.List(items...)
	}
}

// maxRepeats limits a negative count of SRANDMEMBER and its variants, because the size of the collection
// does not bound that reply.
const maxRepeats = 100_000

// randomMembers executes HRANDFIELD key [count [WITHVALUES]], SRANDMEMBER key [count] and ZRANDMEMBER key
// [count [WITHSCORES]]. A negative count allows repeats.
func randomMembers(c *members, args [][]byte) resp.Reply {
	switch {
	case len(args) == 2:
		return firstName(c.at(c.sample(1)))
	case len(args) > 3 && c.kind == collection.Set:
		return errSyntax
	}
	count, problem := parseNegatable(args[2])
	option := "withvalues"
	pairs := valuesReply
	if c.kind == collection.SortedSet {
		option = "withscores"
		pairs = scoresReply
	}
	switch {
	case problem.Kind == resp.Error:
		return problem
	case len(args) > 4, len(args) == 4 && !isOption(args[3], option):
		return errSyntax
	case len(args) == 4 && max(count, -count) > math.MaxInt64/2:
		return resp.Errorf("ERR value is out of range")
	case count < -maxRepeats && c.Len() > 0:
		return resp.Errorf("%s value is out of range: a negative count is limited to %d members",
			CodeTooLarge, maxRepeats)
	case len(args) == 4:
		return pairs(resp.Pairs, c.at(c.sample(count)))
	}
	return namesReply(resp.Array, c.at(c.sample(count)))
}

// sample returns up to count distinct random positions, or -count positions that may repeat.
func (c *members) sample(count int64) (positions []int) {
	length := c.Len()
	if count > 1 {
		n := int(min(count, int64(length)))
		c.checkListed(n)
		return distinctBelow(length, n)
	}
	for n := max(count, -count); n > 0 && length > 0; n-- {
		positions = append(positions, rand.IntN(length))
	}
	return positions
}

// distinctBelow returns the first count numbers of a random permutation, in time proportional to count.
func distinctBelow(limit, count int) []int {
	numbers := make([]int, count)
	moved := make(map[int]int, count) // by position: the number there minus the position
	for i := range numbers {
		j := i + rand.IntN(limit-i)
		numbers[i] = j + moved[j]
		moved[j] = i + moved[i] - j
	}
	return numbers
}

// at returns a copy of the members at the given positions.
func (c *members) at(positions []int) []member {
	list := make([]member, len(positions))
	for i, at := range positions {
		list[i] = c.memberAt(at)
	}
	return list
}

// Matching can take as many steps as the product of the two lengths. A scan fails after maxMatchSteps
// plus two steps for each byte of the names, which is enough for any simple pattern. A pattern that is
// longer than maxShortPattern is rejected in advance if it could need more than maxMatchSteps.
const (
	maxShortPattern = 256
	maxMatchSteps   = 1 << 26
)

// scanMembers executes HSCAN, SSCAN and ZSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES | NOSCORES].
func scanMembers(c *members, args [][]byte) resp.Reply {
	cursor, err := strconv.ParseUint(string(args[2]), 10, 64)
	if err != nil {
		return errInvalidCursor
	}
	o, problem := parseScanOptions(args[3:], c.kind)
	if problem.Kind == resp.Error && c.entry.Exists { // Redis ignores the options for a missing key
		return problem
	}
	list, next := c.Scan(cursor, o.count)
	if len(o.pattern) > maxShortPattern && int64(len(o.pattern))*collection.Size(c.kind, list...) > maxMatchSteps {
		return resp.Errorf("%s the pattern is too long for a %s of this size; use at most %d bytes",
			CodeTooLarge, c.kind, maxShortPattern)
	}
	if o.pattern != nil {
		var ok bool
		if list, ok = matching(list, o.pattern); !ok {
			return resp.Errorf("%s the pattern is too expensive for a %s of this size; use a simpler one",
				CodeTooLarge, c.kind)
		}
	}
	var page resp.Reply
	switch {
	case c.kind == collection.Set:
		page = namesReply(resp.Array, inSetOrder(list))
	case o.namesOnly:
		page = namesReply(resp.Array, list)
	case c.kind == collection.Hash:
		page = valuesReply(resp.Array, list)
	default:
		page = scoresReply(resp.Array, list)
		for i := range page.Items {
			page.Items[i].Kind = resp.Bulk // even in RESP3
		}
	}
	return resp.List(bulk(strconv.FormatUint(next, 10)), page)
}

// matching returns the members whose names match a pattern, or false if that takes too many steps.
func matching(list []member, source []byte) (matches []member, ok bool) {
	longest := 0
	budget := int64(maxMatchSteps)
	for i := range list {
		longest = max(longest, len(list[i].Name))
		budget += 2 * int64(len(list[i].Name))
	}
	pattern := glob.Compile(source, longest)
	for i := range list {
		if pattern.MatchWithin(list[i].Name, &budget) {
			matches = append(matches, list[i])
		}
	}
	return matches, budget >= 0
}

// The default limits of Redis's compact encodings.
const (
	maxIntsetMembers   = 512
	maxListpackFields  = 512
	maxListpackMembers = 128
	maxListpackString  = 64
	maxListpackBytes   = 8 << 10
)

// isIntset reports whether Redis would store these members of a set as sorted integers.
func isIntset(list []member) bool {
	return len(list) <= maxIntsetMembers && !slices.ContainsFunc(list, func(m member) bool {
		_, ok := parseInteger(m.Name)
		return !ok
	})
}

// inSetOrder sorts a small set of integers, because applications have come to expect that from Redis.
func inSetOrder(list []member) []member {
	if !isIntset(list) {
		return list
	}
	sorted := slices.Clone(list)
	slices.SortFunc(sorted, func(a, b member) int {
		x, _ := parseInteger(a.Name)
		y, _ := parseInteger(b.Name)
		return cmp.Compare(x, y)
	})
	return sorted
}

// encoding returns the encoding that Redis would choose for these members.
func (c *members) encoding() string {
	list := c.Slice(0, min(c.Len(), maxListpackFields+1))
	hasLongString := slices.ContainsFunc(list, func(m member) bool {
		return max(len(m.Name), len(m.Value)) > maxListpackString
	})
	switch {
	case c.kind == collection.Stream:
		return "stream"
	case c.kind == collection.List && c.storedBytes() > maxListpackBytes:
		return "quicklist"
	case c.kind == collection.Set && isIntset(list):
		return "intset"
	case c.kind == collection.Hash && (hasLongString || c.Len() > maxListpackFields),
		c.kind == collection.Set && (hasLongString || c.Len() > maxListpackMembers):
		return "hashtable"
	case c.kind == collection.SortedSet && (hasLongString || c.Len() > maxListpackMembers):
		return "skiplist"
	}
	return "listpack"
}

// parseAtLeast parses an integer that must not be below least.
func parseAtLeast(text []byte, least int64) (int64, bool) {
	n, ok := parseInteger(text)
	return n, ok && n >= least
}

// parseNegatable parses an integer whose sign selects a mode, so that its negation must not overflow.
func parseNegatable(text []byte) (int64, resp.Reply) {
	n, ok := parseInteger(text)
	switch {
	case !ok:
		return 0, errNotInteger
	case n == math.MinInt64:
		return 0, resp.Errorf("ERR value is out of range, value must between %d and %d",
			int64(-math.MaxInt64), int64(math.MaxInt64))
	}
	return n, resp.Reply{}
}

// parsePopCount parses the optional count of LPOP, SPOP, ZPOPMIN and their variants. The default is 1.
func parsePopCount(args [][]byte) (int64, resp.Reply) {
	switch {
	case len(args) == 2:
		return 1, resp.Reply{}
	case len(args) > 3:
		return 0, errSyntax
	}
	count, ok := parseAtLeast(args[2], 0)
	if !ok {
		return 0, resp.Errorf("ERR value is out of range, must be positive")
	}
	return count, resp.Reply{}
}

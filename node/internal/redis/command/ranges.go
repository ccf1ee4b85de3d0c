package command

import (
	"bytes"
	"cmp"
	"math"
	"strconv"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// rangeKind is what the bounds of a range in a sorted set refer to.
type rangeKind uint8

const (
	byRank rangeKind = iota + 1
	byScore
	byLex
)

// bound is one end of a range of scores or names.
type bound struct {
	// compare returns the sign of the member minus the bound.
	compare     func(m member) int
	isExclusive bool
}

// parseScoreBound parses a score, which is exclusive after "(".
func parseScoreBound(text []byte) (bound, bool) {
	text, isExclusive := bytes.CutPrefix(text, []byte("("))
	score, ok := collection.ParseScore(text)
	if !ok { // unlike a score, a bound may be empty or out of range
		var err error
		score, err = strconv.ParseFloat(string(text), 64)
		ok = len(text) == 0 || math.IsInf(score, 0) || err == nil && score == 0
	}
	return bound{func(m member) int { return cmp.Compare(m.Score, score) }, isExclusive}, ok
}

// parseNameBound parses "[name", "(name", or "-" and "+" for the lowest and the highest name.
func parseNameBound(text []byte) (bound, bool) {
	switch {
	case string(text) == "-":
		return bound{compare: func(member) int { return 1 }}, true
	case string(text) == "+":
		return bound{compare: func(member) int { return -1 }}, true
	case len(text) == 0 || text[0] != '(' && text[0] != '[':
		return bound{}, false
	}
	return bound{func(m member) int { return bytes.Compare(m.Name, text[1:]) }, text[0] == '('}, true
}

// between returns the bounds of the slice of members from low to high, or an error reply. As in Redis, a
// range of names is meaningful only if all scores are equal.
func (c *members) between(kind rangeKind, low, high []byte) (from, to int, problem resp.Reply) {
	if kind == byRank {
		from, to, ok := c.parseSpan(low, high)
		if !ok {
			return 0, 0, errNotInteger
		}
		return from, to, resp.Reply{}
	}
	parse := parseScoreBound
	message := "ERR min or max is not a float"
	if kind == byLex {
		parse = parseNameBound
		message = "ERR min or max not valid string range item"
	}
	lower, isLowerValid := parse(low)
	upper, isUpperValid := parse(high)
	if !isLowerValid || !isUpperValid {
		return 0, 0, resp.Errorf("%s", message)
	}
	firstAbove := func(b bound, orEqual bool) int {
		return c.Search(func(m member) bool {
			sign := b.compare(m)
			return sign > 0 || sign == 0 && orEqual
		})
	}
	from = firstAbove(lower, !lower.isExclusive)
	return from, max(from, firstAbove(upper, upper.isExclusive)), resp.Reply{}
}

// countRange returns the handler of ZCOUNT or ZLEXCOUNT key min max.
func countRange(kind rangeKind) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		from, to, problem := c.between(kind, args[2], args[3])
		return unlessFailed(number(to-from), problem)
	}
}

// deleteRange returns the handler of ZREMRANGEBYRANK, ZREMRANGEBYSCORE or ZREMRANGEBYLEX key min max.
func deleteRange(kind rangeKind) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		from, to, problem := c.between(kind, args[2], args[3])
		if problem.Kind == resp.Error {
			return problem
		}
		c.removeRange(from, to)
		return number(to - from)
	}
}

// rangeQuery holds the options of ZRANGE.
type rangeQuery struct {
	kind                  rangeKind
	isReverse, withScores bool
	// isStored is set for ZRANGESTORE, which has no WITHSCORES.
	isStored bool
	// offset and count are the arguments of LIMIT. A negative count means all.
	offset, count int64
}

// parse adds the options in args. BYSCORE, BYLEX and REV are valid only if q has no kind yet.
func (q *rangeQuery) parse(args [][]byte) resp.Reply {
	isGeneric := q.kind == 0
	for q.count = -1; len(args) > 0; args = args[1:] {
		switch option := args[0]; {
		case isOption(option, "withscores") && !q.isStored:
			q.withScores = true
		case isOption(option, "limit") && len(args) > 2:
			var isOffsetValid, isCountValid bool
			q.offset, isOffsetValid = parseInteger(args[1])
			q.count, isCountValid = parseInteger(args[2])
			if !isOffsetValid || !isCountValid {
				return errNotInteger
			}
			args = args[2:]
		case isOption(option, "rev") && isGeneric && !q.isReverse:
			q.isReverse = true
		case isOption(option, "byscore") && q.kind == 0:
			q.kind = byScore
		case isOption(option, "bylex") && q.kind == 0:
			q.kind = byLex
		default:
			return errSyntax
		}
	}
	q.kind = cmp.Or(q.kind, byRank)
	switch {
	case q.kind == byRank && q.count != -1:
		return resp.Errorf("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	case q.kind == byLex && q.withScores:
		return resp.Errorf("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	}
	return resp.Reply{}
}

// limit applies LIMIT and the direction to a range of members.
func (q *rangeQuery) limit(c *members, from, to int) []member {
	switch {
	case q.kind == byRank:
	case q.offset < 0 || q.offset >= int64(to-from):
		return nil
	case q.isReverse:
		to -= int(q.offset)
	default:
		from += int(q.offset)
	}
	count := q.count
	if count < 0 {
		count = math.MaxInt64
	}
	return c.take(from, to, count, side(q.isReverse))
}

// selectMembers returns a copy of the members that the arguments of ZRANGE select, or an error reply.
func (q *rangeQuery) selectMembers(c *members, args [][]byte) ([]member, resp.Reply) {
	if problem := q.parse(args[4:]); problem.Kind == resp.Error {
		return nil, problem
	}
	low := args[2]
	high := args[3]
	if q.isReverse && q.kind != byRank {
		low, high = high, low
	}
	from, to, problem := c.between(q.kind, low, high)
	if problem.Kind == resp.Error {
		return nil, problem
	}
	if q.isReverse && q.kind == byRank {
		from, to = to, from
		from = c.Len() - from
		to = c.Len() - to
	}
	return q.limit(c, from, to), resp.Reply{}
}

// zrange returns the handler of ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count]
// [WITHSCORES], or of an older variant whose name implies the options in preset.
func zrange(preset rangeQuery) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		q := preset
		list, problem := q.selectMembers(c, args)
		switch {
		case problem.Kind == resp.Error:
			return problem
		case q.withScores:
			return scoresReply(resp.Pairs, list)
		}
		return namesReply(resp.Array, list)
	}
}

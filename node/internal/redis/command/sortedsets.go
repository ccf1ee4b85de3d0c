package command

import (
	"math"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// addOptions holds the options of ZADD.
type addOptions struct {
	// absent is NX, present is XX, greater is GT and less is LT.
	absent, present, greater, less bool
	// countChanged is CH and increment is INCR.
	countChanged, increment bool
}

// parseAddOptions parses the options at the start of args, and returns the remaining arguments.
func parseAddOptions(args [][]byte) (o addOptions, rest [][]byte) {
	for i, arg := range args {
		switch {
		case isOption(arg, "nx"):
			o.absent = true
		case isOption(arg, "xx"):
			o.present = true
		case isOption(arg, "gt"):
			o.greater = true
		case isOption(arg, "lt"):
			o.less = true
		case isOption(arg, "ch"):
			o.countChanged = true
		case isOption(arg, "incr"):
			o.increment = true
		default:
			return o, args[i:]
		}
	}
	return o, nil
}

// allow reports whether a member may get the score next. current is its score if it exists.
func (o addOptions) allow(exists bool, current, next float64) bool {
	if !exists {
		return !o.present
	}
	return !(o.absent || o.greater && next <= current || o.less && next >= current)
}

// zadd executes ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...].
func zadd(c *members, args [][]byte) resp.Reply { return c.addScores(parseAddOptions(args[2:])) }

// zincrBy executes ZINCRBY key increment member.
func zincrBy(c *members, args [][]byte) resp.Reply {
	return c.addScores(addOptions{increment: true}, args[2:])
}

// addScores validates and applies pairs of a score and a name.
func (c *members) addScores(o addOptions, pairs [][]byte) resp.Reply {
	switch {
	case len(pairs) == 0 || len(pairs)%2 != 0:
		return errSyntax
	case o.absent && o.present:
		return resp.Errorf("ERR XX and NX options at the same time are not compatible")
	case o.absent && (o.greater || o.less), o.greater && o.less:
		return resp.Errorf("ERR GT, LT, and/or NX options at the same time are not compatible")
	case o.increment && len(pairs) > 2:
		return resp.Errorf("ERR INCR option supports a single increment-element pair")
	}
	batch := make([]member, 0, len(pairs)/2)
	for pair := range slices.Chunk(pairs, 2) {
		score, ok := collection.ParseScore(pair[0])
		if !ok {
			return errNotFloat
		}
		batch = append(batch, member{Name: pair[1], Score: score})
	}
	if o.increment {
		return c.incrementScore(o, batch[0])
	}
	return c.setScores(o, batch)
}

func (c *members) scoreOf(name []byte) (score float64, exists bool) {
	if m := c.Get(name); m != nil {
		return m.Score, true
	}
	return 0, false
}

func (c *members) setScores(o addOptions, batch []member) resp.Reply {
	var changes []member
	pending := make(map[string]float64) // a name may occur several times
	for _, m := range batch {
		current, exists := pending[string(m.Name)]
		if !exists {
			current, exists = c.scoreOf(m.Name)
		}
		if o.allow(exists, current, m.Score) && (!exists || m.Score != current) {
			m.Score = withoutNegativeZero(m.Score)
			changes = append(changes, m)
			pending[string(m.Name)] = m.Score
		}
	}
	reply := c.add(changes...)
	if o.countChanged && reply.Kind != resp.Error {
		return number(len(changes))
	}
	return reply
}

func (c *members) incrementScore(o addOptions, m member) resp.Reply {
	current, exists := c.scoreOf(m.Name)
	if exists {
		m.Score += current
	}
	switch {
	case !o.allow(exists, current, m.Score):
		return null
	case math.IsNaN(m.Score):
		return resp.Errorf("ERR resulting score is not a number (NaN)")
	case !exists || m.Score != current:
		return unlessFailed(scoreReply(m.Score), c.add(member{Name: m.Name, Score: withoutNegativeZero(m.Score)}))
	}
	return scoreReply(m.Score)
}

// withoutNegativeZero follows Redis, which stores -0 as 0 in all but large sorted sets.
func withoutNegativeZero(score float64) float64 {
	if score == 0 {
		return 0
	}
	return score
}

func memberScore(m *member) resp.Reply {
	if m == nil {
		return null
	}
	return scoreReply(m.Score)
}

// rankFrom returns the handler of ZRANK or ZREVRANK key member [WITHSCORE].
func rankFrom(start side) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		at := c.Find(args[2])
		withScore := len(args) == 4
		rank := at
		if start == right {
			rank = c.Len() - 1 - at
		}
		switch {
		case len(args) > 4:
			return wrongArityOf(args)
		case withScore && !isOption(args[3], "withscore"):
			return errSyntax
		case withScore && at < 0:
			return nullArray
		case withScore:
			return resp.List(number(rank), scoreReply(c.memberAt(at).Score))
		case at < 0:
			return null
		}
		return number(rank)
	}
}

// popScored returns the handler of ZPOPMIN or ZPOPMAX key [count].
func popScored(from side) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		count, problem := parsePopCount(args)
		switch {
		case problem.Kind == resp.Error:
			return problem
		case len(args) == 2:
			return scoresReply(resp.Array, c.pop(1, from))
		}
		return scoresReply(resp.Pairs, c.pop(count, from))
	}
}

// nestedScoresReply returns an array with a pair of name and score for each member, even in RESP2.
func nestedScoresReply(list []member) resp.Reply {
	return scoresReply(resp.Pairs, list).Nested()
}

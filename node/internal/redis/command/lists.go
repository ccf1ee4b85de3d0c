package command

import (
	"bytes"
	"slices"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// side is an end of a list or sorted set.
type side bool

const (
	left  side = false // the head of a list, or the lowest score
	right side = true
)

// insert inserts elements into a list, and returns its new length or an error reply.
func (c *members) insert(at int, elements ...member) resp.Reply {
	if problem, ok := c.admit(elements); !ok {
		return problem
	}
	c.Insert(at, elements...)
	c.commit()
	return number(c.Len())
}

// push returns the handler of LPUSH or RPUSH key element [element ...].
func push(to side) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		elements := make([]member, len(args)-2)
		for i, name := range args[2:] {
			elements[i].Name = name
		}
		if to == right {
			return c.insert(c.Len(), elements...)
		}
		slices.Reverse(elements)
		return c.insert(0, elements...)
	}
}

// pushIfExists returns the handler of LPUSHX or RPUSHX key element [element ...].
func pushIfExists(to side) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		if !c.entry.Exists {
			return resp.Number(0)
		}
		return push(to)(c, args)
	}
}

// popElements returns the handler of LPOP or RPOP key [count].
func popElements(from side) collectionFunc {
	return func(c *members, args [][]byte) resp.Reply {
		count, problem := parsePopCount(args)
		switch {
		case len(args) > 3:
			return wrongArityOf(args)
		case problem.Kind == resp.Error:
			return problem
		case len(args) == 2:
			return firstName(c.pop(1, from))
		case c.Len() == 0:
			return nullArray
		}
		return namesReply(resp.Array, c.pop(count, from))
	}
}

// parseSpan parses the start and stop positions of a command such as LRANGE key start stop.
func (c *members) parseSpan(start, stop []byte) (from, to int, ok bool) {
	first, isFirstValid := parseInteger(start)
	last, isLastValid := parseInteger(stop)
	from, to = c.span(first, last)
	return from, to, isFirstValid && isLastValid
}

// lrange executes LRANGE key start stop.
func lrange(c *members, args [][]byte) resp.Reply {
	from, to, ok := c.parseSpan(args[2], args[3])
	if !ok {
		return errNotInteger
	}
	return namesReply(resp.Array, c.list(from, to))
}

// ltrim executes LTRIM key start stop.
func ltrim(c *members, args [][]byte) resp.Reply {
	from, to, ok := c.parseSpan(args[2], args[3])
	if !ok {
		return errNotInteger
	}
	if to-from < c.Len() {
		c.Keep(from, to)
		c.commit()
	}
	return resp.OK
}

// lindex executes LINDEX key index.
func lindex(c *members, args [][]byte) resp.Reply {
	from, to, ok := c.parseSpan(args[2], args[2])
	if !ok && c.entry.Exists {
		return errNotInteger
	}
	return firstName(c.list(from, to))
}

// lset executes LSET key index element.
func lset(c *members, args [][]byte) resp.Reply {
	at, end, ok := c.parseSpan(args[2], args[2])
	switch {
	case !c.entry.Exists:
		return errNoSuchKey
	case !ok:
		return errNotInteger
	case at == end:
		return resp.Errorf("ERR index out of range")
	}
	element := member{Name: args[3]}
	if problem, ok := c.admit([]member{element}); !ok {
		return problem
	}
	c.Replace(at, element)
	c.commit()
	return resp.OK
}

// linsert executes LINSERT key BEFORE|AFTER pivot element.
func linsert(c *members, args [][]byte) resp.Reply {
	pivot := listSearch{rank: 1, count: 1}.positions(c, args[3])
	isAfter := isOption(args[2], "after")
	switch {
	case !isAfter && !isOption(args[2], "before"):
		return errSyntax
	case !c.entry.Exists:
		return resp.Number(0)
	case len(pivot) == 0:
		return resp.Number(-1)
	case isAfter:
		pivot[0]++
	}
	return c.insert(pivot[0], member{Name: args[4]})
}

// listSearch selects the elements that equal a value.
type listSearch struct {
	// rank is the number of the first match to return, counted from the tail if it is negative.
	rank int64
	// count limits the matches, and maxLength the elements that are compared. Zero means no limit.
	count, maxLength int64
}

func (s listSearch) positions(c *members, element []byte) (positions []int) {
	skip := max(s.rank, -s.rank) - 1
	compared := int64(0)
	for at, m := range c.Walk(0, c.Len(), s.rank < 0) {
		if compared++; s.maxLength > 0 && compared > s.maxLength {
			break
		}
		if !bytes.Equal(m.Name, element) {
			continue
		}
		if skip > 0 {
			skip--
		} else if positions = append(positions, at); int64(len(positions)) == s.count {
			break
		}
		c.checkListed(len(positions))
	}
	return positions
}

// lrem executes LREM key count element.
func lrem(c *members, args [][]byte) resp.Reply {
	count, problem := parseNegatable(args[2])
	if problem.Kind == resp.Error {
		return problem
	}
	search := listSearch{rank: 1, count: count}
	if count < 0 {
		search = listSearch{rank: -1, count: -count}
	}
	return number(c.removeAt(search.positions(c, args[3])))
}

// lpos executes LPOS key element [RANK rank] [COUNT count] [MAXLEN length].
func lpos(c *members, args [][]byte) resp.Reply {
	search := listSearch{rank: 1, count: 1}
	hasCount := false
	for option := range slices.Chunk(args[3:], 2) {
		var problem resp.Reply
		var ok bool
		switch {
		case len(option) < 2:
			return errSyntax
		case isOption(option[0], "rank"):
			search.rank, problem = parseNegatable(option[1])
			if problem.Kind == resp.Error {
				return problem
			}
			if search.rank == 0 {
				return resp.Errorf("ERR RANK can't be zero: use 1 to start from the first match, " +
					"2 from the second ... " +
					"or use negative to start from the end of the list")
			}
		case isOption(option[0], "count"):
			search.count, hasCount = parseAtLeast(option[1], 0)
			if !hasCount {
				return resp.Errorf("ERR COUNT can't be negative")
			}
		case isOption(option[0], "maxlen"):
			search.maxLength, ok = parseAtLeast(option[1], 0)
			if !ok {
				return resp.Errorf("ERR MAXLEN can't be negative")
			}
		default:
			return errSyntax
		}
	}
	var items []resp.Reply
	for _, at := range search.positions(c, args[2]) {
		items = append(items, number(at))
	}
	switch {
	case hasCount:
		return resp.List(items...)
	case len(items) == 0:
		return null
	}
	return items[0]
}

// parseSide parses the name of a side, given the two valid names.
func parseSide(arg []byte, leftName, rightName string) (s side, ok bool) {
	return side(isOption(arg, rightName)), isOption(arg, leftName) || isOption(arg, rightName)
}

// parseMove returns the sides of LMOVE or RPOPLPUSH.
func parseMove(args [][]byte) (from, to side, ok bool) {
	if len(args) == 3 {
		return right, left, true
	}
	from, isFromValid := parseSide(args[3], "left", "right")
	to, isToValid := parseSide(args[4], "left", "right")
	return from, to, isFromValid && isToValid
}

// lmove executes LMOVE source destination LEFT|RIGHT LEFT|RIGHT or RPOPLPUSH source destination.
func lmove(tx Tx, args [][]byte) resp.Reply {
	if bytes.Equal(args[1], args[2]) {
		return tx.Apply(sourceKey, onList(rotate), args)
	}
	from, to, ok := parseMove(args)
	if !ok {
		return unlessFailed(errSyntax, tx.CheckKeys())
	}
	length := onList(countMembers)
	if n := tx.Apply(sourceKey, length, nil); isZeroOrError(n) {
		return unlessFailed(null, n)
	}
	if n := tx.Apply(destinationKey, length, nil); n.Kind == resp.Error {
		return n
	}
	element := tx.ApplyAs(Decodes|Removes|Pops|Takes, sourceKey, onList(popElements(from)), args[:2])
	if element.Kind != resp.Bulk {
		return element
	}
	pushed := tx.ApplyAs(Decodes|Pushes, destinationKey, onList(push(to)), [][]byte{args[0], args[2], element.Text})
	return unlessFailed(element, pushed)
}

// rotate is the only step of lmove for a source that is also the destination.
func rotate(c *members, args [][]byte) resp.Reply {
	from, to, ok := parseMove(args)
	if !ok {
		return errSyntax
	}
	if c.Len() == 0 {
		return null
	}
	element := c.take(0, c.Len(), 1, from)[0]
	switch {
	case from == left && to == right:
		c.RemoveRange(0, 1)
		c.Insert(c.Len(), element)
	case from == right && to == left:
		c.RemoveRange(c.Len()-1, c.Len())
		c.Insert(0, element)
	}
	c.commit()
	return resp.Value(element.Name)
}

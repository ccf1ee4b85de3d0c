package command

import (
	"slices"
	"strconv"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// hset executes HSET key field value [field value ...].
func hset(c *members, args [][]byte) resp.Reply {
	if len(args)%2 != 0 {
		return wrongArityOf(args)
	}
	fields := make([]member, 0, len(args)/2-1)
	for pair := range slices.Chunk(args[2:], 2) {
		fields = append(fields, member{Name: pair[0], Value: pair[1]})
	}
	return c.add(fields...)
}

// hmset executes HMSET key field value [field value ...].
func hmset(c *members, args [][]byte) resp.Reply {
	return unlessFailed(resp.OK, hset(c, args))
}

// hsetNX executes HSETNX key field value.
func hsetNX(c *members, args [][]byte) resp.Reply {
	if c.Find(args[2]) >= 0 {
		return resp.Number(0)
	}
	return hset(c, args)
}

func fieldValue(m *member) resp.Reply {
	if m == nil {
		return null
	}
	return resp.Value(m.Value)
}

func fieldLength(m *member) resp.Reply { return number(len(fieldValue(m).Text)) }

func hgetAll(c *members, _ [][]byte) resp.Reply { return valuesReply(resp.Map, c.all()) }

func hkeys(c *members, _ [][]byte) resp.Reply {
	return namesReply(resp.Array, c.listMetered(0, c.Len(), func(m member) int { return len(m.Name) }))
}

func hvals(c *members, _ [][]byte) resp.Reply {
	list := c.listMetered(0, c.Len(), func(m member) int { return len(m.Value) })
	items := make([]resp.Reply, len(list))
	for i := range list {
		items[i] = resp.Value(list[i].Value)
	}
	return resp.List(items...)
}

// hgetDel executes HGETDEL key FIELDS count field [field ...].
func hgetDel(c *members, args [][]byte) resp.Reply {
	count, ok := parseInteger(args[3])
	switch {
	case !ok:
		return errNotInteger
	case count != int64(len(args)-4):
		return resp.Errorf("ERR numfields should be greater than 0 and match the provided number of fields")
	case !isOption(args[2], "fields"):
		return errSyntax
	}
	var positions []int
	items := make([]resp.Reply, count)
	taken := make(map[int]bool)
	for i, name := range args[4:] {
		items[i] = null
		if at := c.Find(name); at >= 0 && !taken[at] {
			items[i] = resp.Value(c.memberAt(at).Value)
			taken[at] = true
			positions = append(positions, at)
		}
	}
	c.removeAt(positions)
	return resp.List(items...)
}

// numberIn returns the value of a field. A missing field counts as 0.
func (c *members) numberIn(field []byte) []byte {
	if m := c.Get(field); m != nil {
		return m.Value
	}
	return []byte("0")
}

// hincrBy executes HINCRBY key field increment.
func hincrBy(c *members, args [][]byte) resp.Reply {
	n, ok := parseInteger(args[3])
	if !ok {
		return errNotInteger
	}
	value, ok := parseInteger(c.numberIn(args[2]))
	if !ok {
		return resp.Errorf("ERR hash value is not an integer")
	}
	sum, ok := addIntegers(value, n)
	if !ok {
		return errOverflow
	}
	return unlessFailed(resp.Number(sum), c.add(member{Name: args[2], Value: strconv.AppendInt(nil, sum, 10)}))
}

// hincrByFloat executes HINCRBYFLOAT key field increment.
func hincrByFloat(c *members, args [][]byte) resp.Reply {
	n, ok := parseFloat(args[3])
	switch {
	case !ok:
		return errNotFloat
	case n.IsInf():
		return resp.Errorf("ERR value is NaN or Infinity")
	}
	value, ok := parseFloat(c.numberIn(args[2]))
	if !ok {
		return resp.Errorf("ERR hash value is not a float")
	}
	sum, ok := addFloats(value, n)
	if !ok {
		return errNotFinite
	}
	return unlessFailed(resp.Value(sum), c.add(member{Name: args[2], Value: sum}))
}

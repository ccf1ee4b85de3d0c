package command

import (
	"math"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/redis/resp"
)

func incr(entry *Entry, _ [][]byte, _ time.Time) resp.Reply { return add(entry, 1) }

func decr(entry *Entry, _ [][]byte, _ time.Time) resp.Reply { return add(entry, -1) }

func incrBy(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	n, ok := parseInteger(args[2])
	if !ok {
		return errNotInteger
	}
	return add(entry, n)
}

func decrBy(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	n, ok := parseInteger(args[2])
	if !ok {
		return errNotInteger
	}
	if n == math.MinInt64 {
		return resp.Errorf("ERR decrement would overflow")
	}
	return add(entry, -n)
}

// add adds n to the integer in the entry and keeps its TTL. A missing value counts as 0.
func add(entry *Entry, n int64) resp.Reply {
	var value int64
	if entry.Exists {
		var ok bool
		if value, ok = parseInteger(entry.Value); !ok {
			return errNotInteger
		}
	}
	sum := value + n
	if (sum > value) != (n > 0) && n != 0 {
		return resp.Errorf("ERR increment or decrement would overflow")
	}
	entry.set(strconv.AppendInt(nil, sum, 10), entry.Ends)
	return resp.Number(sum)
}

func incrByFloat(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	value := []byte("0")
	if entry.Exists {
		value = entry.Value
	}
	sum, ok := parseFloat(value)
	n, ok2 := parseFloat(args[2])
	switch {
	case !ok || !ok2:
		return errNotFloat
	case !sum.IsInf() && !n.IsInf():
		sum.Add(sum, n)
	}
	if sum.IsInf() || n.IsInf() || sum.MantExp(nil) > maxExponent {
		return resp.Errorf("ERR increment would produce NaN or Infinity")
	}
	text := formatFloat(sum)
	if reply, ok := entry.fits(int64(len(text))); !ok {
		return reply
	}
	entry.set(text, entry.Ends)
	return resp.Value(text)
}

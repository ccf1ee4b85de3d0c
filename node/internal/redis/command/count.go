package command

import (
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

var (
	errOverflow  = resp.Errorf("ERR increment or decrement would overflow")
	errNotFinite = resp.Errorf("ERR increment would produce NaN or Infinity")
)

// addIntegers returns a + b, and false if that overflows.
func addIntegers(a, b int64) (sum int64, ok bool) {
	sum = a + b
	return sum, (sum > a) == (b > 0)
}

// addFloats returns the text of a + b, and false if that is not finite. It modifies a.
func addFloats(a, b *big.Float) (sum []byte, ok bool) {
	if a.IsInf() || b.IsInf() || a.Add(a, b).MantExp(nil) > maxExponent {
		return nil, false
	}
	return formatFloat(a), true
}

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
	sum, ok := addIntegers(value, n)
	if !ok {
		return errOverflow
	}
	entry.set(strconv.AppendInt(nil, sum, 10), entry.ExpiresAt)
	return resp.Number(sum)
}

func incrByFloat(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	if entry.Type != collection.String { // unlike INCRBY, it checks the type before its argument
		return errWrongType
	}
	value := []byte("0")
	if entry.Exists {
		value = entry.Value
	}
	sum, ok := parseFloat(value)
	n, ok2 := parseFloat(args[2])
	if !ok || !ok2 {
		return errNotFloat
	}
	text, ok := addFloats(sum, n)
	if !ok {
		return errNotFinite
	}
	return entry.update(text, resp.Value(text))
}

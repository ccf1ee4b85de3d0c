package command

import (
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// get returns null for a collection, as MGET does.
func get(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	if !entry.Exists || entry.Type != collection.String {
		return resp.Reply{Kind: resp.Null}
	}
	return resp.Value(entry.Value)
}

// mget executes MGET key [key ...].
func mget(tx Tx, args [][]byte) resp.Reply {
	values := collect(tx, len(args)-1, func(i int) resp.Reply { return tx.Apply(i, get, nil) })
	return unlessFailed(resp.List(values...), values...)
}

// readStrings returns the replies of GET for count keys, starting with the key first.
func readStrings(tx Tx, first, count int) []resp.Reply {
	read := onString(get)
	return collect(tx, count, func(i int) resp.Reply { return tx.Apply(first+i, read, nil) })
}

func strlen(entry *Entry, _ [][]byte, _ time.Time) resp.Reply {
	return resp.Number(int64(len(entry.Value)))
}

func getDel(entry *Entry, args [][]byte, now time.Time) resp.Reply {
	value := get(entry, args, now)
	if entry.Exists {
		entry.remove()
	}
	return value
}

// extended returns a copy of value that is padded with zeros to the given length. The compiler clears only the padding
// if the source of the copy is a plain variable, as it is here.
func extended(value []byte, length int64) []byte {
	result := make([]byte, length)
	copy(result, value)
	return result
}

func appendTo(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	length := len(entry.Value) + len(args[2])
	if reply, ok := entry.fits(int64(length)); !ok {
		return reply
	}
	value := extended(entry.Value, int64(length))
	copy(value[len(entry.Value):], args[2])
	entry.set(value, entry.ExpiresAt)
	return resp.Number(int64(length))
}

// getRange executes GETRANGE key start end. The end is inclusive, and negative offsets count from
// the end of the value.
func getRange(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	first, ok := parseInteger(args[2])
	last, ok2 := parseInteger(args[3])
	if !ok || !ok2 {
		return errNotInteger
	}
	first, last, ok = clip(first, last, int64(len(entry.Value)))
	if !ok {
		return resp.Value([]byte{})
	}
	return resp.Value(entry.Value[first : last+1])
}

// clip is like clamp, but a reversed range of negative offsets is always empty.
func clip(first, last, length int64) (int64, int64, bool) {
	if first < 0 && last < 0 && first > last {
		return 0, 0, false
	}
	return clamp(first, last, length)
}

// clamp resolves negative offsets and clamps the range to length. It returns false if the range is
// empty.
func clamp(first, last, length int64) (int64, int64, bool) {
	if first < 0 {
		first = max(first+length, 0)
	}
	if last < 0 {
		last = max(last+length, 0)
	}
	last = min(last, length-1)
	return first, last, first <= last
}

func setRange(entry *Entry, args [][]byte, _ time.Time) resp.Reply {
	offset, ok := parseInteger(args[2])
	part := args[3]
	switch {
	case !ok:
		return errNotInteger
	case offset < 0:
		return resp.Errorf("ERR offset is out of range")
	case len(part) == 0:
		return resp.Number(int64(len(entry.Value)))
	}
	end := offset + int64(len(part)) // negative on overflow
	if reply, ok := entry.fits(end); !ok {
		return reply
	}
	value := extended(entry.Value, max(end, int64(len(entry.Value))))
	copy(value[offset:], part)
	entry.set(value, entry.ExpiresAt)
	return resp.Number(int64(len(value)))
}

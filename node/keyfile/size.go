package keyfile

import (
	"fmt"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/collection"
)

// StoredSize returns the number of bytes that a Redis value counts towards --max-value. typeName is
// the reply to TYPE. items are the reply to GET, HGETALL, SMEMBERS, LRANGE or ZRANGE with
// WITHSCORES.
func StoredSize(typeName string, items []string) (int64, error) {
	t, isKnown := collection.ParseType(typeName)
	width := 1 // the number of items per member
	if t == collection.Hash || t == collection.SortedSet {
		width = 2
	}
	switch {
	case !isKnown, t == collection.Stream,
		len(items) == 0 || len(items)%width != 0 || t == collection.String && len(items) > 1:
		return 0, fmt.Errorf("a %s cannot have %d items", typeName, len(items))
	case t == collection.String:
		return int64(len(items[0])), nil
	}
	size := int64(1)
	for parts := range slices.Chunk(items, width) {
		m := collection.Member{Name: []byte(parts[0])}
		switch t {
		case collection.Hash:
			m.Value = []byte(parts[1])
		case collection.SortedSet:
			score, isScore := collection.ParseScore([]byte(parts[1]))
			if !isScore {
				return 0, fmt.Errorf("%.40q is not a score", parts[1])
			}
			m.Score = score
		}
		size += collection.Size(t, m)
	}
	return size, nil
}

// PageOrder returns a sort key for the name of a member of a hash, set or sorted set. Adding members
// in this order rewrites the fewest pages of a large collection.
func PageOrder(name string) uint64 { return collection.PageOrder([]byte(name)) }

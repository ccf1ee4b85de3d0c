package keyspace

import (
	"slices"
	"sync"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxCursors is how many cursors a node caches.
	maxCursors = 4096
	// maxOpenScans is how many unfinished scans a node remembers the position of.
	maxOpenScans = 64
	// searchBatch is how many records the search for a cursor reads from each position in turn.
	searchBatch = 64
)

// cursors maps recent scan cursors to the keys after which the scans continue.
//
// A cursor is a hash of the key, so any node can continue a scan. It has 52 bits, because some client
// libraries store it as a floating-point number.
type cursors struct {
	mu    sync.Mutex // guards the fields below
	keys  map[uint64]string
	order []uint64 // oldest first
	// open has the positions of the scans that have not returned to this node yet, oldest first.
	open []position
}

// position is the point after a key in a scan of the keys with a prefix.
type position struct{ prefix, after string }

func cursorOf(key string) uint64 { return max(1, replication.DigestOf(key, version.Version{})>>12) }

// add returns the cursor that continues at a position.
func (c *cursors) add(at position) uint64 {
	cursor := cursorOf(at.after)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) == maxOpenScans {
		c.open = slices.Delete(c.open, 0, 1)
	}
	c.open = append(c.open, at)
	if _, found := c.keys[cursor]; found {
		return cursor
	}
	if c.keys == nil {
		c.keys = make(map[uint64]string)
	}
	if len(c.order) == maxCursors {
		delete(c.keys, c.order[0])
		c.order = c.order[1:]
	}
	c.keys[cursor] = at.after
	c.order = append(c.order, cursor)
	return cursor
}

func (c *cursors) get(cursor uint64) (key string, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key, found = c.keys[cursor]
	return key, found
}

// arrive notes that a scan has returned to this node at a position. It has most likely come from the
// nearest open position that is not after it, so that position is removed.
func (c *cursors) arrive(at position) {
	c.mu.Lock()
	defer c.mu.Unlock()
	nearest := -1
	for i, open := range c.open {
		if open.prefix == at.prefix && open.after <= at.after && (nearest < 0 || open.after > c.open[nearest].after) {
			nearest = i
		}
	}
	if nearest >= 0 {
		c.open = slices.Delete(c.open, nearest, nearest+1)
	}
}

// segment is a part of the keys that remains to be searched for a cursor. It runs from after the key
// searched up to and including end, or to the last key if end is empty.
type segment struct{ searched, end string }

// segments divides the keys with a prefix at the positions of the open scans.
func (c *cursors) segments(prefix string) []segment {
	starts := []string{""}
	c.mu.Lock()
	for _, at := range c.open {
		if at.prefix == prefix {
			starts = append(starts, at.after)
		}
	}
	c.mu.Unlock()
	slices.Sort(starts)
	starts = slices.Compact(starts)
	segments := make([]segment, len(starts))
	for i, start := range starts {
		segments[i] = segment{searched: start}
		if i > 0 {
			segments[i-1].end = start
		}
	}
	return segments
}

// resolveCursor returns the key after which a scan continues. If the key is unknown, it returns "" and
// the scan restarts: a client may receive a key twice, but must not miss one.
func (k *Keyspace) resolveCursor(cursor uint64, prefix string) string {
	key, found := k.cursors.get(cursor)
	if !found {
		key = k.searchCursor(cursor, prefix)
	}
	k.cursors.arrive(position{prefix, key})
	return key
}

// searchCursor searches the local records, including tombstones, for the key of a cursor from another
// node. It returns "" if there is no such key.
//
// A scan that alternates between nodes is only a few pages past the position at which it left this node.
// The search therefore advances from all such positions in turn, which keeps the cost of a whole scan
// linear in the number of keys. It reads each record at most once, apart from the ends of batches.
func (k *Keyspace) searchCursor(cursor uint64, prefix string) string {
	for segments := k.cursors.segments(prefix); len(segments) > 0; {
		var unfinished []segment
		for _, s := range segments {
			stretch, err := k.Store.Range(replication.Span{Prefix: prefix, After: s.searched, Limit: searchBatch})
			if err != nil {
				return ""
			}
			for _, e := range stretch.Entries {
				s.searched = e.Key
				if cursorOf(e.Key) == cursor {
					return e.Key
				}
			}
			if stretch.More && (s.end == "" || s.searched < s.end) {
				unfinished = append(unfinished, s)
			}
		}
		segments = unfinished
	}
	return ""
}

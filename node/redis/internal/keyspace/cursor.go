package keyspace

import (
	"sync"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// maxCursors is how many cursors a node caches.
const maxCursors = 4096

// cursors maps recent scan cursors to the keys after which the scans continue.
//
// A cursor is a hash of the key, so any node can continue a scan. It has 52 bits, because some client
// libraries store it as a floating-point number.
type cursors struct {
	mu    sync.Mutex // guards the fields below
	keys  map[uint64]string
	order []uint64 // oldest first
}

func cursorOf(key string) uint64 { return max(1, replication.DigestOf(key, version.Version{})>>12) }

// add returns the cursor that continues after key.
func (c *cursors) add(key string) uint64 {
	cursor := cursorOf(key)
	c.mu.Lock()
	defer c.mu.Unlock()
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
	c.keys[cursor] = key
	c.order = append(c.order, cursor)
	return cursor
}

func (c *cursors) get(cursor uint64) (key string, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key, found = c.keys[cursor]
	return key, found
}

// resolveCursor returns the key after which a scan continues. For a cursor from another node it
// searches the local records, including tombstones. If that fails, it returns "" and the scan restarts:
// a client may receive a key twice, but must not miss one.
func (k *Keyspace) resolveCursor(cursor uint64, prefix string) string {
	key, found := k.cursors.get(cursor)
	if found {
		return key
	}
	_ = k.walk(prefix, func(e replication.Entry) bool { // after an error the scan restarts
		if cursorOf(e.Key) == cursor {
			key = e.Key
		}
		return key == ""
	})
	return key
}

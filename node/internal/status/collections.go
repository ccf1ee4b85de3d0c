package status

import (
	"cmp"
	"slices"
	"sync"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
)

// maxLargeCollections is how many collections a node remembers and reports.
const maxLargeCollections = 10

// LargeCollections remembers the collections that are close to the maximum value size. It is safe for
// concurrent use.
type LargeCollections struct {
	// Limit is the maximum value size.
	Limit int64
	// Lookup returns the metadata of a record of this node.
	Lookup func(key string) (replication.Meta, error)

	mu   sync.Mutex // guards keys
	keys []string   // most recently used last
}

func (l *LargeCollections) isLarge(size int64) bool { return size >= l.Limit/4*3 }

// Record notes the size of a collection that a command has used.
func (l *LargeCollections) Record(key string, size int64) {
	if !l.isLarge(size) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys = append(slices.DeleteFunc(l.keys, func(other string) bool { return other == key }), key)
	l.keys = l.keys[max(0, len(l.keys)-maxLargeCollections):]
}

// List returns the recorded collections that are still large, largest first.
func (l *LargeCollections) List() (list []client.LargeCollection) {
	l.mu.Lock()
	keys := slices.Clone(l.keys)
	l.mu.Unlock()
	for _, key := range keys {
		if meta, err := l.Lookup(key); err == nil && l.isLarge(meta.Size) {
			list = append(list, client.LargeCollection{Key: key, Size: meta.Size, Limit: l.Limit})
		}
	}
	slices.SortFunc(list, func(a, b client.LargeCollection) int { return cmp.Compare(b.Size, a.Size) })
	return list
}

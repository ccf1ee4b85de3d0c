package metrics

import (
	"maps"
	"sync"
	"sync/atomic"
)

// table is a copy-on-write map of metrics. Reads are lock-free and do not allocate.
type table[K comparable, V any] struct {
	current atomic.Pointer[map[K]V] // a published map is never modified
	mu      sync.Mutex              // serializes updates
}

// all returns the current map, which the caller must not modify.
func (t *table[K, V]) all() map[K]V {
	if current := t.current.Load(); current != nil {
		return *current
	}
	return nil
}

// update applies change to a copy of the map, publishes the copy and returns it.
func (t *table[K, V]) update(change func(map[K]V)) map[K]V {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := make(map[K]V)
	maps.Copy(next, t.all())
	change(next)
	t.current.Store(&next)
	return next
}

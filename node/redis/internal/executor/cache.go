package executor

import (
	"container/list"
	"sync"

	"github.com/protocol7/snakes/node/redis/command"
)

// Cache holds recently used collections in decoded form. A version is used only if its JSON equals that
// of the record, so nothing needs to invalidate it. A Cache is safe for concurrent use.
type Cache struct {
	// Limit is the maximum memory usage in bytes.
	Limit int64

	mu     sync.Mutex // guards the fields below
	byKey  map[string]*list.Element
	recent list.List // of *cached, most recently used first
	used   int64
}

// cached holds the two versions of a key that are in use during a write: its base and its result. It is
// immutable.
type cached struct {
	key      string
	versions []*command.Decoded
	size     int64
}

// reuse attaches the matching version to entry and returns it. It returns nil if there is none.
func (c *Cache) reuse(key string, entry *command.Entry) *command.Decoded {
	for _, d := range c.versions(key) {
		if entry.Reuse(d) {
			return d
		}
	}
	return nil
}

func (c *Cache) versions(key string) []*command.Decoded {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.byKey[key]
	if element == nil {
		return nil
	}
	c.recent.MoveToFront(element)
	return element.Value.(*cached).versions
}

// put replaces the versions of a key by those that are not nil and fit.
func (c *Cache) put(key string, versions ...*command.Decoded) {
	item := &cached{key: key}
	for _, d := range versions {
		if d != nil && item.size+d.Size() <= c.Limit {
			item.versions = append(item.versions, d)
			item.size += d.Size()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.byKey[key]; old != nil {
		c.remove(old)
	}
	if item.versions == nil {
		return
	}
	for c.used+item.size > c.Limit {
		c.remove(c.recent.Back())
	}
	if c.byKey == nil {
		c.byKey = make(map[string]*list.Element)
	}
	c.byKey[key] = c.recent.PushFront(item)
	c.used += item.size
}

func (c *Cache) remove(element *list.Element) {
	item := c.recent.Remove(element).(*cached)
	delete(c.byKey, item.key)
	c.used -= item.size
}

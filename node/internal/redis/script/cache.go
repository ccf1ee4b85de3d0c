package script

import (
	"container/list"
	"sync"
)

// cache maps the SHA-1 of a script to a value, and evicts the least recently used values when it is
// full. It is safe for concurrent use.
type cache[V any] struct {
	maxBytes int

	// mu guards the fields below.
	mu     sync.Mutex
	bytes  int
	order  list.List // of cached[V], most recently used first
	byHash map[string]*list.Element
}

type cached[V any] struct {
	hash  string
	value V
	bytes int
}

// cacheOverhead estimates the bookkeeping for one cached value, in bytes.
const cacheOverhead = 256

// get returns the value for a hash, or the zero value.
func (c *cache[V]) get(hash string) (value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if element := c.byHash[hash]; element != nil {
		c.order.MoveToFront(element)
		value = element.Value.(cached[V]).value
	}
	return value
}

// put stores a value of the given size, even if the value alone exceeds maxBytes.
func (c *cache[V]) put(hash string, value V, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if element := c.byHash[hash]; element != nil {
		c.order.MoveToFront(element)
		return
	}
	if c.byHash == nil {
		c.byHash = map[string]*list.Element{}
	}
	bytes += cacheOverhead
	c.byHash[hash] = c.order.PushFront(cached[V]{hash, value, bytes})
	c.bytes += bytes
	for c.bytes > c.maxBytes && c.order.Len() > 1 {
		oldest := c.order.Remove(c.order.Back()).(cached[V])
		delete(c.byHash, oldest.hash)
		c.bytes -= oldest.bytes
	}
}

func (c *cache[V]) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.order.Init()
	c.byHash = nil
	c.bytes = 0
}

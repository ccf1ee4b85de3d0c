package atomicdb

import (
	"sync/atomic"

	"github.com/protocol7/snakes/replication/version"
)

const (
	// itemOverhead is the approximate memory of an item without its value.
	itemOverhead = 400
	// decodedFactor estimates the memory of a value without its MemberBytes, as a multiple of its encoded size.
	decodedFactor = 4
)

// item is the state of one key in a lane.
type item struct {
	Value
	key string
	// stamp is that of the last write, or 0 if there is none.
	stamp int64
	cause version.Cause
	// isHidden is set if the key has a live record that counts as missing.
	isHidden bool
	// isUnreadable is set if the key exists, but Value lacks its content because the record is corrupt or about
	// to be deleted. Such an item is never reused, because the record may be repaired at any time.
	isUnreadable bool
	// epoch is the cache's epoch in which the item was current.
	epoch uint64
	// size is that of the value at its last write, and tree is its tree at the start of the round.
	size int64
	tree string

	// These fields describe the uncommitted writes of the round.
	isDirty  bool
	growth   int64
	recorded recordedValue // the value before them

	// readBy and writtenBy are the serial numbers of the last transactions that did so.
	readBy, writtenBy uint64
	memory            int64
	isRecent          bool // used since the last eviction visited it
}

// cache holds the values that a lane has used, with their decoded forms. As long as each round builds on the
// head of the previous one, they are current and need no confirmation.
type cache struct {
	items map[string]*item
	total *atomic.Int64 // the memory of all caches of the node
	// epoch increases whenever the items may have become stale. validFor is the id of the head for which the
	// items of this epoch are current, or 0.
	epoch    uint64
	validFor uint64
	serial   uint64 // of the last transaction
	tx       *Tx    // the running transaction, through which cached collections reach their pages
}

// begin prepares the cache for a round on base. The round must set validFor if it succeeds.
func (c *cache) begin(base *head) {
	if c.validFor == 0 || c.validFor != base.id() {
		c.epoch++
	}
	c.validFor = 0
}

func (c *cache) add(it *item) {
	c.remove(it.key)
	it.epoch = c.epoch
	c.items[it.key] = it
	c.measure(it)
}

// measure accounts for the current size of an item in the cache.
func (c *cache) measure(it *item) {
	memory := itemOverhead + decodedFactor*it.size
	if holder, ok := it.Decoded.(memberHolder); ok {
		memory += holder.MemberBytes()
	}
	c.total.Add(memory - it.memory)
	it.memory = memory
}

func (c *cache) remove(key string) {
	if it := c.items[key]; it != nil {
		c.total.Add(-it.memory)
		delete(c.items, key)
	}
}

// evict removes items until all caches together are within limit. It visits them in random order, and spares
// a recently used one once.
func (c *cache) evict(limit int64) {
	for len(c.items) > 0 && c.total.Load() > limit {
		for key, it := range c.items {
			if c.total.Load() <= limit {
				return
			}
			if !it.isRecent {
				c.remove(key)
			}
			it.isRecent = false
		}
	}
}

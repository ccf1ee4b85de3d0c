package engine

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// itemOverhead is the approximate memory of an item without its value.
	itemOverhead = 400
	// decodedFactor estimates the memory of a value without its MemberBytes, as a multiple of its encoded size.
	decodedFactor = 4
	// A cache with more than fewItems looks for dead keys among visitsPerItem items for each key that it adds or
	// deletes, so they settle at about a quarter of the items. The visits of each tick remove the rest.
	fewItems      = 1024
	visitsPerItem = 8
	visitsPerTick = 64
	// watchTime is how long a missing key stays after a watch has begun. The lane does not learn when a watch ends.
	watchTime = time.Minute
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
	// IsUnreadable is set if the key exists, but Value lacks its content because the record is corrupt or about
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
	isRecent          bool  // used since the last eviction visited it
	watchedUntil      int64 // in Unix milliseconds, see watchTime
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
	peak     int    // the highest number of items that the map has held
	visits   int    // the number of items that the next call of dropDead examines
}

// begin prepares the cache for a round on base. The round must set validFor if it succeeds.
func (c *cache) begin(base *head.Head) {
	if c.validFor == 0 || c.validFor != base.ID() {
		c.epoch++
	}
	c.validFor = 0
}

func (c *cache) add(it *item) {
	if replaced := c.items[it.key]; replaced != nil {
		c.total.Add(-replaced.memory)
	} else {
		c.visits += visitsPerItem
	}
	it.epoch = c.epoch
	c.items[it.key] = it
	c.peak = max(c.peak, len(c.items))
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

// shrink frees the memory that the map has kept from removed items, which the budget no longer counts.
func (c *cache) shrink() {
	if len(c.items) < c.peak/2 {
		c.items = maps.Collect(maps.All(c.items))
		c.peak = len(c.items)
	}
}

// dropDead removes some items for which isDead is true. Otherwise short-lived keys would fill the cache. Like evict,
// it visits the items in random order, and spares a recently used one once.
func (c *cache) dropDead(isDead func(*item) bool) {
	visits := c.visits
	c.visits = 0
	for key, it := range c.items {
		if visits == 0 || len(c.items) <= fewItems {
			return
		}
		visits--
		if isDead(it) {
			if !it.isRecent {
				c.remove(key)
			}
			it.isRecent = false
		}
	}
}

// trimCache removes dead keys from the cache, and then further items until it is within its limit.
func (l *lane) trimCache() {
	if l.cache.visits > 0 {
		now := time.Now().UnixMilli()
		l.cache.dropDead(func(it *item) bool {
			exists := it.Exists
			if exists && it.epoch != l.cache.epoch { // another node may have deleted the key
				_, exists = l.waiters.localState(l.committed, it.key)
			}
			return !exists && it.watchedUntil < now && l.waiters.queues[it.key] == nil
		})
	}
	l.cache.evict(l.cfg.CacheBytes)
}

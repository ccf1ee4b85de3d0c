package eviction

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
)

const (
	// activeTime is how long a node keeps evicting after a write of its own clients.
	activeTime = 5 * time.Second
	// takeoverTime is how long a cache must stay above a limit before the other members evict, too.
	takeoverTime = time.Second
	// warningInterval is how often a node logs that a cache has nothing left to evict.
	warningInterval = 10 * time.Minute
)

// Cache is a scope with eviction. It is safe for concurrent use.
type Cache struct {
	cfg    *Config
	prefix string

	// requests receives the channels of the writes that wait for a step. Each has a buffer of one.
	requests  chan chan bool
	isRunning atomic.Bool
	isWritten atomic.Bool // since the last step
	obstacle  atomic.Pointer[string]
	evicted   atomic.Uint64

	// Only run uses these fields. withinLimitsAt is the last time at which the cache was not above a limit.
	activeAt, withinLimitsAt, warnedAt time.Time
}

// NoteWrite records that a client of this node is about to write to the cache.
func (c *Cache) NoteWrite() {
	if !c.isWritten.Load() { // reading first keeps CPUs from contending for the field
		c.isWritten.Store(true)
	}
}

// Evict waits for a step that starts after the call, and reports whether it has found an excess. It returns
// false when ctx is done.
func (c *Cache) Evict(ctx context.Context) (hasMore bool) {
	result := make(chan bool, 1)
	select {
	case c.requests <- result:
	case <-ctx.Done():
		return false
	}
	select {
	case hasMore = <-result:
	case <-ctx.Done():
	}
	return hasMore
}

// Obstacle returns a sentence that explains why eviction cannot make space, or "" if it can.
func (c *Cache) Obstacle() string {
	if text := c.obstacle.Load(); text != nil {
		return *text
	}
	return ""
}

// run performs steps until ctx is done or the scope has lost its eviction. It pauses between them, unless keys
// remain to be evicted or a write is waiting.
func (c *Cache) run(ctx context.Context) {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	c.withinLimitsAt = time.Now()
	var waiting []chan bool
	for {
		scope, isCache := c.cfg.findCache(c.prefix)
		hasExcess, isBehind := false, false
		if isCache {
			hasExcess, isBehind = c.step(ctx, scope)
		}
		for _, result := range waiting {
			result <- hasExcess
		}
		waiting = nil
		if !isCache || ctx.Err() != nil {
			return
		}
		if !isBehind {
			select {
			case result := <-c.requests:
				waiting = append(waiting, result)
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
		}
		waiting = c.appendRequests(waiting)
	}
}

// appendRequests appends the requests that are already waiting.
func (c *Cache) appendRequests(waiting []chan bool) []chan bool {
	for {
		select {
		case result := <-c.requests:
			waiting = append(waiting, result)
		default:
			return waiting
		}
	}
}

// step evicts one batch if that is necessary. isBehind is set if it has made progress, but the batch was
// smaller than the excess.
func (c *Cache) step(ctx context.Context, scope token.Scope) (hasExcess, isBehind bool) {
	if err := c.cfg.CheckMembers(scope); err != nil {
		c.obstacle.Store(new(errkind.Detail(err)))
		return false, false
	}
	e := c.cfg.measure(scope)
	if e.exists() && c.cfg.TrimHistory != nil && c.cfg.IsSynced() {
		// Only a sufficient trim ends the step, because a stream of writes never runs out of new revisions.
		if c.cfg.TrimHistory(ctx, c.prefix, max(e.diskBytes, e.keys*disk.FileBytes("", 0), 1)) {
			c.obstacle.Store(nil)
			return true, true
		}
		e = c.cfg.measure(scope)
	}
	switch {
	case e.isUnevictable:
		c.obstacle.Store(new("The space is taken by keys in the narrower scopes of other tokens, " +
			"which are never evicted. Delete some of them, or raise the limit."))
	case e.lacksVolatile:
		c.obstacle.Store(new("The space is taken by keys without a TTL, which evict=volatile never evicts. " +
			"Delete some of them, give them a TTL, or raise the limit."))
		if time.Since(c.warnedAt) >= warningInterval {
			c.warnedAt = time.Now()
			c.cfg.Logger.Warn("cache is full of keys without a TTL, which evict=volatile never evicts",
				"token", scope.EvictedBy)
		}
		return false, false
	default:
		c.obstacle.Store(nil)
	}
	if !c.isThisNodesTurn(e) || !e.isDue || !c.cfg.IsSynced() {
		return false, false
	}
	victims, rest := c.cfg.choose(scope, e)
	deleted, err := c.cfg.Delete(ctx, victims)
	if total := c.evicted.Add(uint64(deleted)); deleted > 0 && total == uint64(deleted) {
		c.cfg.Logger.Info("started to evict keys", "scope", cmp.Or(c.prefix, "all keys"),
			"token", scope.EvictedBy, "only_with_ttl", scope.OnlyVolatile)
	}
	if err != nil && errkind.Of(err).Class == errkind.Internal && ctx.Err() == nil {
		// Clients and the status report an unavailable cluster, and the next step retries.
		c.cfg.Logger.Warn("cannot evict keys", "token", scope.EvictedBy, "error", err)
	}
	return err == nil && len(victims) > 0, deleted > 0 && rest.exists()
}

// isThisNodesTurn reports whether this node should evict. That is left to the nodes whose clients write to the
// cache, unless they fail, or the cache grows or its limits shrink for another reason.
func (c *Cache) isThisNodesTurn(e excess) bool {
	now := time.Now()
	if c.isWritten.Swap(false) {
		c.activeAt = now
	}
	if !e.isAboveLimit {
		c.withinLimitsAt = now
	}
	return now.Sub(c.activeAt) < activeTime || c.cfg.IsMember() && now.Sub(c.withinLimitsAt) >= takeoverTime
}

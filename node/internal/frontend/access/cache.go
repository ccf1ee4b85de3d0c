package access

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication"
)

const (
	// maxEvictionWait is the part of a request's timeout in which it may wait for eviction.
	maxEvictionWait = 500 * time.Millisecond
	// A cache may exceed its size limit by 1/overshootFraction, or by minOvershoot if that is more. Pipelines
	// add thousands of keys before eviction can react.
	overshootFraction = 8
	minOvershoot      = 64 << 20
)

// Cache is a scope with eviction. Package eviction implements it and documents its methods.
type Cache interface {
	NoteWrite()
	Evict(ctx context.Context) (hasMore bool)
	Obstacle() string
}

// AwaitEviction must be called before each write. If the scope is at its size limit, it deletes the oldest revisions.
// In a cache, it then waits briefly for eviction, which slows a fast client down instead of rejecting its writes.
func (p *Policy) AwaitEviction(ctx context.Context) {
	p.trimHistory(ctx)
	if p.cache == nil {
		return
	}
	p.cache.NoteWrite()
	if p.meter == nil || !p.meter.hasReached(p.Grant.MaxSize) || p.cache.Obstacle() != "" {
		return
	}
	elapsed := replication.RequestTimeout - replication.TimeLeft(ctx)
	ctx, cancel := context.WithTimeout(ctx, maxEvictionWait-elapsed)
	defer cancel()
	for p.cache.Evict(ctx) && p.meter.hasReached(p.Grant.MaxSize) {
	}
}

// Limit returns the disk usage of the scope at which the token can no longer add data. That is its size
// limit, plus a margin if eviction is working. The token must have a size limit.
func (p *Policy) Limit() int64 {
	limit := p.Grant.MaxSize
	if p.cache == nil || p.cache.Obstacle() != "" {
		return limit
	}
	return max(limit, limit+max(limit/overshootFraction, minOvershoot)) // it may overflow
}

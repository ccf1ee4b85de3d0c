package engine

import (
	"runtime"
	"weak"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// IsDormant reports whether neither the maintainer nor the lane of a database needs each tick.
func (e *Engine) IsDormant(number int) bool {
	l := e.lane(number)
	return l.dormancy.isAsleep.Load() && l.isIdle.Load()
}

// HasScanned reports whether this node has looked for expired keys and found some.
func (e *Engine) HasScanned() bool {
	e.expired.mu.Lock()
	defer e.expired.mu.Unlock()
	return e.expired.visited > 0
}

// HeadRef refers to a decoded head without keeping it in memory.
type HeadRef struct{ head weak.Pointer[head.Head] }

// IsReleased reports whether nothing else refers to the head.
func (r HeadRef) IsReleased() bool {
	runtime.GC()
	return r.head.Value() == nil
}

// BaseOf returns the head on which a transaction runs.
func BaseOf(tx *Tx) HeadRef { return HeadRef{weak.Make(tx.base)} }

// SharedHead returns the head on which a local read runs.
func (e *Engine) SharedHead(number int) HeadRef {
	h, _ := e.store.SharedHead(number)
	return HeadRef{weak.Make(h)}
}

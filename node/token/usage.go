package token

import (
	"sync/atomic"
	"time"
)

// usage records how the clients of this node use one token. It survives reloads of the token file.
type usage struct {
	lastUsed    atomic.Int64 // Unix seconds; 0 if the token has not been used
	connections atomic.Int64
}

// touch records a use. It writes at most once a second, so that CPUs rarely contend for the field.
func (u *usage) touch() {
	if now := time.Now().Unix(); u.lastUsed.Load() != now {
		u.lastUsed.Store(now)
	}
}

// Usage returns when this node last authenticated a request or command with the token, or the zero
// time if it never has. connections is the number of calls of [Grant.Hold] that are not released.
func (g Grant) Usage() (lastUsed time.Time, connections int64) {
	if g.validity == nil {
		return time.Time{}, 0
	}
	if seconds := g.validity.usage.lastUsed.Load(); seconds != 0 {
		lastUsed = time.Unix(seconds, 0).UTC()
	}
	return lastUsed, g.validity.usage.connections.Load()
}

// Hold counts a connection or stream that depends on the token even while it is idle. The caller
// must call release exactly once.
func (g Grant) Hold() (release func()) {
	if g.validity == nil {
		return func() {}
	}
	connections := &g.validity.usage.connections
	connections.Add(1)
	return func() { connections.Add(-1) }
}

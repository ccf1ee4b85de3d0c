package coordinator

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/request"
)

// A group stops waiting for its other members once none has started a write for groupPatience, and after
// maxGroupWait at the latest. They may be blocked, for example by a limiter that the held writes exhaust.
const (
	groupPatience = 2 * time.Millisecond
	maxGroupWait  = 20 * time.Millisecond
)

// WriteGroup lets the writes of concurrent requests share one round. Without it, the first of them would be
// sent alone, and the others would wait for its sync.
//
// A group holds the writes of its members until each member has either started a write or left. It then releases
// them together, and holds nothing afterwards. It affects only timing: each write keeps its own level, deadline
// and outcome. A WriteGroup is safe for concurrent use.
type WriteGroup struct {
	started chan struct{} // closed when the group has been released

	mu      sync.Mutex // guards the fields below, which do not change once the group is released
	missing int        // the members that may still start a write; 0 once the group is released
	// plain are the held plain writes, which belong in lane, and starts are the functions of StartWithGroup.
	plain  []*sharedWrite
	lane   *request.Lane[*sharedWrite]
	starts []func()
	timer  *time.Timer // set with the first held write, like endsAt
	endsAt time.Time
}

type groupKey struct{}

// NewWriteGroup returns a group with the given number of members, and the context for their requests. Each member
// must call Leave when its request has finished.
func NewWriteGroup(ctx context.Context, members int) (context.Context, *WriteGroup) {
	g := &WriteGroup{missing: members, started: make(chan struct{})}
	return context.WithValue(ctx, groupKey{}, g), g
}

// Leave stops the group from waiting for one member. It has no effect if that member has written, because the
// group was released before the write finished.
func (g *WriteGroup) Leave() { g.countDown(1, func() {}) }

// StartWithGroup is for writes that are queued elsewhere, such as in a database. It has start called together with
// those of the other members of the group in ctx, and waits for that. start must not block. If no group holds
// writes, StartWithGroup does nothing and returns false.
func StartWithGroup(ctx context.Context, start func()) bool {
	g, ok := ctx.Value(groupKey{}).(*WriteGroup)
	if !ok || !g.hold(func() { g.starts = append(g.starts, start) }) {
		return false
	}
	<-g.started
	return true
}

// enqueueWrite adds s to the next shared round, together with the other writes of the group in ctx, if any.
func (c *Coordinator) enqueueWrite(ctx context.Context, s *sharedWrite) {
	g, ok := ctx.Value(groupKey{}).(*WriteGroup)
	isHeld := ok && g.hold(func() {
		g.plain = append(g.plain, s)
		g.lane = c.sharedWrites
	})
	if !isHeld {
		c.sharedWrites.Enqueue(s)
	}
}

// hold counts a member whose write add keeps, and returns false if the group has already been released.
func (g *WriteGroup) hold(add func()) bool {
	return g.countDown(1, func() {
		add()
		if g.timer != nil {
			g.timer.Reset(min(groupPatience, time.Until(g.endsAt)))
			return
		}
		g.endsAt = time.Now().Add(maxGroupWait)
		g.timer = time.AfterFunc(groupPatience, func() { g.countDown(math.MaxInt, func() {}) })
	})
}

// countDown calls update with g.mu held, stops waiting for some members, and releases the group if none is left.
// It does nothing and returns false if the group has already been released.
func (g *WriteGroup) countDown(members int, update func()) bool {
	g.mu.Lock()
	if g.missing == 0 {
		g.mu.Unlock()
		return false
	}
	update()
	g.missing = max(0, g.missing-members)
	isComplete := g.missing == 0
	g.mu.Unlock()
	if isComplete {
		g.release()
	}
	return true
}

func (g *WriteGroup) release() {
	if g.timer != nil {
		g.timer.Stop()
	}
	for _, start := range g.starts {
		start()
	}
	close(g.started)
	if g.lane != nil {
		g.lane.Enqueue(g.plain...)
	}
}

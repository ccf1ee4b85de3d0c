package coordinator

import (
	"context"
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

// WriteGroup lets the plain writes of concurrent requests share one round. Without it, the first of them would be
// sent alone, and the others would wait for its sync.
//
// A group holds the writes of its members until each member has either started a write or left. It then releases
// them to the lane together, and holds nothing afterwards. It affects only timing: each write keeps its own level,
// deadline and outcome. A WriteGroup is safe for concurrent use.
type WriteGroup struct {
	mu      sync.Mutex // guards the fields below
	missing int        // the members that may still start a write; not positive once the group is released
	held    []*sharedWrite
	lane    *request.Lane[*sharedWrite]
	timer   *time.Timer // set with the first held write, like lane and endsAt
	endsAt  time.Time
}

type groupKey struct{}

// NewWriteGroup returns a group with the given number of members, and the context for their requests. Each member
// must call Leave when its request has finished.
func NewWriteGroup(ctx context.Context, members int) (context.Context, *WriteGroup) {
	g := &WriteGroup{missing: members}
	return context.WithValue(ctx, groupKey{}, g), g
}

// Leave stops the group from waiting for one member. It has no effect if that member has written, because the
// group was released before the write finished.
func (g *WriteGroup) Leave() { g.countDown(1) }

// enqueueWrite adds s to the next shared round, together with the other writes of the group in ctx, if any.
func (c *Coordinator) enqueueWrite(ctx context.Context, s *sharedWrite) {
	if g, ok := ctx.Value(groupKey{}).(*WriteGroup); ok && g.hold(s, c.sharedWrites) {
		g.countDown(1)
	} else {
		c.sharedWrites.Enqueue(s)
	}
}

// hold keeps s until the group is released, and returns false if that has already happened.
func (g *WriteGroup) hold(s *sharedWrite, lane *request.Lane[*sharedWrite]) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.missing <= 0 {
		return false
	}
	if g.timer == nil {
		missing := g.missing
		g.lane = lane
		g.endsAt = time.Now().Add(maxGroupWait)
		g.timer = time.AfterFunc(groupPatience, func() { g.countDown(missing) })
	} else {
		g.timer.Reset(min(groupPatience, time.Until(g.endsAt)))
	}
	g.held = append(g.held, s)
	return true
}

// countDown stops waiting for some members, and releases the held writes if none is left.
func (g *WriteGroup) countDown(members int) {
	var released []*sharedWrite
	g.mu.Lock()
	g.missing -= members
	if g.missing <= 0 {
		released = g.held
		g.held = nil
	}
	g.mu.Unlock()
	if released != nil { // timer and lane no longer change
		g.timer.Stop()
		g.lane.Enqueue(released...)
	}
}

package executor

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxGroupWait limits the wait for the previous group, so that a stalled round does not use up the
	// deadlines of the next one.
	maxGroupWait = 50 * time.Millisecond
	// maxGather limits the wait for the clients of the previous group to send their next commands.
	maxGather = 2 * time.Millisecond
)

// Groups combines the updates that several connections make to one large collection. The coordinator
// commits concurrent updates together, but needs the JSON after each of them. A group is a single update,
// so it copies and encodes the collection once.
//
// The first task of a group leads it: it waits for the previous group, closes its own, and runs it. If
// a task fails or the result is rejected for lack of space, nothing is written and each task runs alone.
// All connections must have the same grant. The zero value is ready for use.
type Groups struct {
	mu     sync.Mutex // guards latest and the groups in it until they are closed
	latest map[string]*group
}

type group struct {
	members  []*groupMember
	isClosed bool
	// expected is the number of clients at the end of the previous group. full is closed when this group
	// has that many.
	expected int
	full     chan struct{}

	done chan struct{} // closed once the fields below are set
	// applied is the number of members, from the first, to which the receipt and the error apply.
	applied int
	receipt replication.Receipt
	err     error
	elapsed time.Duration
}

type groupMember struct {
	ctx      context.Context
	executor *Executor
	task     *task
	writes   bool // its steps have changed the key
}

// isGroupable reports whether t should join a group. Scripts can be slow, so they do not.
func (t *task) isGroupable() bool {
	return t.decodes && t.size > smallCollection && t.guard == nil && !t.lacksTime &&
		!slices.ContainsFunc(t.steps, func(s Step) bool { return s.has(command.RunsScript) })
}

// updateInGroup runs t as part of a group. It returns false if t has had no effect and must run alone.
func (e *Executor) updateInGroup(ctx context.Context, t *task) bool {
	started := time.Now()
	m := &groupMember{ctx: ctx, executor: e, task: t}
	g, previous, position := e.Groups.join(m)
	if position == 0 {
		e.lead(t.key, g, previous)
	}
	<-g.done
	if position >= g.applied {
		return false
	}
	t.rejected = nil
	e.finishUpdate(t, g.receipt, g.err)
	t.written = t.written && m.writes
	t.receipt.KeyWait += time.Since(started) - g.elapsed
	return true
}

// join adds m to the open group of its key. If that group is new, previous is the one before it, or nil.
func (gs *Groups) join(m *groupMember) (g, previous *group, position int) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g = gs.latest[m.task.key]; g == nil || g.isClosed {
		previous = g
		g = &group{full: make(chan struct{}), done: make(chan struct{})}
		if previous != nil && previous.elapsed > 0 {
			g.expected = len(previous.members)
		}
		if gs.latest == nil {
			gs.latest = make(map[string]*group)
		}
		gs.latest[m.task.key] = g
	}
	g.members = append(g.members, m)
	if len(g.members) == g.expected {
		close(g.full)
	}
	return g, previous, len(g.members) - 1
}

// finish releases the members of g, and tells the next group to expect them.
func (gs *Groups) finish(key string, g *group, started time.Time) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g.elapsed = max(1, time.Since(started))
	close(g.done)
	switch next := gs.latest[key]; {
	case next == g:
		time.AfterFunc(maxGather, func() { gs.forget(key, g) })
	case next != nil && next.expected == 0:
		next.expected = len(next.members) + len(g.members)
	}
}

func (gs *Groups) forget(key string, g *group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if gs.latest[key] == g {
		delete(gs.latest, key)
	}
}

// close stops tasks from joining g. It must precede the update, because a task that starts later may
// follow a write that the update does not see.
func (gs *Groups) close(g *group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g.isClosed = true
}

func isClosedWithin(c <-chan struct{}, limit time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(limit):
		return false
	}
}

// lead runs the update of a group, with the earliest deadline of its members.
func (e *Executor) lead(key string, g, previous *group) {
	if previous != nil && isClosedWithin(previous.done, maxGroupWait) {
		isClosedWithin(g.full, min(maxGather, previous.elapsed/2))
	}
	e.Groups.close(g)
	defer e.Groups.finish(key, g, time.Now())
	ctx := g.members[0].ctx
	for _, m := range g.members[1:] {
		ctx = replication.EarlierRequest(ctx, m.ctx)
	}
	g.applied = len(g.members)
	g.err = errkind.ErrInternal // in case of a panic
	g.receipt, g.err = e.Coordinator.Update(ctx, access.Update{
		Key: key, Others: len(g.members) - 1,
		Change: func(current replication.Record) (replication.Record, bool) { return e.applyGroup(key, g, current) },
	})
	_, hasPanicked := errors.AsType[*replication.PanicError](g.err)
	lacksSpace := g.err != nil && errkind.Of(g.err).Class == errkind.NoSpace
	if hasPanicked || lacksSpace && !errreply.MayHaveTakenEffect(g.err) {
		g.applied = 0
	}
}

// applyGroup is applyTo for as many members of a group as fit in a round.
func (e *Executor) applyGroup(key string, g *group, current replication.Record) (replication.Record, bool) {
	now := e.readClock()
	entry := e.entryOf(current, now)
	write := false
	err := e.withMembers(key, &entry, func() error {
		started := time.Now()
		for i, m := range g.members {
			entry.Changed = false
			if err := m.executor.applySteps(m.task, &entry, now.Wall); err != nil {
				return err
			}
			m.writes = entry.Changed || e.mustRenewTombstone(&entry, current)
			write = write || m.writes
			g.applied = i + 1
			if time.Since(started) > maxApplyTime/2 {
				break
			}
		}
		return nil
	})
	next := e.recordOf(&entry, current, now)
	if err != nil || !now.Known && next.Ends != 0 && next.Ends != current.Ends {
		g.applied = 0
		return current, false
	}
	return next, write
}

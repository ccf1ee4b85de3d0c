package engine

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

const (
	// catchUpTime is the timeout of a catch-up, and the minimum time between two catch-ups of a lane.
	catchUpTime = time.Second
	// maxLacking is the number of missing write-backs at which a lane stops tracking them.
	maxLacking = 4096
)

// coverage proves that this node has the write-backs of all entries that have left the heads, so that its records
// need no confirmation (A13). A catch-up covers the past, and the lane then checks each entry that leaves. The proof
// ends when the lane misses a head. Only the goroutine of the lane may call its methods.
type coverage struct {
	cfg *config
	// background starts a goroutine that Engine.Close waits for.
	background func(func())

	head *head.Head // the last one of an unbroken chain of committed heads, or nil
	view *replication.View
	// lacking maps keys to the stamps of write-backs that have not arrived here yet.
	lacking map[string]int64
	// hasCaughtUp is set by a catch-up that has started within the chain.
	hasCaughtUp *atomic.Bool
	triedAt     time.Time
	// holds is set if the proof applies to the current round.
	holds bool
}

// beginRound decides whether the proof applies to a round on base.
func (c *coverage) beginRound(base *head.Head) {
	c.holds = base == c.head && c.cfg.Replica.Members.View() == c.view && c.hasCaughtUp.Load() &&
		c.cfg.Coordinator.IsIndexVerified()
}

// covers reports whether the local record of key needs no confirmation. c may be nil.
func (c *coverage) covers(key string) bool {
	return c != nil && c.holds && c.lacking[key] == 0 && c.head.Entries[key] == nil
}

// coversSpan is like covers for all keys of span that have no entry.
func (c *coverage) coversSpan(span replication.Span) bool {
	for key, stamp := range c.lacking {
		if isInSpan(key, span) && !c.hasArrived(key, stamp) {
			return false
		}
	}
	return c.holds
}

// adopt extends the proof by a round that has succeeded, and starts a catch-up if it needs one.
func (c *coverage) adopt(base, committed *head.Head) {
	isContinued := base == c.head // while nodes take turns, each catch-up would be wasted
	c.advance(base)
	c.advance(committed)
	hasCaughtUp := c.hasCaughtUp
	if hasCaughtUp.Load() || !isContinued || committed.State != head.Ready || !c.view.Synced ||
		time.Since(c.triedAt) < catchUpTime {
		return
	}
	c.triedAt = time.Now()
	c.background(func() {
		ctx, cancel := context.WithTimeout(context.Background(), catchUpTime)
		defer cancel()
		if c.cfg.Coordinator.CatchUp(ctx) == nil { // otherwise rounds confirm their records until the next attempt
			hasCaughtUp.Store(true)
		}
	})
}

// advance adds a committed head to the chain, or starts another chain with it.
func (c *coverage) advance(h *head.Head) {
	view := c.cfg.Replica.Members.View()
	switch {
	case !h.Follows(c.head) || view != c.view || len(c.lacking) > maxLacking:
		c.view = view
		c.lacking = make(map[string]int64)
		c.hasCaughtUp = new(atomic.Bool)
	case h != c.head:
		maps.DeleteFunc(c.lacking, c.hasArrived)
		for key, e := range c.head.Entries {
			if h.Entries[key] == nil && !c.hasArrived(key, e.Stamp) {
				c.lacking[key] = e.Stamp
			}
		}
	}
	c.head = h
}

// hasArrived reports whether this node has the write-back with the given stamp, or a later one.
func (c *coverage) hasArrived(key string, stamp int64) bool {
	local, err := c.cfg.Replica.Store.Lookup(key)
	return err == nil && local.Version.IsWriteBack() && local.Version.Wall >= stamp
}

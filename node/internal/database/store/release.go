package store

import "github.com/protocol7/snakes/node/internal/database/head"

// No budget covers the heads that a node keeps decoded, so it releases them soon after their last use. Only the
// writer's lane runs the round that trims a head, and the other lanes may never run another one.
const (
	// IdleTicks is the time after which a head is released, or largeHeadTicks if it has more than largeHead bytes. That
	// leaves its writer the time to trim it.
	IdleTicks      = 20
	largeHeadTicks = 3
	largeHead      = 64 << 10
	// maxKeptResults limits the results in the marks of a head that a node keeps indefinitely.
	maxKeptResults = 1 << 10
)

// ShouldRelease reports whether h, which may be nil, has been unused for too many ticks. An empty head is kept, and
// with it the coverage of its lane.
func ShouldRelease(h *head.Head, unusedTicks int) bool {
	if h == nil || unusedTicks < largeHeadTicks {
		return false
	}
	size := h.Holds.Size()
	for key, e := range h.Entries {
		size += e.Size(key)
	}
	hasValues := size > 0
	for _, m := range h.Ownership.Marks {
		size += int64(len(m.Results))
	}
	return size > largeHead || unusedTicks >= IdleTicks && (hasValues || size > maxKeptResults)
}

// ReleaseHeads is called periodically for the heads that are shared outside the lane, with the number of the tick.
func (s *Status) ReleaseHeads(tick int) {
	if last := s.shared.Load(); last != nil && ShouldRelease(last.Head, IdleTicks) {
		s.shared.CompareAndSwap(last, nil)
	}
	h := s.Committed.Load()
	if h == nil {
		return
	}
	if h.ID() != s.committedID {
		s.committedID = h.ID()
		s.committedSince = tick
	}
	if ShouldRelease(h, tick-s.committedSince) {
		s.Committed.CompareAndSwap(h, nil)
	}
}

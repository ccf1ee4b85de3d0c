package engine

import "maps"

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
	// An idle lane gets one in slowTick ticks.
	slowTick = int(dormantPause / TickInterval)
)

// ShouldRelease reports whether h, which may be nil, has been unused for too many ticks. An empty head is kept, and
// with it the coverage of its lane.
func ShouldRelease(h *Head, unusedTicks int) bool {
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

// handleTick does the periodic work on the memory of the lane.
func (l *lane) handleTick() {
	l.forwarding.peeked = nil
	l.cache.visits += visitsPerTick
	if l.isIdle.Load() && l.waiters.isEmpty() {
		l.cache.visits += (slowTick - 1) * visitsPerTick
	}
	l.trimCache()
	l.quietTicks++
	l.headTicks++
	if !l.writeBacks.isIdle() {
		l.headTicks = 0
	}
	if !l.writeBacks.isIdle() || !l.releases.isEmpty() || l.sighting.head != nil || l.exclusive != nil {
		l.noteActivity()
	}
	if ShouldRelease(l.committed, l.headTicks) {
		l.releaseHead()
	}
	if l.quietTicks >= IdleTicks {
		l.becomeIdle()
	}
}

func (l *lane) noteActivity() {
	l.quietTicks = 0
	l.isIdle.Store(false)
}

// releaseHead makes the lane continue like one that has not run a round.
func (l *lane) releaseHead() {
	h := l.committed
	// Without an id, it matches no stored head.
	l.committed = &Head{Settings: h.Settings, State: h.State, Floor: h.Floor, Stamp: h.Stamp}
	l.coverage.head = nil
	l.coverage.lacking = nil
	l.writeBacks.head = new(Head)
	l.writeBacks.stored = 0
}

// becomeIdle releases the memory that only a busy lane needs. That includes maps, because they never shrink.
func (l *lane) becomeIdle() {
	l.cache.evict(l.cfg.CacheBytes / 4 * 3) // a busy lane can evict only its own items
	l.cache.shrink()
	if l.isIdle.Swap(true) {
		return
	}
	l.forwarding.ownership = Ownership{}
	l.releases.ids = nil
	l.writeBacks.blocked = make(blockers)
	l.waiters.queues = maps.Collect(maps.All(l.waiters.queues))
	maps.DeleteFunc(l.coverage.lacking, l.coverage.hasArrived)
	l.coverage.lacking = maps.Collect(maps.All(l.coverage.lacking))
}

// isIdle reports whether no write-back is in flight or scheduled.
func (w *writeBacks) isIdle() bool {
	return w.inFlight == nil && len(w.writeThroughs) == 0 && w.due.IsZero()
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

// releaseHead is called periodically. The next read decodes the head again.
func (s *directReads) releaseHead() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ShouldRelease(s.decoded, IdleTicks) {
		s.decoded = nil
	}
}

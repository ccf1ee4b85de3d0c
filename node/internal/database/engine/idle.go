package engine

import (
	"maps"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
)

const (
	// An idle lane gets one in slowTick ticks.
	slowTick = int(dormantPause / TickInterval)
	// lastRecordTicks is how long a lane keeps its last head in encoded form. No ballot is kept for longer.
	lastRecordTicks = 10
)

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
	if l.headTicks > lastRecordTicks {
		l.series.ReleaseRecord()
	}
	if !l.writeBacks.isIdle() || !l.releases.isEmpty() || l.sighting.head != nil || l.exclusive != nil {
		l.noteActivity()
	}
	if store.ShouldRelease(l.committed, l.headTicks) {
		l.releaseHead()
	}
	if l.quietTicks >= store.IdleTicks {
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
	l.committed = &head.Head{Settings: h.Settings, State: h.State, Floor: h.Floor, Stamp: h.Stamp}
	l.coverage.head = nil
	l.coverage.lacking = nil
	l.writeBacks.head = new(head.Head)
	l.writeBacks.stored = 0
}

// becomeIdle releases the memory that only a busy lane needs. That includes maps, because they never shrink.
func (l *lane) becomeIdle() {
	l.cache.evict(l.cfg.CacheBytes / 4 * 3) // a busy lane can evict only its own items
	l.cache.shrink()
	if l.isIdle.Swap(true) {
		return
	}
	l.forwarding.ownership = head.Ownership{}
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

// releaseHead is called periodically. The next read decodes the head again.
func (s *directReads) releaseHead() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if store.ShouldRelease(s.decoded, store.IdleTicks) {
		s.decoded = nil
	}
}

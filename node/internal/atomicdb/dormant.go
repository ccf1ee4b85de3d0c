package atomicdb

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// dormantPause is how long the maintainer of an empty database sleeps unless its head changes. It still has to
// notice a garbage marker that arrives late.
const dormantPause = 5 * time.Second

// dormancy is the sleep of a maintainer. Most listed databases stay empty, and must not cost a timer each.
type dormancy struct {
	head version.Version // that the maintainer has seen
	end  context.CancelFunc
}

// canSleep reports whether the database has been empty for long enough to have no work left.
func (m *maintainer) canSleep() bool {
	h := m.head
	isEmpty := h.State == Ready && h.Keys == 0 && len(h.entries) == 0 && len(h.holds) == 0 && h.Swept == h.Floor
	return isEmpty && m.sweep == nil && time.Since(m.changedAt) > takeoverTime+garbageInterval
}

// sleepUntilChange returns when the local head no longer has the given version, or after dormantPause.
func (m *maintainer) sleepUntilChange(ctx context.Context, head version.Version) {
	ctx, cancel := context.WithTimeout(ctx, dormantPause)
	defer cancel()
	current := &m.lane.dormancy
	current.Store(&dormancy{head, cancel})
	<-ctx.Done()
	current.Store(nil)
}

// needsTick reports whether a lane has periodic work. It wakes the maintainer if the head has changed.
func (l *lane) needsTick() bool {
	sleeping := l.dormancy.Load()
	if sleeping == nil {
		return true
	}
	if meta, err := l.cfg.Replica.Store.Lookup(l.headKey); err != nil || meta.Version != sleeping.head {
		sleeping.end()
		return true
	}
	return l.waiters.count.Load() > 0
}

package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// dormantPause is how long the maintainer of an idle database sleeps unless its head changes or a key expires. It still
// has to notice a garbage marker that arrives late.
const dormantPause = 5 * time.Second

// dormancy is the sleep of a maintainer. Most databases are idle, and must not cost a wakeup for each tick.
type dormancy struct {
	isAsleep atomic.Bool
	hasKeys  atomic.Bool   // valid while isAsleep is set
	alarm    chan struct{} // has a buffer of one
}

// wake ends the current sleep, or else the next one.
func (d *dormancy) wake() {
	select {
	case d.alarm <- struct{}{}:
	default:
	}
}

// canSleep reports whether the head has been unchanged for long enough to have no work left.
func (m *maintainer) canSleep() bool {
	h := m.head
	isSettled := h.State == head.Ready && len(h.Entries) == 0 && len(h.Holds) == 0 && h.Swept == h.Floor &&
		h.Reserved == (head.Reservation{})
	return isSettled && m.sweep == nil && time.Since(m.changedAt) > TakeoverTime+garbageInterval
}

// sleep returns when the local head has changed or a key has expired, or after dormantPause.
func (m *maintainer) sleep(ctx context.Context) {
	d := &m.lane.dormancy
	d.hasKeys.Store(m.head.Keys > 0)
	d.isAsleep.Store(true)
	defer d.isAsleep.Store(false)
	select {
	case <-d.alarm:
	case <-time.After(dormantPause):
	case <-ctx.Done():
	}
}

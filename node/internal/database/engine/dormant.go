package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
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
	isSettled := h.State == Ready && len(h.Entries) == 0 && len(h.Holds) == 0 && h.Swept == h.Floor &&
		h.Reserved == (Reservation{})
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

// headVersions follows the heads in the local store. One walk over them is much cheaper than a lookup for each.
type headVersions map[int]version.Version

// update returns the result of Store.Local, and calls onChange for each head that has changed since the last call or is
// corrupt.
func (known headVersions) update(s *storage, onChange func(number int)) (local []int) {
	note := func(number int, meta replication.Meta) {
		if known[number] != meta.Version {
			known[number] = meta.Version
			onChange(number)
		}
	}
	local = make([]int, 0, len(known))
	for number, meta := range s.LocalHeads {
		note(number, meta)
		if !meta.Deleted {
			local = append(local, number)
		}
	}
	if count, _ := s.cfg.Replica.Store.Damaged(); count > 0 { // the walk does not show corruption, and may have failed
		for number := range known {
			meta, _ := s.cfg.Replica.Store.Lookup(s.Status(number).HeadKey) // zero without a readable record
			note(number, meta)
		}
	}
	return local
}

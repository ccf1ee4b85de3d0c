package indexguard

import (
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership"
)

// maxObservationGap is the longest time between two observations of the members that does not
// count as a pause of this process.
const maxObservationGap = 5 * time.Second

// clusterHealth tracks for how long early purging of tombstones has been safe. The full tombstone
// age is a margin for failures, such as a paused node whose writes are still in a socket buffer, so
// it is shortened only while there are none. It is safe for concurrent use.
type clusterHealth struct {
	mu       sync.Mutex // guards the fields below
	since    time.Time  // the first of the consecutive healthy observations; zero if there is none
	observed time.Time  // the last observation
}

// observe records the current state of all nodes. It must be called several times per second.
func (h *clusterHealth) observe(members []membership.Member) {
	isDown := func(m membership.Member) bool {
		return m.Enrolled && !m.Vacant && !m.Live
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	switch {
	case slices.ContainsFunc(members, isDown):
		h.since = time.Time{}
	case h.since.IsZero() || h.hasGap(now):
		h.since = now
	}
	h.observed = now
}

// hasGap reports whether this process has been paused since the last observation. It also reads the
// wall clock, because the monotonic clock stands still while a machine is suspended. h.mu is held.
func (h *clusterHealth) hasGap(now time.Time) bool {
	return max(now.Sub(h.observed), now.Round(0).Sub(h.observed.Round(0))) > maxObservationGap
}

// hasLasted reports whether all nodes have been live for at least d,
// during which this process was not paused.
func (h *clusterHealth) hasLasted(d time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	return !h.since.IsZero() && !h.hasGap(now) && now.Sub(h.since) >= d
}

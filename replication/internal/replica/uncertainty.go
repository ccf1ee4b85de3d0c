package replica

import "time"

const (
	// maxDrift is the assumed limit on how fast two clocks drift apart, as a divisor: 200 ppm,
	// which is several times the error of an ordinary crystal.
	maxDrift = 5000
	// maxRangeAge is how long a report by SetMemberClocks may be used to expire values. The monitor
	// renews the report about once a second while it can measure a majority.
	maxRangeAge = 3 * time.Second
	// settleTime is how long a small clock change must persist before the cluster time follows it.
	// Invariant: it exceeds maxRangeAge plus the age of the oldest measurement in a report.
	settleTime = 15 * time.Second
)

// ClockRange bounds what one or more clocks showed when this machine's uptime was Up. The zero
// ClockRange means that nothing was measured.
type ClockRange struct {
	Earliest, Latest time.Time
	Up               time.Duration
}

// IsZero reports whether nothing was measured.
func (r ClockRange) IsZero() bool { return r.Earliest.IsZero() }

// At returns the range at another uptime, widened by how far the clocks may have drifted.
func (r ClockRange) At(up time.Duration) ClockRange {
	elapsed := up - r.Up
	drift := elapsed.Abs() / maxDrift
	return ClockRange{r.Earliest.Add(elapsed - drift), r.Latest.Add(elapsed + drift), up}
}

// Union returns the smallest range that contains r and other.
func (r ClockRange) Union(other ClockRange) ClockRange {
	other = other.At(r.Up)
	return ClockRange{earlier(r.Earliest, other.Earliest), later(r.Latest, other.Latest), r.Up}
}

// Refine combines r with a newer measurement of the same clock. The result is their intersection,
// so one slow exchange does not undo a precise measurement. If the two are disjoint, the clock was
// set, and only the newer one counts.
func (r ClockRange) Refine(newer ClockRange) ClockRange {
	if r.IsZero() {
		return newer
	}
	r = r.At(newer.Up)
	both := ClockRange{later(r.Earliest, newer.Earliest), earlier(r.Latest, newer.Latest), newer.Up}
	if both.Earliest.After(both.Latest) {
		return newer
	}
	return both
}

// Nearest returns the time in r that is closest to t.
func (r ClockRange) Nearest(t time.Time) time.Time { return later(r.Earliest, earlier(t, r.Latest)) }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// steadyClock follows a target clock without passing on the small steps that NTP makes, which would
// otherwise shorten TTLs. All its times are clock readings at uptime 0.
//
//   - A step is followed only after it has persisted for settleTime. By then all nodes have
//     measured it, so their margins cover the expiry times that this node computes afterwards.
//   - After a step forward, floor stays behind and catches up at the rate of maxDrift. Values
//     expire by floor, so those written before the step keep their full TTL.
type steadyClock struct {
	base time.Time
	// floor is the lowest recent base, see also lowerFloor. Invariant: it is not after base.
	floor time.Time
	// past holds base as it was in the last two periods, the older one first. floor does not rise
	// above either, because other nodes may follow the same step that much later.
	past [2]time.Time
	// targets spans the targets since the uptime targets.Up.
	targets ClockRange
}

// reset sets the clock immediately.
func (c *steadyClock) reset(base time.Time, up time.Duration) {
	*c = steadyClock{base: base, floor: base, past: [2]time.Time{base, base}, targets: ClockRange{base, base, up}}
}

// follow records the current target. Once per settleTime it moves the clock as far as all targets
// of that period agree. The clock never trails the target by more than ExpiryMargin.
func (c *steadyClock) follow(target time.Time, up time.Duration) {
	c.targets.Earliest = earlier(c.targets.Earliest, target)
	c.targets.Latest = later(c.targets.Latest, target)
	if elapsed := up - c.targets.Up; elapsed >= settleTime {
		c.floor = earlier(c.floor.Add(elapsed/maxDrift), earlier(c.past[0], c.past[1]))
		c.past = [2]time.Time{c.past[1], c.base}
		c.base = c.targets.Nearest(c.base)
		c.targets = ClockRange{target, target, up}
	}
	c.base = ClockRange{Earliest: target.Add(-ExpiryMargin), Latest: target.Add(ExpiryMargin)}.Nearest(c.base)
	c.floor = later(c.base.Add(-ExpiryMargin), earlier(c.floor, c.base))
}

// lowerFloor moves the floor back to another node's clock. A clock that is off by more than
// ExpiryMargin is ignored, because its node corrects it before it computes expiry times.
func (c *steadyClock) lowerFloor(other time.Time) {
	if c.base.Sub(other) <= ExpiryMargin {
		c.floor = earlier(c.floor, other)
	}
}

// SetMemberClocks records the clocks of this node and of all recently measured members, by node id.
// They must include a majority. The map must not be changed afterwards.
//
// A member that was behind may have written expiry times by that clock. If it is no longer
// measured, or its clock has jumped forward, the floor therefore takes its place.
func (t *ClusterTime) SetMemberClocks(self string, clocks map[string]ClockRange) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, last := range t.clocks {
		if now := clocks[id]; id != self && (now.IsZero() || now.Earliest.After(last.At(now.Up).Latest)) {
			t.steady.lowerFloor(last.Earliest.Add(-last.Up))
		}
	}
	t.clocks = clocks
	t.members = clocks[self]
	for _, clock := range clocks {
		if t.members.IsZero() { // a replica does not report its own clock
			t.members = clock.At(t.uptime()) // the age of the report counts from now
		}
		t.members = t.members.Union(clock)
	}
}

// nowWithUncertainty returns the result of Now, and how far the clocks of the members may be behind
// and ahead of it. Both are at most ExpiryMargin, which is also the result without a measurement.
//
// An old measurement still bounds ahead, so that a partitioned node can serve values until shortly
// before they expire. It does not bound behind, because deleting a value early cannot be undone.
func (t *ClusterTime) nowWithUncertainty() (now time.Time, behind, ahead time.Duration) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	up := t.uptime()
	now = t.at(up)
	if t.members.IsZero() {
		return now, ExpiryMargin, ExpiryMargin
	}
	all := ClockRange{t.steady.floor.Add(up), now, up}.Union(t.members)
	behind = min(now.Sub(all.Earliest), ExpiryMargin)
	ahead = min(all.Latest.Sub(now), ExpiryMargin)
	if up-t.members.Up > maxRangeAge {
		behind = ExpiryMargin
	}
	return now, behind, ahead
}

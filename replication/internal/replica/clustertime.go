package replica

import (
	"sync"
	"time"
)

// ClusterTime is the time by which values expire. It starts as wall time, and is then counted by
// how long the machine is up. So each value lives for as long as it was given, also if the clocks
// of all nodes are set meanwhile:
//
//	wall clock      10:00 ─────▶ 10:05 ── is set to ──▶ 12:05 ─────▶ 12:10
//	cluster time    10:00 ─────▶ 10:05 ───────────────────────────▶ 10:10
//
// From then on the wall clock is two hours ahead of the cluster time, for good: there may always be
// values that were written before. Clients are told wall time, see ToWall. The members agree on the
// cluster time, see package repair, and each saves it. Safe for concurrent use.
type ClusterTime struct {
	wall   func() time.Time
	uptime func() time.Duration

	mu sync.RWMutex // guards the fields below
	// base is what this node's own clock for the cluster time showed when the machine started.
	base time.Time
	// ahead is how far the wall clock is ahead of that clock. Invariant: it is 0 or more than
	// ExpiryMargin.
	ahead time.Duration
	// correction is how far the median clock is ahead of this node's clock, up to ExpiryMargin.
	correction time.Duration
	// steady is the cluster time at uptime 0. It follows base + correction with a delay.
	steady steadyClock
	// clocks is the last report by SetMemberClocks, and members the range that contains them all.
	clocks  map[string]ClockRange
	members ClockRange
	// skew is how far the wall clocks of most members are ahead of this one, 0 if unknown.
	skew time.Duration
	// isAgreed: see IsAgreed.
	isAgreed bool
}

// maxReadTime is how long it may take to read the clocks one after the other. It takes longer if
// the process is paused in between, and then they say nothing about each other.
const maxReadTime = time.Millisecond

// openClusterTime returns the time that goes on from what was saved. While the machine is up, it
// does so exactly. After that, the wall clock tells how long all was off, if it is not behind.
func openClusterTime(cfg Config, saved savedTime) *ClusterTime {
	// Without a monotonic reading, so that it can be compared with the clocks of other nodes.
	t := &ClusterTime{wall: func() time.Time { return cfg.Now().Round(0) }, uptime: cfg.Uptime, ahead: saved.ahead}
	wall := t.wall()
	uptime := t.uptime()
	if cfg.Boot != noBoot && saved.boot == cfg.Boot && uptime >= saved.uptime {
		t.base = saved.at.Add(-saved.uptime)
		t.isAgreed = true
		t.steady.reset(t.base, uptime)
		return t
	}
	now := wall.Add(-saved.ahead)
	if now.Before(saved.at) { // as on a machine without a battery for its clock
		now = saved.at
	}
	t.setAhead(now.Add(-uptime), wall.Sub(now))
	t.steady.reset(t.base, uptime)
	return t
}

// Reading is what the clocks of this node's machine show at one moment.
type Reading struct {
	Wall time.Time
	Up   time.Duration // for how long the machine is up
}

// Read reads the clocks.
func (t *ClusterTime) Read() Reading { return Reading{Up: t.uptime(), Wall: t.wall()} }

// IsSetSince reports whether the wall clock was set between r and an earlier reading.
func (r Reading) IsSetSince(before Reading) bool {
	return (r.Wall.Sub(before.Wall) - (r.Up - before.Up)).Abs() > ExpiryMargin
}

// Now returns the cluster time.
func (t *ClusterTime) Now() time.Time {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.steady.base.Add(t.uptime())
}

// Own returns what this node's clock for the cluster time shows when the machine is up for so long.
// Others are told this, not the corrected time: otherwise all would follow each other anywhere.
func (t *ClusterTime) Own(up time.Duration) time.Time {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.base.Add(up)
}

// ToWall returns what the wall clocks of most members show at a cluster time, as that of
// Record.Ends. The two are equal unless clocks were set.
func (t *ClusterTime) ToWall(at int64) int64 {
	if at == 0 { // never
		return 0
	}
	return at + t.wallAhead().Milliseconds()
}

// FromWall is the inverse of ToWall.
func (t *ClusterTime) FromWall(wall int64) int64 {
	if wall == 0 {
		return 0
	}
	return max(1, wall-t.wallAhead().Milliseconds())
}

// wallAhead returns how far the wall clocks of most members are ahead of the cluster time. It is 0
// or the same for long, so that clients are told the same time again.
func (t *ClusterTime) wallAhead() time.Duration {
	t.mu.RLock()
	defer t.mu.RUnlock()
	ahead := t.ahead
	if t.skew.Abs() > ExpiryMargin { // this node's wall clock is wrong
		ahead += t.skew
	}
	if ahead.Abs() <= ExpiryMargin {
		return 0
	}
	return ahead
}

// SetSkew records how far the wall clocks of most members are ahead of this node's.
func (t *ClusterTime) SetSkew(skew time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skew = skew
}

// Correct records how far the median clock is ahead of this node's clock. A difference of more than
// ExpiryMargin sets this node's clock and the cluster time immediately. A smaller one is followed
// with a delay, see steadyClock.
func (t *ClusterTime) Correct(by time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.correction = by; by.Abs() > ExpiryMargin {
		t.correction = 0
		t.setAhead(t.base.Add(by), t.ahead-by)
		t.steady.reset(t.base, t.uptime())
	}
	t.follow()
}

// follow passes the corrected clock on to the cluster time. The caller holds t.mu.
func (t *ClusterTime) follow() { t.steady.follow(t.base.Add(t.correction), t.uptime()) }

// setAhead sets this node's clock for the cluster time. If it is near the wall clock, the two become
// one. The caller holds t.mu.
func (t *ClusterTime) setAhead(base time.Time, ahead time.Duration) {
	if ahead.Abs() <= ExpiryMargin {
		base = base.Add(ahead)
		ahead = 0
	}
	t.base = base
	t.ahead = ahead
}

// SetAgreed records that other members agree on this time, or that a learner takes it over.
func (t *ClusterTime) SetAgreed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isAgreed = true
}

// IsAgreed reports whether other members have agreed on this time since the machine has started.
func (t *ClusterTime) IsAgreed() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.isAgreed
}

// followWall returns by how much the wall clock was set since the last call. A change of up to
// ExpiryMargin counts as an adjustment by NTP: this node's clock follows it, and followWall returns
// 0. A larger change leaves the cluster time as it is.
func (t *ClusterTime) followWall() (set time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.follow()
	up := t.uptime()
	wall := t.wall()
	if t.uptime()-up > maxReadTime {
		return 0
	}
	set = wall.Sub(t.base.Add(up)) - t.ahead
	if set.Abs() <= ExpiryMargin {
		t.base = t.base.Add(set)
		// A step toward the median replaces that much of the correction.
		t.correction = min(max(t.correction-set, min(t.correction, 0)), max(t.correction, 0))
		return 0
	}
	t.skew = 0
	t.setAhead(t.base, t.ahead+set)
	return set
}

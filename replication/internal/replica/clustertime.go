package replica

import (
	"sync"
	"time"
)

// ClusterTime is the clock that expiry uses. It starts at wall time and then advances with the
// machine's uptime. A value therefore lives for its full TTL, even if the wall clocks of all nodes
// are set in the meantime:
//
//	wall clock      10:00 ─────▶ 10:05 ── is set to ──▶ 12:05 ─────▶ 12:10
//	cluster time    10:00 ─────▶ 10:05 ───────────────────────────▶ 10:10
//
// In this example the wall clock stays two hours ahead of the cluster time permanently, because
// values from before the change may always exist. Clients see wall time; see ToWall.
//
// Each node has a local clock for the cluster time, which it saves and reports to its peers.
// Package repair corrects it to the median of all members. ClusterTime is safe for concurrent use.
type ClusterTime struct {
	wall   func() time.Time
	uptime func() time.Duration

	mu sync.RWMutex // guards the fields below
	// base is the value of the local clock at uptime 0.
	base time.Time
	// ahead is how far the wall clock is ahead of the local clock. Invariant: it is 0, or its
	// magnitude exceeds ExpiryMargin.
	ahead time.Duration
	// correction is how far the median clock is ahead of the local clock, up to ExpiryMargin.
	correction time.Duration
	// steady is the cluster time at uptime 0. It follows base + correction with a delay.
	steady steadyClock
	// clocks is the last report by SetMemberClocks, and members the range that contains them all.
	clocks  map[string]ClockRange
	members ClockRange
	// skew is how far the median wall clock is ahead of this node's, or 0 if that is unknown.
	skew time.Duration
	// agreedAhead is the result of AgreedOffset, and hasWallMajority is set while a majority supports it.
	agreedAhead     time.Duration
	hasWallMajority bool
	// wasWallSet and wasKnown record the events that Replica.ReviseUnknownTime depends on.
	wasWallSet, wasKnown bool
	// isAgreed is the result of IsAgreed.
	isAgreed bool
	// isFollower is true on a replica; see SetFollower.
	isFollower bool
}

// maxReadTime is the maximum time between reading the uptime and the wall clock. A longer gap means
// that the process was paused, and the two readings are not comparable.
const maxReadTime = time.Millisecond

// openClusterTime resumes the cluster time from its saved state. Within the same boot, the uptime
// gives the exact time. After a reboot, the wall clock estimates the downtime, but the cluster time
// never starts before the saved time.
func openClusterTime(cfg Config, saved savedTime) *ClusterTime {
	// Round strips the monotonic reading, so that the time is comparable with other nodes' clocks.
	readWall := func() time.Time { return cfg.Now().Round(0) }
	t := &ClusterTime{wall: readWall, uptime: cfg.Uptime, ahead: saved.ahead, agreedAhead: saved.agreedAhead}
	uptime := t.uptime()
	if cfg.Boot != noBoot && saved.boot == cfg.Boot && uptime >= saved.uptime {
		t.base = saved.at.Add(-saved.uptime)
		t.isAgreed = true
		t.steady.reset(t.base, uptime)
		return t
	}
	t.estimate(saved.ahead, saved.at)
	return t
}

// estimate sets the cluster time from a wall clock that is assumed to be ahead by the given duration, but not
// to a time before earliest. The caller holds t.mu.
func (t *ClusterTime) estimate(ahead time.Duration, earliest time.Time) {
	local := t.Read()
	now := local.Wall.Add(-ahead)
	if now.Before(earliest) { // for example, on a machine without a battery-backed clock
		now = earliest
	}
	t.setAhead(now.Add(-local.Up), local.Wall.Sub(now))
	t.steady.reset(t.base, local.Up)
}

// Reading is a simultaneous reading of this machine's wall clock and uptime.
type Reading struct {
	Wall time.Time
	Up   time.Duration // the uptime
}

// Read reads the wall clock and the uptime. It retries if the process was paused between the two.
func (t *ClusterTime) Read() Reading {
	for {
		r := Reading{Up: t.uptime(), Wall: t.wall()}
		if t.uptime()-r.Up <= maxReadTime {
			return r
		}
	}
}

// WallSteppedSince reports whether the wall clock was set by more than ExpiryMargin between an earlier
// reading and r.
func (r Reading) WallSteppedSince(before Reading) bool {
	return (r.Wall.Sub(before.Wall) - (r.Up - before.Up)).Abs() > ExpiryMargin
}

// Now returns the cluster time.
func (t *ClusterTime) Now() time.Time {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.at(t.uptime())
}

// at returns the cluster time at the given uptime. The caller holds t.mu.
func (t *ClusterTime) at(up time.Duration) time.Time {
	now := t.steady.base.Add(up)
	if !t.isFollower {
		return now
	}
	limit := now.Add(MaxSkew)
	if t.members.IsZero() {
		return limit
	}
	return ClockRange{Earliest: now, Latest: limit}.Nearest(t.members.At(up).Latest)
}

// SetFollower records whether this node is a replica. No margin covers the clock of a replica, so an expiry
// time that it computed with a clock that is behind would come early. Its cluster time is therefore the
// latest time that the clock of a member may show.
func (t *ClusterTime) SetFollower(isFollower bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isFollower = isFollower
}

// Uncorrected returns the value of the local clock at the given uptime. Peers are sent this value instead
// of the corrected time. Otherwise the nodes would follow each other's corrections and drift
// without bound.
func (t *ClusterTime) Uncorrected(up time.Duration) time.Time {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.base.Add(up)
}

// ToWall converts a cluster time in Unix milliseconds, such as Record.Ends, to the wall time of
// most members. The two are equal unless the wall clocks were set.
func (t *ClusterTime) ToWall(at int64) int64 {
	if at == 0 { // no expiry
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

// wallAhead returns how far the wall clocks of most members are ahead of the cluster time. It
// ignores small differences, so that clients get the same expiry time on every request.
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

// SetSkew records how far the median wall clock is ahead of this node's.
func (t *ClusterTime) SetSkew(skew time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skew = skew
}

// Correct records how far the median clock is ahead of the local clock. A difference of more than
// ExpiryMargin sets the local clock and the cluster time immediately. A smaller one is applied with
// a delay; see steadyClock.
func (t *ClusterTime) Correct(by time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.correction = by
	if by.Abs() > ExpiryMargin {
		t.correction = 0
		t.setAhead(t.base.Add(by), t.ahead-by)
		t.steady.reset(t.base, t.uptime())
	}
	t.follow()
}

// follow passes the corrected clock on to the cluster time. The caller holds t.mu.
func (t *ClusterTime) follow() { t.steady.follow(t.base.Add(t.correction), t.uptime()) }

// setAhead sets the local clock and its offset from the wall clock. If the offset is within
// ExpiryMargin, the local clock snaps to the wall clock. The caller holds t.mu.
func (t *ClusterTime) setAhead(base time.Time, ahead time.Duration) {
	if ahead.Abs() <= ExpiryMargin {
		base = base.Add(ahead)
		ahead = 0
	}
	t.base = base
	t.ahead = ahead
}

// SetAgreed records that other members agree with this time, or that a learner is adopting it.
func (t *ClusterTime) SetAgreed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isAgreed = true
}

// IsAgreed reports whether other members have agreed with this time since the machine booted.
func (t *ClusterTime) IsAgreed() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.isAgreed
}

// followWall returns by how much the wall clock was set since the last call. A change of up to
// ExpiryMargin counts as an adjustment by NTP: the local clock follows it, and followWall returns
// 0. A larger change does not affect the cluster time, except through Replica.ReviseUnknownTime.
func (t *ClusterTime) followWall() (set time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.follow()
	local := t.Read()
	set = local.Wall.Sub(t.base.Add(local.Up)) - t.ahead
	if set.Abs() <= ExpiryMargin {
		t.base = t.base.Add(set)
		// A step toward the median replaces that much of the correction.
		t.correction = min(max(t.correction-set, min(t.correction, 0)), max(t.correction, 0))
		return 0
	}
	t.skew = 0
	t.wasWallSet = true
	t.setAhead(t.base, t.ahead+set)
	return set
}

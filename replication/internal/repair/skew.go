package repair

import (
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/replica"
)

const (
	// maxSkewRTT is the longest round trip for which an exchange measures a peer's clock. The error
	// of a measurement is up to half the round trip.
	maxSkewRTT = 100 * time.Millisecond
	// skewIntervals is the number of intervals for which a measurement is valid, so that a clock
	// that has since been corrected is not judged by an old reading.
	skewIntervals = 10
)

// peerClock holds the measurements of a peer's clocks. A response carries the peer's uncorrected
// cluster time, and a request from the peer carries its wall time.
type peerClock struct {
	// bounds contains the peer's uncorrected cluster time, based on all exchanges so far.
	bounds replica.ClockRange
	// at is this node's reading at the last exchange within maxSkewRTT, or zero if there was none.
	at replica.Reading
	// ahead is how far the peer's wall clock is ahead of its cluster time, and confirmedAt is this
	// node's reading when that was confirmed. Until then, ahead is assumed to be 0 as of the first
	// measurement. lastAhead is the unconfirmed offset from the peer's last request, which arrived
	// at lastAt.
	ahead, lastAhead    time.Duration
	confirmedAt, lastAt replica.Reading
	// hasWall is set if ahead was confirmed since the peer was last silent.
	hasWall bool
	// askedAs is the peer's role when the latest exchange started, and measuredAs is the same for the
	// latest exchange that succeeded.
	askedAs, measuredAs peerRole
}

// peerRole determines whether a peer's clock counts.
type peerRole struct{ isSynced, isMember bool }

// clockRole returns the role that p had before its clock was measured and still has. An earlier
// measurement may show the time of a learner that had not adopted the cluster time yet.
func (p *peer) clockRole() peerRole {
	was := p.clock.measuredAs
	return peerRole{isSynced: was.isSynced && p.isSynced, isMember: was.isMember && p.counts}
}

// now returns the best estimate of the peer's clock at a reading of this node's clocks.
func (c *peerClock) now(local replica.Reading) time.Time {
	bounds := c.bounds.At(local.Up)
	return bounds.Earliest.Add(bounds.Latest.Sub(bounds.Earliest) / 2)
}

// isFresh reports whether the bounds of the clock were measured recently.
func (c *peerClock) isFresh(local replica.Reading) bool {
	return !c.bounds.IsZero() && local.Up-c.bounds.Up <= skewIntervals*Interval
}

// Skew returns an error that describes the difference if this node's wall clock is more than
// replica.MaxSkew away from the median of all clocks.
func (m *Monitor) Skew() error {
	median, peers := m.wallSkew()
	if median.Abs() <= replica.MaxSkew {
		return nil
	}
	direction := "behind"
	if median < 0 {
		direction = "ahead of"
	}
	return fmt.Errorf("wall clock is %v %s the median of %d peers, which exceeds %v",
		median.Abs().Round(time.Millisecond), direction, peers, replica.MaxSkew)
}

// wallSkew returns how far the median wall clock is ahead of this node's, and the number of peers
// that were measured.
func (m *Monitor) wallSkew() (median time.Duration, peers int) {
	local := m.cfg.Replica.Time.Read()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.medianSkew(local, func(p *peer) (time.Duration, bool) {
		return p.status.Skew, p.status.SkewKnown && !local.WallSteppedSince(p.clock.at)
	})
}

// medianSkew returns the median offset of the recently measured clocks, including this node's, and
// the number of peers among them. skew returns how far a peer's clock is ahead. With an even number
// of clocks, the earlier of the middle two is used. With fewer than two peers the median is 0,
// because it is impossible to determine which clock is wrong. The clock of a replica never counts, not
// even on that replica, for which one member is therefore enough. The caller holds m.mu.
func (m *Monitor) medianSkew(
	local replica.Reading, skew func(*peer) (ahead time.Duration, known bool),
) (median time.Duration, peers int) {
	skews := []time.Duration{0}
	for _, p := range m.byID {
		if p.isReplica || p.clock.at == (replica.Reading{}) || local.Up-p.clock.at.Up > skewIntervals*Interval {
			continue
		}
		if ahead, known := skew(p); known {
			skews = append(skews, ahead)
		}
	}
	peers = len(skews) - 1
	if peers > 0 && m.cfg.Members.View().IsReplica() {
		skews = skews[1:]
	} else if peers < 2 {
		return 0, peers
	}
	slices.Sort(skews)
	return skews[(len(skews)-1)/2], peers
}

// updateClock records the cluster time from a peer's response, and corrects this node's cluster
// time. local is this node's reading after the exchange, which took rtt. The caller holds m.mu.
func (m *Monitor) updateClock(p *peer, answered time.Time, local replica.Reading, rtt time.Duration) {
	remote := answered.Add(rtt / 2)
	measured := replica.ClockRange{Earliest: answered, Latest: answered.Add(rtt), Up: local.Up}
	p.clock.bounds = p.clock.bounds.Refine(measured)
	p.clock.measuredAs = p.clock.askedAs
	if rtt <= maxSkewRTT {
		p.clock.at = local
		if p.clock.confirmedAt == (replica.Reading{}) {
			p.clock.confirmedAt = local
			p.clock.lastAt = local
		}
		p.status.Skew = remote.Add(p.clock.ahead).Sub(local.Wall)
		// If this node's wall clock was set, the peer's probably was too, and ahead is outdated.
		p.status.SkewKnown = !local.WallSteppedSince(p.clock.confirmedAt)
	}
	switch {
	case p.isReplica:
	case m.cfg.Members.View().IsReplica():
		m.followMembers(local)
	default:
		m.correctTime(p, local, remote, replica.ExpiryMargin+rtt/2)
	}
	m.boundClocks(local)
}

// refreshClocks updates the state that is derived from the clocks between exchanges.
func (m *Monitor) refreshClocks() {
	local := m.cfg.Replica.Time.Read()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cfg.Replica.ReviseUnknownTime()
	m.boundClocks(local)
	m.reportWallOffsets()
}

// reportWallOffsets reports the confirmed wall clocks of the members that respond. The caller holds m.mu.
func (m *Monitor) reportWallOffsets() {
	view := m.cfg.Members.View()
	var offsets []time.Duration
	for id, p := range m.byID {
		p.clock.hasWall = p.clock.hasWall && !p.isSilent()
		if p.clock.hasWall && view.Counts(id) {
			offsets = append(offsets, p.clock.ahead)
		}
	}
	m.cfg.Replica.Time.SetWallOffsets(view, offsets)
}

// boundClocks reports the clocks of the recently measured members, from which the expiry margin is
// derived. It reports nothing unless they are a majority of every roster. Any two majorities share
// a clock, so the ranges of two nodes overlap even if a network partition separates the nodes
// later. The caller holds m.mu.
func (m *Monitor) boundClocks(local replica.Reading) {
	view := m.cfg.Members.View()
	clock := m.cfg.Replica.Time
	clock.SetFollower(view.IsReplica())
	own := clock.Uncorrected(local.Up)
	clocks := map[string]replica.ClockRange{view.Self: {Earliest: own, Latest: own, Up: local.Up}}
	if view.IsReplica() {
		clear(clocks)
	}
	for _, member := range view.Others {
		if p := m.byID[member.ID]; p != nil && p.clock.isFresh(local) {
			clocks[member.ID] = p.clock.bounds
		}
	}
	for _, roster := range view.LevelRosters() {
		measured := 0
		for _, id := range roster {
			if !clocks[id].IsZero() {
				measured++
			}
		}
		if measured <= len(roster)/2 {
			return
		}
	}
	clock.SetMemberClocks(view.Self, clocks)
}

// correctTime corrects this node's cluster time after an exchange in which p's time was remote. The
// two times agree if they differ by at most margin.
//
//   - With three or more clocks, the median counts, so that one wrong clock cannot expire values on
//     all nodes. If only one of several peers is reachable, its time must agree.
//   - In a cluster of two, a node that has just rebooted adopts the other node's time. Otherwise
//     both use the earlier time, so that no value expires early.
//   - A learner's clock counts only once the learner is synced. Otherwise two new machines could
//     outvote the only member. The learners of that member adopt its time and ignore each other.
//
// The caller holds m.mu.
func (m *Monitor) correctTime(p *peer, local replica.Reading, remote time.Time, margin time.Duration) {
	current := m.cfg.Members.View()
	clock := m.cfg.Replica.Time
	own := clock.Uncorrected(local.Up)
	median, peers := m.medianSkew(local, func(p *peer) (time.Duration, bool) {
		role := p.clockRole()
		// Only a difference beyond the measurement error counts, so that the result does not
		// jitter.
		return p.clock.bounds.At(local.Up).Nearest(own).Sub(own), role.isSynced || role.isMember && !current.Synced
	})
	skew := remote.Sub(own)
	isPair := len(current.Others) == 1
	agrees := skew.Abs() <= margin
	role := p.clockRole()
	switch {
	case isPair && !current.Counts(current.Self):
		if role.isMember {
			clock.Correct(p.clock.bounds.Nearest(own).Sub(own))
			clock.SetAgreed()
		}
		return
	case peers >= 2:
		clock.Correct(median)
	case agrees:
		if isPair {
			clock.Correct(0)
		}
	case isPair && role.isSynced && !clock.IsAgreed():
		clock.Correct(skew)
	case isPair && (role.isSynced || !clock.IsAgreed()):
		clock.Correct(min(0, skew))
	default:
		return
	}
	// A member whose clock agrees need not be synced, because after a power cut no member is.
	if peers >= 2 || role.isSynced || agrees && role.isMember {
		clock.SetAgreed()
	}
}

// followMembers is correctTime for a replica, whose own clock has no vote. It adopts the median of the
// members' clocks once it has measured a majority of them. The caller holds m.mu.
func (m *Monitor) followMembers(local replica.Reading) {
	view := m.cfg.Members.View()
	clock := m.cfg.Replica.Time
	own := clock.Uncorrected(local.Up)
	var skews []time.Duration
	for _, member := range view.Others {
		// A member that is not synced may have just rebooted with a wrong clock.
		p := m.byID[member.ID]
		if p != nil && member.Synced && p.clockRole().isSynced && p.clock.isFresh(local) {
			skews = append(skews, p.clock.bounds.At(local.Up).Nearest(own).Sub(own))
		}
	}
	if view.Joining() || len(skews) <= len(view.Rosters[0])/2 {
		return
	}
	slices.Sort(skews)
	// Between the middle two of an even number, the clock stays as it is.
	clock.Correct(min(max(0, skews[(len(skews)-1)/2]), skews[len(skews)/2]))
	clock.SetAgreed()
}

// recordWall uses the wall time in a peer's request to measure how far the peer's wall clock is
// ahead of its cluster time. A request can be stale, because this process was paused or because all
// clocks were set after it was sent. Two consecutive requests must therefore agree, and this node's
// clock must not have been set between them. Requests right after a pause are ignored, because repeated
// pauses can delay two of them equally. The caller holds m.mu.
func (m *Monitor) recordWall(p *peer, wall time.Time) {
	if p.clock.bounds.IsZero() {
		return
	}
	local := m.cfg.Replica.Time.Read()
	if m.pauses.tick(local.Up) {
		return
	}
	ahead := wall.Add(p.status.RTT / 2).Sub(p.clock.now(local))
	if ahead.Abs() <= replica.ExpiryMargin {
		ahead = 0
	}
	if (ahead-p.clock.lastAhead).Abs() <= replica.ExpiryMargin && !local.WallSteppedSince(p.clock.lastAt) {
		p.clock.ahead = ahead
		p.clock.hasWall = true
		p.clock.confirmedAt = local
	}
	p.clock.lastAhead = ahead
	p.clock.lastAt = local
}

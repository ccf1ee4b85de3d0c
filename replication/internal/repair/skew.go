package repair

import (
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/replica"
)

const (
	// maxSkewRTT is the longest round trip of an exchange that measures a peer's clock: the error is
	// up to half of it.
	maxSkewRTT = 100 * time.Millisecond
	// skewIntervals is for how many intervals a measurement counts, so that a clock which was
	// corrected since is not judged by its earlier time.
	skewIntervals = 10
)

// peerClock is what exchanges have shown of a peer's clocks.
type peerClock struct {
	// bounds contains the peer's clock for the cluster time, by all exchanges so far.
	bounds replica.ClockRange
	// at is this node's clocks at the last exchange within maxSkewRTT; zero if there was none.
	at replica.Reading
	// ahead is how far the peer's wall clock is ahead of its cluster time, and toldAt this node's
	// clocks when the peer told that. Until it does, the two are taken to agree since the first
	// measurement. lastAhead is by its last request alone, which came at lastAt.
	ahead, lastAhead time.Duration
	toldAt, lastAt   replica.Reading
}

// now returns the best estimate of the peer's clock at a reading of this node's clocks.
func (c *peerClock) now(local replica.Reading) time.Time {
	bounds := c.bounds.At(local.Up)
	return bounds.Earliest.Add(bounds.Latest.Sub(bounds.Earliest) / 2)
}

// Skew returns nil, or an error that says by how much this node's wall clock differs from the
// median of all clocks if that is more than replica.MaxSkew.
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

// wallSkew returns how far the median of the wall clocks is ahead of this node's, and the number of
// peers that it is of.
func (m *Monitor) wallSkew() (median time.Duration, peers int) {
	local := m.cfg.Replica.Time.Read()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.medianSkew(local, func(p *peer) (time.Duration, bool) {
		return p.status.Skew, p.status.SkewKnown && !local.IsSetSince(p.clock.at)
	})
}

// medianSkew returns the median of how far clocks are ahead of this node's, itself included, and of
// how many peers they are. Of the middle two it is the earlier one. It takes at least two peers to
// tell which clock is wrong. The caller holds m.mu.
func (m *Monitor) medianSkew(local replica.Reading, skew func(*peer) (ahead time.Duration, known bool)) (median time.Duration, peers int) {
	skews := []time.Duration{0}
	for _, p := range m.byID {
		if p.clock.at == (replica.Reading{}) || local.Up-p.clock.at.Up > skewIntervals*Interval {
			continue
		}
		if ahead, known := skew(p); known {
			skews = append(skews, ahead)
		}
	}
	if peers = len(skews) - 1; peers < 2 {
		return 0, peers
	}
	slices.Sort(skews)
	return skews[peers/2], peers
}

// updateClock records the cluster time with which a peer answered an exchange, and corrects that of
// this node. local is this node's reading after the exchange, which took rtt. The caller holds m.mu.
func (m *Monitor) updateClock(p *peer, answered time.Time, local replica.Reading, rtt time.Duration) {
	remote := answered.Add(rtt / 2)
	p.clock.bounds = p.clock.bounds.Refine(replica.ClockRange{Earliest: answered, Latest: answered.Add(rtt), Up: local.Up})
	if rtt <= maxSkewRTT {
		p.clock.at = local
		if p.clock.toldAt == (replica.Reading{}) {
			p.clock.toldAt = local
			p.clock.lastAt = local
		}
		p.status.Skew = remote.Add(p.clock.ahead).Sub(local.Wall)
		// If this node's clock was set, that of the peer probably was, too.
		p.status.SkewKnown = !local.IsSetSince(p.clock.toldAt)
	}
	m.correctTime(p, local, remote, replica.ExpiryMargin+rtt/2)
	m.boundClocks(local)
}

// updateClockBounds renews the range of the members' clocks between exchanges.
func (m *Monitor) updateClockBounds() {
	local := m.cfg.Replica.Time.Read()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.boundClocks(local)
}

// boundClocks reports the clocks of the recently measured members, from which the expiry margin is
// derived. It reports nothing unless they are a majority of every roster. Any two majorities share a
// clock, so the ranges of two nodes overlap even if a network partition separates the nodes later.
// The caller holds m.mu.
func (m *Monitor) boundClocks(local replica.Reading) {
	view := m.cfg.Members.View()
	clock := m.cfg.Replica.Time
	own := clock.Own(local.Up)
	clocks := map[string]replica.ClockRange{view.Self: {Earliest: own, Latest: own, Up: local.Up}}
	for _, member := range view.Others {
		if p := m.byID[member.ID]; p != nil && !p.clock.bounds.IsZero() && local.Up-p.clock.bounds.Up <= skewIntervals*Interval {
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

// correctTime corrects this node's cluster time after an exchange in which that of p was remote.
// margin is by how much the two may differ and still agree.
//
//   - Of three clocks or more the median counts, so that one wrong clock does not expire the values of
//     all. If only one of several others can be asked, its time has to agree.
//   - Of two nodes, one whose machine has just started takes over the time of the other. Otherwise
//     both go by the earlier time, so that no value expires too early.
//   - The clock of a learner counts once the learner is synced. Two new machines could otherwise
//     outvote the only member.
//
// The caller holds m.mu.
func (m *Monitor) correctTime(p *peer, local replica.Reading, remote time.Time, margin time.Duration) {
	current := m.cfg.Members.View()
	clock := m.cfg.Replica.Time
	own := clock.Own(local.Up)
	median, peers := m.medianSkew(local, func(p *peer) (time.Duration, bool) {
		// Only a difference beyond the measurement error counts, so that the result does not jitter.
		return p.clock.bounds.At(local.Up).Nearest(own).Sub(own), p.isSynced || p.counts && !current.Synced
	})
	skew := remote.Sub(own)
	areTwo := len(current.Others) == 1
	agrees := skew.Abs() <= margin
	switch {
	case peers >= 2:
		clock.Correct(median)
	case agrees:
		if areTwo {
			clock.Correct(0)
		}
	case areTwo && p.isSynced && !clock.IsAgreed():
		clock.Correct(skew)
	case areTwo && (p.isSynced || !clock.IsAgreed()):
		clock.Correct(min(0, skew))
	default:
		return
	}
	// A member whose clock agrees need not be synced, because after a power cut no member is.
	if peers >= 2 || p.isSynced || agrees && p.counts {
		clock.SetAgreed()
	}
}

// recordWall records by a request of a peer how far its wall clock is ahead of its cluster time. A
// request may be old when this process was paused, or from before all clocks were set. So two
// requests in a row have to agree, with no setting of this node's clock between them. The caller
// holds m.mu.
func (m *Monitor) recordWall(p *peer, wall time.Time) {
	if p.clock.at == (replica.Reading{}) {
		return
	}
	local := m.cfg.Replica.Time.Read()
	ahead := wall.Add(p.status.RTT / 2).Sub(p.clock.now(local))
	if ahead.Abs() <= replica.ExpiryMargin {
		ahead = 0
	}
	if (ahead-p.clock.lastAhead).Abs() <= replica.ExpiryMargin && !local.IsSetSince(p.clock.lastAt) {
		p.clock.ahead = ahead
		p.clock.toldAt = local
	}
	p.clock.lastAhead = ahead
	p.clock.lastAt = local
}

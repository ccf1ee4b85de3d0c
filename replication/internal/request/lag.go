package request

import (
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
)

// This file finds the lagging members by comparing each reply with the majority of the same request.
// A large value and equally slow nodes delay that majority too, so they make no member lag.
const (
	// A reply lags if it follows the majority by more than MinLag, plus the majority's own latency,
	// plus lagTrips round trips to its member. A call may have to wait for the previous batch, and for
	// the congestion window of TCP.
	MinLag   = 20 * time.Millisecond
	lagTrips = 3
	// On slow disks, lagWrites average writes of the majority take the place of MinLag. A write can
	// miss a sync on one member and not on the others.
	lagWrites = 3
	// Each stall adds one to the lag score of a member, and each punctual reply subtracts
	// punctualCredit. The member is lagging from maxLagScore, until the score is 0 or no reply has
	// lagged for lagMemory. A majority must have at most healthyScore.
	maxLagScore    = 8
	healthyScore   = 2
	punctualCredit = 0.01
	lagMemory      = 3 * time.Second
	// maxStall is the time after which a stall counts again.
	maxStall = 150 * time.Millisecond
)

// allowance returns by how much any reply may follow a majority with the given latency, not counting
// the distance of its member.
func (s *Sender) allowance(view *quorum.View, kind callKind, majorityTook time.Duration) time.Duration {
	if kind == lookupCall {
		return majorityTook + MinLag
	}
	return majorityTook + max(MinLag, lagWrites*s.writeTimes.ofMajority(view))
}

// hasLaggingLookups reports whether the member has recently lagged without waiting for its disk.
func (h *history) hasLaggingLookups() bool { return time.Since(h.lookupLaggedAt) < lagMemory }

// observeLag records a reply that has followed its majority by the time behind.
func (p *paces) observeLag(view *quorum.View, id string, kind callKind, behind, allowance time.Duration) {
	if m, _ := view.Member(id); !m.Live {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.of(id)
	if behind <= allowance+lagTrips*h.distance {
		if kind == diskCall || h.hasLaggingLookups() { // punctual lookups do not excuse a slow disk
			h.score -= punctualCredit
		}
		return
	}
	h.laggedAt = time.Now()
	if kind == lookupCall {
		h.lookupLaggedAt = h.laggedAt
	}
	isSameStall := h.laggedAt.Sub(h.countedAt) < min(behind, maxStall)
	if isSameStall && !h.isLagging {
		return
	}
	h.countedAt = h.laggedAt
	h.score = min(h.score+1, maxLagScore)
	// If several peers lag, this node or its own link is the cause.
	standsOut := view.HasMajority(func(i int) bool {
		m := &view.Members[i]
		return m.ID != id && m.Live && p.of(m.ID).score <= healthyScore
	})
	h.isLagging = standsOut && (h.isLagging || h.score == maxLagScore)
	p.mayLag.Store(true)
}

// observeMiss records a reply that lags and has not arrived yet.
func (p *paces) observeMiss(view *quorum.View, id string, kind callKind) {
	p.observeLag(view, id, kind, math.MaxInt64, 0)
}

// claimPing reports whether the caller should ping a lagging member now. Reads skip that member, so
// only pings show whether its lookups lag. They pause after each proof, to spare a starved member.
func (p *paces) claimPing(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.of(id)
	isDue := time.Since(h.pingedAt) >= HedgeAfter && time.Since(h.lookupLaggedAt) >= lagMemory/4
	if isDue {
		h.pingedAt = time.Now()
	}
	return isDue
}

// skipped returns the ids of the members that a new request does not wait for. Those are the lagging ones, and for a
// write also the peers that are warming up, whose busy disks would delay many writes before they count as lagging.
func (p *paces) skipped(view *quorum.View, isRead bool) (ids []string) {
	isWarmingUp := func(m quorum.Member) bool { return m.WarmingUp && m.Live && !isRead }
	if !p.mayLag.Load() && !slices.ContainsFunc(view.Others, isWarmingUp) {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for id := range p.byID {
		if p.of(id).isLagging {
			ids = append(ids, id)
		}
	}
	p.mayLag.Store(len(ids) > 0)
	for _, m := range view.Others {
		if isWarmingUp(m) {
			ids = append(ids, m.ID)
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool { return !isRead && slices.Contains(p.awaited, id) })
}

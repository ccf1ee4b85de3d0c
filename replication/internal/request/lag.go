package request

import (
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// This file is the part of lateness that compares a member with the majority of the same request. A slow script, a
// large value and equally slow nodes delay that majority too, so they make no member lag.
const (
	// A reply lags if it follows the majority by more than MinLag, plus the majority's own latency, plus lagTrips round
	// trips to its member. A call may have to wait for the previous batch, and for the congestion window of TCP.
	MinLag   = 20 * time.Millisecond
	lagTrips = 3
	// extraGrace is how much longer than that a request waits for a member that has replied to the previous one. The
	// short stalls of a healthy disk then cost no copy.
	extraGrace = 80 * time.Millisecond
	// Each stall adds one to the lag score of a member, and each punctual reply subtracts punctualCredit. The member is
	// lagging from maxLagScore, until the score is 0 or no reply has lagged for lagMemory.
	maxLagScore    = 8
	punctualCredit = 0.01
	lagMemory      = 3 * time.Second
	// distanceSamples is the number of recent status exchanges of which the shortest is the round trip to a member.
	distanceSamples = 32
)

// lag is the history of one member's replies relative to the majority.
type lag struct {
	roundTrips []time.Duration // oldest first
	distance   time.Duration   // their minimum

	score     float64
	laggedAt  time.Time // when the last lagging reply arrived
	countedAt time.Time // when one last raised the score
	isLagging bool

	// repliedAt is the time of the last reply of each kind. overdueSince is the start of the first call since then that
	// has exceeded its grace period, or zero.
	repliedAt, overdueSince [writeCall + 1]time.Time
}

func (g *lag) addRoundTrip(took time.Duration) {
	g.roundTrips = append(g.roundTrips[max(0, len(g.roundTrips)+1-distanceSamples):], took)
	g.distance = slices.Min(g.roundTrips)
}

// tolerance returns by how much a punctual reply may follow a majority with the given latency.
func (g *lag) tolerance(majorityTook time.Duration) time.Duration {
	return MinLag + majorityTook + lagTrips*g.distance
}

// noteReply records that the member is not overdue. The reply to a lookup proves nothing about its disk.
func (g *lag) noteReply(kind callKind, now time.Time) {
	for _, k := range []callKind{lookupCall, kind} {
		g.repliedAt[k] = now
		g.overdueSince[k] = time.Time{}
	}
}

func (g *lag) isSilent() bool { return !g.overdueSince[lookupCall].IsZero() }

func (g *lag) isOverdue() bool { return g.isSilent() || !g.overdueSince[writeCall].IsZero() }

// lagOf returns the current lag of a member. The caller holds l.mu.
func (l *lateness) lagOf(id string) *lag {
	g := &l.of(id).lag
	if g.score <= 0 || time.Since(g.laggedAt) >= lagMemory {
		g.score = 0
		g.isLagging = false
	}
	if g.isOverdue() && time.Since(g.laggedAt) >= kv.DefaultSilence { // this node may have sent no write since
		g.overdueSince[writeCall] = time.Time{}
	}
	return g
}

// observeLag records a reply that has followed its majority by the time behind.
func (l *lateness) observeLag(view *quorum.View, id string, behind, majorityTook time.Duration) {
	if m, _ := view.Member(id); !m.Live {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.lagOf(id)
	if behind <= g.tolerance(majorityTook) {
		g.score -= punctualCredit
		return
	}
	g.laggedAt = time.Now()
	isSameStall := g.laggedAt.Sub(g.countedAt) < min(behind, lateBy)
	if isSameStall && !g.isLagging {
		return
	}
	g.countedAt = g.laggedAt
	g.score = min(g.score+1, maxLagScore)
	// If several peers lag, this node or its own link is the cause.
	standsOut := view.HasMajority(func(i int) bool {
		m := &view.Members[i]
		return m.ID != id && m.Live && l.lagOf(m.ID).score <= maxLagScore/slowFactor
	})
	g.isLagging = standsOut && (g.isLagging || g.score == maxLagScore)
}

// observeMiss records a reply that lags and has not arrived yet.
func (l *lateness) observeMiss(view *quorum.View, id string) {
	l.observeLag(view, id, math.MaxInt64, 0)
}

// grace returns how long a request waits for a member after a majority with the given latency has replied.
func (l *lateness) grace(id string, majorityTook time.Duration, isPing bool) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch g := l.lagOf(id); {
	case !isPing && slices.Contains(l.awaited, id):
		return kv.DefaultTimeout
	case g.isSilent():
		return 0
	case !isPing && (g.isOverdue() || g.isLagging):
		return g.tolerance(majorityTook)
	default:
		return g.tolerance(majorityTook) + extraGrace
	}
}

// noteOverdue records that a call has exceeded its grace period, and returns since when the member has been overdue.
func (l *lateness) noteOverdue(id string, kind callKind, sent time.Time) (since time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.lagOf(id)
	if g.repliedAt[kind].After(sent) {
		return sent
	}
	if g.overdueSince[kind].IsZero() {
		g.overdueSince[kind] = sent
	}
	return g.overdueSince[kind]
}

// noteStored records that this node's own store has finished a write.
func (l *lateness) noteStored(self string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lagOf(self).noteReply(writeCall, time.Now())
}

// observeRoundTrip records the latency of a status exchange.
func (l *lateness) observeRoundTrip(id string, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lagOf(id).addRoundTrip(took)
}

func (l *lateness) awaitsAny() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.awaited) > 0
}

// SetAwaited sets the members that commits wait for even if they are slow. ids must not be modified afterwards.
func (s *Sender) SetAwaited(ids []string) {
	s.lateness.mu.Lock()
	defer s.lateness.mu.Unlock()
	s.lateness.awaited = ids
}

// Pace describes how a member keeps up with the majority.
type Pace struct {
	// IsLagging is set while its replies often follow those of the majority by far. Commits then do not wait for it,
	// unless IsAwaited is set because it would otherwise block the purging of tombstones.
	IsLagging, IsAwaited bool
	// IsOverdue is set if it has exceeded a grace period and has not replied since. IsSilent is set if that call was
	// a ping, so its disk is not the cause.
	IsOverdue, IsSilent bool
}

// Pace returns the pace of a member, which may be this node.
func (s *Sender) Pace(id string) Pace {
	l := &s.lateness
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.lagOf(id)
	return Pace{
		IsLagging: g.isLagging,
		IsAwaited: slices.Contains(l.awaited, id),
		IsOverdue: g.isOverdue(),
		IsSilent:  g.isSilent(),
	}
}

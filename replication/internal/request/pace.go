package request

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// Pace describes how a member keeps up with the majority. replication/DESIGN.md has a table of
// these states.
type Pace struct {
	// IsLagging is set while its replies often follow those of the majority by far. The default level
	// then does not wait for it. LagsInLookups is also set if its link or CPU is the cause.
	IsLagging, LagsInLookups bool
	// IsAwaited is set while writes wait for it anyway, because it blocks the purging of tombstones.
	IsAwaited bool
	// IsOverdue is set if it has exceeded a grace period and has not replied since. IsSilent is set
	// if that call was a lookup, so its disk is not the cause.
	IsOverdue, IsSilent bool
}

// callKind separates the calls that may wait for a disk from those that do not.
type callKind int

const (
	lookupCall callKind = iota // also a list, a ping or a status exchange
	diskCall                   // a write, a prepare or a fetch
)

// distanceSamples is the number of recent status exchanges of which the shortest is the round trip
// to a member.
const distanceSamples = 32

// paces tracks the Pace of all members. The zero value is ready to use, and it is safe for
// concurrent use.
type paces struct {
	mayLag atomic.Bool // false if no member is lagging, which saves requests the lock

	mu      sync.Mutex // guards the fields below
	byID    map[string]*history
	awaited []string // see Sender.SetAwaited
}

// history describes the recent replies of one member.
type history struct {
	roundTrips []time.Duration // oldest first
	distance   time.Duration   // their minimum

	score                    float64   // see maxLagScore
	laggedAt, lookupLaggedAt time.Time // when any call, and a lookup, last lagged
	countedAt                time.Time // when one last raised the score
	pingedAt                 time.Time
	isLagging                bool

	// repliedAt is the time of the last reply of each kind. overdueSince is the start of the first
	// call since then that has exceeded its grace period, or zero.
	repliedAt, overdueSince [diskCall + 1]time.Time
}

func (h *history) isSilent() bool { return !h.overdueSince[lookupCall].IsZero() }

func (h *history) isOverdue() bool { return h.isSilent() || !h.overdueSince[diskCall].IsZero() }

// of returns the history of a member, without its expired states. The caller holds p.mu.
func (p *paces) of(id string) *history {
	h := p.byID[id]
	if h == nil {
		if p.byID == nil {
			p.byID = make(map[string]*history)
		}
		h = new(history)
		p.byID[id] = h
	}
	if h.score <= 0 || time.Since(h.laggedAt) >= lagMemory {
		h.score = 0
		h.isLagging = false
	}
	if h.isOverdue() && time.Since(h.laggedAt) >= kv.DefaultSilence { // this node may have sent no write since
		h.overdueSince[diskCall] = time.Time{}
	}
	return h
}

// noteReply records that a member, which may be this node, is not overdue. The reply to a lookup
// proves nothing about its disk.
func (p *paces) noteReply(id string, kind callKind) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.of(id)
	for _, k := range []callKind{lookupCall, kind} {
		h.repliedAt[k] = now
		h.overdueSince[k] = time.Time{}
	}
}

// hasRepliedSince reports whether a member has replied to any call after t.
func (p *paces) hasRepliedSince(id string, t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.of(id).repliedAt[lookupCall].After(t)
}

// noteOverdue records that a call has exceeded its grace period, and returns since when the member
// has been overdue.
func (p *paces) noteOverdue(id string, kind callKind, sent time.Time) (since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.of(id)
	if h.repliedAt[kind].After(sent) {
		return sent
	}
	if h.overdueSince[kind].IsZero() {
		h.overdueSince[kind] = sent
	}
	return h.overdueSince[kind]
}

// observeRoundTrip records the latency of a status exchange.
func (p *paces) observeRoundTrip(id string, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.of(id)
	h.roundTrips = append(h.roundTrips[max(0, len(h.roundTrips)+1-distanceSamples):], took)
	h.distance = slices.Min(h.roundTrips)
}

// SetAwaited sets the members that writes wait for even if they are lagging. ids must not be
// modified afterwards.
func (s *Sender) SetAwaited(ids []string) {
	s.paces.mu.Lock()
	defer s.paces.mu.Unlock()
	s.paces.awaited = ids
}

// Pace returns the pace of a member, which may be this node.
func (s *Sender) Pace(id string) Pace {
	s.paces.mu.Lock()
	defer s.paces.mu.Unlock()
	h := s.paces.of(id)
	return Pace{
		IsLagging:     h.isLagging,
		LagsInLookups: h.isLagging && h.hasLaggingLookups(),
		IsAwaited:     slices.Contains(s.paces.awaited, id),
		IsOverdue:     h.isOverdue(),
		IsSilent:      h.isSilent(),
	}
}

// IsHeldUp reports whether a live member does not keep up while a majority writes quickly. The
// latency of writes that wait for that member then says nothing about the capacity of the cluster.
func (s *Sender) IsHeldUp() bool {
	view := s.Members().View()
	isBehind := func(m quorum.Member) bool { return m.Live && s.Pace(m.ID) != Pace{} }
	return slices.ContainsFunc(view.Others, isBehind) && view.HasMajority(func(i int) bool {
		m := view.Members[i]
		return m.Live && !isBehind(m) && s.writeTimes.of(m.ID) < writePatience
	})
}

// IsTransferring reports whether a large message fills the link to a member that is not lagging anyway.
func (s *Sender) IsTransferring() bool {
	return slices.ContainsFunc(s.Members().View().Others, func(m quorum.Member) bool {
		return s.Replica.Transfers.IsBurst(m.ID) && !s.Pace(m.ID).IsLagging
	})
}

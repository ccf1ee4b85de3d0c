package request

import (
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// A member is slow if its writes take at least minSlowWrite, and slowFactor times as long as those of a
// majority. If all disks are equally slow, no member is.
const (
	minSlowWrite = HedgeAfter
	slowFactor   = 4
)

// observeWrite records the latency of a write on a replica. It subtracts the network round trip, so that
// all nodes find the same members slow and choose the same arbiter, wherever they are.
func (s *Sender) observeWrite(id string, took time.Duration) {
	s.writeTimes.observe(id, max(0, took-s.roundTrips.of(id)))
}

// observePromises counts slow promises as a write, so that a proposer that is stuck behind a slow arbiter
// learns to avoid it. A fast promise proves nothing, because most promises need no sync.
func (s *Sender) observePromises(id string, sent time.Time, outcomes []kv.Outcome) {
	isGranted := func(o kv.Outcome) bool { return o.Err == nil }
	if took := time.Since(sent); took >= minSlowWrite && slices.ContainsFunc(outcomes, isGranted) {
		s.observeWrite(id, took)
	}
}

// Latency returns the recent average round trip to a peer, or 0 if it is unknown.
func (s *Sender) Latency(id string) time.Duration { return s.roundTrips.of(id) }

// isSlow reports whether the member with the given index is lagging or has a slow disk, and may be skipped.
func (s *Sender) isSlow(q quorum.Rule, member int) bool {
	switch pace := s.Pace(q.Members[member].ID); {
	case pace.IsAwaited:
		return false
	case pace.IsLagging:
		return q.HasMajority(func(other int) bool { return other != member && q.CanAsk(other) })
	}
	times := &s.writeTimes
	own := times.of(q.Members[member].ID)
	if own < minSlowWrite {
		return false
	}
	return q.HasMajority(func(other int) bool {
		return q.CanAsk(other) && slowFactor*times.of(q.Members[other].ID) <= own
	})
}

// HasSlowMember reports whether a live member is much slower than a majority.
func (s *Sender) HasSlowMember() bool {
	q := quorum.Rule{View: s.Members().View(), Level: quorum.LevelQuorum}
	for i := range q.Members {
		if q.CanAsk(i) && s.isSlow(q, i) {
			return true
		}
	}
	return false
}

// IsHeldUp reports whether a live member does not keep up while a majority writes quickly. The latency of writes that
// wait for that member then says nothing about the capacity of the cluster.
func (s *Sender) IsHeldUp() bool {
	view := s.Members().View()
	isBehind := func(m quorum.Member) bool { return m.Live && s.Pace(m.ID) != Pace{} }
	return slices.ContainsFunc(view.Others, isBehind) && view.HasMajority(func(i int) bool {
		m := view.Members[i]
		return m.Live && !isBehind(m) && s.writeTimes.of(m.ID) < kv.DefaultSilence/slowFactor
	})
}

// IsTransferring reports whether a large message fills the link to a member that is not lagging anyway.
func (s *Sender) IsTransferring() bool {
	return slices.ContainsFunc(s.Members().View().Others, func(m quorum.Member) bool {
		return s.Replica.Transfers.IsBurst(m.ID) && !s.Pace(m.ID).IsLagging
	})
}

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

// isSlow reports whether the member with the given index has a slow disk.
func (s *Sender) isSlow(q quorum.Rule, member int) bool {
	times := &s.writeTimes
	own := times.of(q.Members[member].ID)
	if own < minSlowWrite {
		return false
	}
	return q.HasMajority(func(other int) bool {
		return q.CanAsk(other) && slowFactor*times.of(q.Members[other].ID) <= own
	})
}

// HasSlowMember reports whether a live member has a much slower disk than a majority.
func (s *Sender) HasSlowMember() bool {
	q := quorum.Rule{View: s.Members().View(), Level: quorum.LevelQuorum}
	for i := range q.Members {
		if q.CanAsk(i) && s.isSlow(q, i) {
			return true
		}
	}
	return false
}

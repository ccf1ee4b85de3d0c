package request

import (
	"time"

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

// observePromise counts a slow promise as a write, so that a proposer that is stuck behind a slow arbiter
// learns to avoid it. A fast promise proves nothing, because most promises need no sync.
func (c PendingCall) observePromise(err error) {
	if took := time.Since(c.Sent); err == nil && took >= minSlowWrite {
		c.sender.observeWrite(c.ID, took)
	}
}

// isSlow reports whether the member with the given index has a slow disk.
func (r *Request) isSlow(q quorum.Rule, member int) bool {
	times := &r.sender.writeTimes
	own := times.of(q.Members[member].ID)
	if own < minSlowWrite {
		return false
	}
	return q.HasMajority(func(other int) bool {
		return q.CanAsk(other) && slowFactor*times.of(q.Members[other].ID) <= own
	})
}

// HasSlowMember reports whether a live member has a much slower disk than a majority.
func (r *Request) HasSlowMember() bool {
	q := r.Quorum()
	for i := range q.Members {
		if q.CanAsk(i) && r.isSlow(q, i) {
			return true
		}
	}
	return false
}

package request

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// This file limits the writes that are sent to a member that cannot keep up. That member pulls the rest.

// maxBacklog is how long a write may be in flight to a lagging member before that member gets no further ones.
const maxBacklog = 500 * time.Millisecond

// ErrBacklog is the result of a write that a lagging member was not sent. Request.SendRecord sends it regardless.
var ErrBacklog = fmt.Errorf("%w: that node is still busy with earlier writes", kv.ErrNotSent)

// limitBacklog returns the function that receives the result of a write for a member. If the member is too far
// behind, it fails the call and returns nil. The write would expire in the queue, whereas a pull copies only the last
// write of each key.
func (s *Sender) limitBacklog(view *quorum.View, id string, size int, answer answerFunc) answerFunc {
	if s.isCongested(id, size) {
		s.withhold(id, answer)
		return nil
	}
	if pace := s.Pace(id); !pace.IsLagging || pace.IsAwaited {
		return answer
	}
	since, isTimed := s.backlogs.LoadOrStore(id, time.Now())
	if !isTimed {
		return func(outcomes []kv.Outcome, err error) {
			s.backlogs.Delete(id)
			answer(outcomes, err)
		}
	}
	if time.Since(since.(time.Time)) < maxBacklog {
		return answer
	}
	s.paces.observeMiss(view, id, diskCall)
	answer(nil, ErrBacklog)
	return nil
}

// isCongested reports whether a write of the given size would compete with another large transfer for the link to a
// member that is behind. Both would then miss their deadlines, and would starve that member's pulls meanwhile.
func (s *Sender) isCongested(id string, size int) bool {
	if size < kv.LargeMessage || !s.Replica.Transfers.IsActive(id) {
		return false
	}
	pace := s.Pace(id)
	return pace.IsLagging || pace.IsAwaited
}

// withhold fails a call with ErrBacklog. For an awaited member that takes maxBacklog, so that writers still slow down.
func (s *Sender) withhold(id string, answer answerFunc) {
	if s.Pace(id).IsAwaited {
		time.AfterFunc(maxBacklog, func() { answer(nil, ErrBacklog) })
	} else {
		answer(nil, ErrBacklog)
	}
}

// SkipCongested fails the votes of the congested members with ErrBacklog, instead of a write of the given size. The
// caller must send them the write after all if its level needs them.
func (r *Request) SkipCongested(size int) {
	for i := range r.Votes {
		if vote := &r.Votes[i]; vote.State == quorum.NotAsked && r.sender.isCongested(vote.ID, size) {
			call := r.BeginCall(vote)
			r.sender.withhold(vote.ID, func(_ []kv.Outcome, err error) { call.Deliver(Reply{Err: err}) })
		}
	}
}

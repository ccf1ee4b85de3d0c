package request

import (
	"errors"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// Vote is the state of one replica in a request.
type Vote struct {
	ID    string // of the node
	index int    // in Request.Votes
	State quorum.VoteState
	Err   error // the reason, if State is Failed or Overdue
	// Current describes the replica's record of the key. It is valid if Reported is true.
	Current  kv.Meta
	Reported bool
	// MaybeDuplicated is true if a record was sent to the replica twice. The replica may then have
	// stored the record even if it rejects the second copy.
	MaybeDuplicated bool
	// IsArbiter is true if the proposers of the key queue at this replica.
	IsArbiter bool
	// IsBystander is true for another node that never votes, see quorum.Member.Replica. It is sent the
	// records, but the request neither waits for it nor reports its errors.
	IsBystander bool

	// The fields below describe the most recent call.

	Call         kv.Call // the call in flight, if it is cancelled with the request
	kind         callKind
	sent         time.Time     // when it started
	TransferTime time.Duration // see Request.TransferTime; the larger of the two applies
	suspected    time.Time     // when it first seemed overdue, see Request.checkOverdue
	isHedged     bool          // it has caused a hedged request
	promoted     bool          // the replica has become a member since the call started
}

// SetResult marks the replica as failed with err, or as acknowledged if err is nil.
func (vote *Vote) SetResult(err error) {
	vote.Err = err
	vote.State = quorum.Acked
	if err != nil {
		vote.State = quorum.Failed
	}
}

// SetCurrent is SetResult for a replica that has reported its version of the key.
func (vote *Vote) SetCurrent(current kv.Meta) {
	vote.SetResult(nil)
	vote.Current = current
	vote.Reported = true
}

// promote is called when a learner has become a member. Its acknowledgements as a learner do not
// count, because the other members may have agreed on a newer record that it must fetch first. The
// request therefore contacts it again.
func (vote *Vote) promote() {
	vote.IsBystander = false
	vote.promoted = vote.State == quorum.Pending || vote.State == quorum.Overdue
	if vote.State == quorum.Acked {
		vote.SetResult(kv.ErrPromoted)
	}
}

// IsPreempted reports whether the replica rejected the call only because it has a newer record or
// has promised a higher ballot.
func (vote *Vote) IsPreempted() bool {
	return vote.State == quorum.Superseded || errors.Is(vote.Err, kv.ErrFenced)
}

// WasReached reports whether the replica may have processed the record: the record has left this
// node, and the replica had disk space for it.
func (vote *Vote) WasReached() bool {
	return vote.State != quorum.NotAsked && !errors.Is(vote.Err, kv.ErrNotSent) && !errors.Is(vote.Err, kv.ErrDiskFull)
}

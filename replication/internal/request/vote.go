package request

import (
	"errors"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// Vote is what one replica has answered to a request so far.
type Vote struct {
	ID    string // of the node
	index int    // in Request.Votes
	State quorum.VoteState
	Err   error // the reason, if State is Failed or Silent
	// Current is the version that the replica has of the key, once it has Reported one.
	Current  kv.Meta
	Reported bool
	// MaybeDuplicated: the replica was sent the record twice, so that it may have stored the record
	// although it refuses it. Writes only.
	MaybeDuplicated bool
	// IsArbiter: proposers of conditional writes of the key queue at this replica.
	IsArbiter bool

	// The fields below are of the call that was sent last.

	Call         kv.Call       // under way, if it is to end with the request
	sent         time.Time     // when it started
	TransferTime time.Duration // see Request.TransferTime; the larger one counts
	suspected    time.Time     // when it was first found to be nearly silent, see Request.checkOverdue
	isLate       bool          // it has been under way for HedgeAfter; only set if the request hedges
	promoted     bool          // the replica has begun to count since, see promote
}

// SetResult ends what the replica was asked for: with err, or successfully if that is nil.
func (vote *Vote) SetResult(err error) {
	if vote.State, vote.Err = quorum.Acked, err; err != nil {
		vote.State = quorum.Failed
	}
}

// SetCurrent is SetResult for a replica that has reported its version of the key.
func (vote *Vote) SetCurrent(current kv.Meta) {
	vote.SetResult(nil)
	vote.Current = current
	vote.Reported = true
}

// promote is called when a learner has become a member. What it stored as a learner does not count:
// the other members may have agreed on something newer, which it has to fetch first. So the request
// has to ask it again.
func (vote *Vote) promote() {
	vote.promoted = vote.State == quorum.Pending || vote.State == quorum.Silent
	if vote.State == quorum.Acked {
		vote.SetResult(kv.ErrPromoted)
	}
}

// IsPreempted reports whether the replica refused only because it has something newer, or has
// promised a higher version.
func (vote *Vote) IsPreempted() bool {
	return vote.State == quorum.Superseded || errors.Is(vote.Err, kv.ErrFenced)
}

// WasReached reports whether the replica may have taken note of the record that it was sent: the
// record has left this node, and the replica had space for it.
func (vote *Vote) WasReached() bool {
	return vote.State != quorum.NotAsked && !errors.Is(vote.Err, kv.ErrNotSent) && !errors.Is(vote.Err, kv.ErrDiskFull)
}

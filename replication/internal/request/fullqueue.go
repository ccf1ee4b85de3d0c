package request

import (
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// queuePause is the time between two attempts to add a write to a full queue.
const queuePause = 10 * time.Millisecond

// AwaitQueues pauses and returns true if the level needs a live replica whose call has failed with kv.ErrQueueFull.
// The caller must then repeat those calls. It returns false shortly before the deadline, so that the error of the
// request still names the full queues.
func (r *Request) AwaitQueues(ctx context.Context) bool {
	q := r.Quorum()
	withQueued := q.Evaluate(func(member int) quorum.VoteState {
		vote := r.VoteOf(member)
		if vote != nil && (vote.IsPreempted() || errors.Is(vote.Err, kv.ErrQueueFull) && q.Members[member].Live) {
			return quorum.Pending
		}
		return r.StateOf(member)
	})
	return withQueued > r.ResultIf(quorum.Pending) && !r.IsPastDeadline(-2*queuePause) &&
		wait.Sleep(ctx, queuePause) == nil && !r.IsPastDeadline(0)
}

package request

import (
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
)

// isolationPause is how often a request that depends on overdue members checks whether this node is isolated.
const isolationPause = 50 * time.Millisecond

// isIsolated reports whether the request should fail before its deadline, so that its client can use another node.
// That is the case if it needs members that are not live, and this node has lacked a majority for kv.IsolationTime.
// Meanwhile it pings them, which makes those live again whose disks have merely stalled.
func (r *Request) isIsolated() bool {
	q := r.Quorum()
	if q.MinoritySince.IsZero() || r.isPing {
		return false
	}
	stateOf := func(member int) quorum.VoteState {
		state := r.StateOf(member)
		if state == quorum.Overdue && !q.Members[member].Live {
			return quorum.Failed
		}
		return state
	}
	if q.Evaluate(stateOf) != quorum.VoteLost {
		return false
	}
	r.sender.Ping()
	return q.IsIsolated()
}

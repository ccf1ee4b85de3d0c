package coordinator

import (
	"context"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/version"
)

// fallBackToCommitted rescues a read at the default or quorum level whose read repair failed. A
// failed write can leave the newest record on a minority while the other disks are full or failed,
// and that must not make the key unreadable. If a majority has the same version and no newer one
// can be committed, fallBackToCommitted sets r.newest to that record and returns true.
//
// The result is linearizable. No newer write has succeeded and no read has returned one, because
// either would have stored it on a majority. The version that a majority has never decreases
// (invariant I1).
func (r *read) fallBackToCommitted(ctx context.Context) bool {
	if ctx.Err() != nil || !r.Level.AcceptsMajority() {
		return false
	}
	committed, found := r.Quorum().CommittedVersion(func(member int) (version.Version, bool) {
		if vote := r.VoteOf(member); vote != nil && vote.Reported {
			return vote.Current.Version, true
		}
		return version.Version{}, false
	})
	if !found {
		return false
	}
	for i := range r.Votes {
		vote := &r.Votes[i]
		if !vote.Reported || vote.Current.Version != committed {
			continue
		}
		record := kv.Record{Key: r.key, Version: committed, Deleted: true} // also stands for no record
		if !committed.IsZero() && !vote.Current.Deleted {
			var err error
			if record, err = r.fetchInTime(ctx, vote); err != nil || record.Version != committed {
				continue
			}
			if r.c.replica.Instant().SinceExpiry(record.Ends) >= 0 {
				return false // the value may have expired, and too few replicas can store its tombstone
			}
		}
		r.newest = record
		r.countOnly(committed)
		return true
	}
	return false
}

// fetchInTime fetches the record of a replica, after extending the deadline by the transfer time of
// the value.
func (r *read) fetchInTime(ctx context.Context, vote *request.Vote) (kv.Record, error) {
	r.ExtendDeadline(int(vote.Current.Size))
	ctx, cancel := context.WithDeadline(ctx, r.Deadline.At)
	defer cancel()
	return r.c.fetchFrom(ctx, vote.ID, r.key)
}

// countOnly counts the replicas that reported version v as acknowledgements, and no others.
func (r *read) countOnly(v version.Version) {
	for i := range r.Votes {
		switch vote := &r.Votes[i]; {
		case !vote.Reported:
		case vote.Current.Version == v:
			vote.SetResult(nil)
		case vote.State == quorum.Acked:
			vote.State = quorum.Superseded
		}
	}
}

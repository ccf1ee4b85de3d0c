package atomicdb

import (
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// These are the times that a node has to find out that only its own wall clock is fast. That takes longer
// after the clock was set, because the measurements of the peers' clocks must be confirmed again.
const (
	startProbation = 3 * time.Second
	stepProbation  = time.Minute
)

// wallOffset is how far the wall clocks of most members are ahead of the cluster time.
type wallOffset struct {
	trusted atomic.Int64 // in nanoseconds
	// risesAt is when a higher offset becomes trusted, or zero before the first update. Only update uses it.
	risesAt time.Time
}

// update follows the offset, but a step forward only after a probation.
func (o *wallOffset) update(r *replication.Replica) {
	now, isKnown := r.ClusterTime()
	if !isKnown {
		return
	}
	if o.risesAt.IsZero() {
		o.risesAt = time.Now().Add(startProbation)
	}
	offset := (r.Time.ToWall(now.UnixMilli()) - now.UnixMilli()) * int64(time.Millisecond)
	if offset <= o.trusted.Load()+int64(version.MaxAhead) || time.Now().After(o.risesAt) {
		o.trusted.Store(offset)
		o.risesAt = time.Now().Add(stepProbation)
	}
}

// firstStamp returns the stamp from which a round on base counts.
//
// Stamps never decrease, and no node collects a tombstone from the future. One commit with a fast clock would
// thus block all later tombstones of the database, so the time of the other members limits the stamp. A
// creation is exempt, because its stamp must exceed the versions of this node's ordinary writes.
func (d *Databases) firstStamp(base *head) int64 {
	clock := d.cfg.Replica.Clock.Next().Wall
	if base.State == Ordinary || base.State == Creating {
		return max(base.stamp, clock)
	}
	now, isKnown := d.cfg.Replica.ClusterTime()
	if !isKnown {
		return base.stamp
	}
	return max(base.stamp, min(clock, now.Add(version.MaxAhead).UnixNano()+d.wallOffset.trusted.Load()))
}

package replica

import (
	"sync/atomic"
	"time"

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
	// risesAt is when a higher offset becomes trusted, or zero before the first update. Only
	// UpdateWallOffset uses it.
	risesAt time.Time
}

// UpdateWallOffset updates the limit of BoundedTimestamp. It follows a step forward of the wall clocks only
// after a probation. One goroutine must call it several times per second.
func (r *Replica) UpdateWallOffset() {
	now, isKnown := r.ClusterTime()
	if !isKnown {
		return
	}
	o := &r.wallOffset
	if o.risesAt.IsZero() {
		o.risesAt = time.Now().Add(startProbation)
	}
	offset := (r.Time.ToWall(now.UnixMilli()) - now.UnixMilli()) * int64(time.Millisecond)
	if offset <= o.trusted.Load()+int64(version.MaxAhead) || time.Now().After(o.risesAt) {
		o.trusted.Store(offset)
		o.risesAt = time.Now().Add(stepProbation)
	}
}

// BoundedTimestamp returns the next timestamp of the clock, limited by the time of the other members. It
// returns zero while that time is unknown. Unlike the timestamps of the clock, the results can repeat.
//
// The stamps of a database and the versions of its head never decrease, and no node collects a
// tombstone from the future. One commit with a fast clock would thus block all later tombstones of the
// database.
func (r *Replica) BoundedTimestamp() version.Timestamp {
	now, isKnown := r.ClusterTime()
	if !isKnown {
		return version.Timestamp{}
	}
	limit := now.Add(version.MaxAhead).UnixNano() + r.wallOffset.trusted.Load()
	if next := r.Clock.Next(); next.Wall <= limit {
		return next
	}
	return version.Timestamp{Wall: limit}
}

package replica

import (
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// This file detects the writes that cause no Transition although they were not concurrent with the
// write that replaced them. Such a write arrives late, is skipped by a pull, or does not arrive at all.

// lateAfter is the age from which a write is late. A coordinator waits kv.DefaultSilence for this node, so
// the client's next write cannot overtake a younger one.
const lateAfter = kv.DefaultSilence - MaxSkew

// writtenAt returns the timestamp of v as cluster time in Unix milliseconds.
func (r *Replica) writtenAt(v version.Version) int64 {
	return r.Time.FromWall(time.Unix(0, v.Wall).UnixMilli())
}

// isLate reports whether a client's write arrives for the first time, and late. now is the cluster time.
// The caller holds r.transitions.mu.
func (r *Replica) isLate(record *kv.Record, now time.Time) bool {
	v := record.Version
	if kv.IsInternalKey(record.Key) || record.Deleted && IsExpiry(v) { // these have the timestamp of the value
		return false
	}
	return now.UnixMilli()-r.writtenAt(v) > lateAfter.Milliseconds() &&
		!r.transitions.fenced.Has(v.Dot) && !r.Seen().Has(v.Dot)
}

// rememberFenced adds the records that a promise has rejected to transitions.fenced.
func (r *Replica) rememberFenced(records []kv.Record, outcomes []kv.Outcome) {
	t := r.transitions
	for i := range outcomes {
		if t != nil && errors.Is(outcomes[i].Err, kv.ErrFenced) && outcomes[i].Current.Version.IsZero() {
			t.mu.Lock()
			t.fenced.Add(records[i].Version.Dot)
			t.mu.Unlock()
		}
	}
}

// HasObserved reports whether all given writes have reached this node, and none has failed on its disk. It
// requires an Observer.
func (r *Replica) HasObserved(writes *seen.Set) bool {
	t := r.transitions
	t.mu.Lock()
	defer t.mu.Unlock()
	local := r.Seen()
	t.fenced = t.fenced.Without(local)
	return writes.Without(local).Missing(t.fenced) == 0
}

// UnitePulled marks the writes that the source of a complete pull has seen as seen. The pull has delivered
// only the newest write of each key, so the Observer may have missed the others. On a busy key they are
// usually still in flight, so an active Observer waits for them briefly.
func (r *Replica) UnitePulled(ctx context.Context, writes *seen.Set) error {
	if t := r.transitions; t != nil && !r.HasObserved(writes) && t.observer.IsActive() {
		ctx, cancel := context.WithTimeout(ctx, lateAfter)
		defer cancel()
		if wait.Until(ctx, func() (bool, error) { return r.HasObserved(writes), nil }) != nil {
			t.observer.Missed()
		}
	}
	return r.Store.Unite(writes)
}

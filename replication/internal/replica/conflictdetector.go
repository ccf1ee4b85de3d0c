package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// conflictDetector detects values and deletes that are about to be overwritten by a node that had
// not seen them. Riak returns such values as siblings. Here the newer record wins, and the older
// one is first stored under an internal key; see conflicts.go.
//
// Only early writes can conflict; see version.Version.Early. All other writes were acknowledged by
// a majority, so all clients observe them in the same order.
type conflictDetector struct {
	// processes maps each origin of another node to its *process.
	processes sync.Map
	// kept holds the versions that may now be overwritten, because their records have been kept.
	kept sync.Map
	// merged holds the versions of the records that Merge is applying. It is nil outside Merge.
	merged atomic.Pointer[map[version.Version]bool]
	// onMajority holds the counters of this process's recent early writes that have reached a
	// majority. Each counter is stored at the index counter % len(onMajority).
	onMajority [1 << 10]atomic.Uint64

	age     time.Duration // how long a conflicting value is kept
	Dropped atomic.Uint64 // conflicting values dropped for lack of space
	stats   atomic.Pointer[ConflictStats]
}

// process is a process of another node.
type process struct {
	node string    // id
	seen *seen.Set // the seen set that it last reported
}

// RecordSeen records the seen set of the process with the given origin, which runs on node id.
func (d *conflictDetector) RecordSeen(id string, origin uint64, set *seen.Set) {
	if _, known := d.processes.Swap(origin, &process{id, set}); known {
		return
	}
	for other, p := range d.processes.Range { // earlier processes of the node need only their id
		if p.(*process).node == id && other != origin {
			d.processes.Store(other, &process{id, new(seen.Set)})
		}
	}
}

// isConcurrent reports whether the node that wrote newer might not have seen older. The store calls
// it before it discards older; see Store.RefuseConflicts.
//
// Each condition that is false proves that there is no conflict. Without such a proof the older
// record is kept, which is harmless.
func (r *Replica) isConcurrent(older, newer version.Version) bool {
	d := &r.Conflicts
	return (older.Early() || newer.Early() || d.isMerged(older, newer)) &&
		!newer.Follows(older) &&
		!r.isSuccessor(newer, older) &&
		!d.isKept(older) &&
		!d.hasWriterChecked(newer.Origin, older.Dot)
}

// isMerged reports whether Merge is applying either of two records.
func (d *conflictDetector) isMerged(a, b version.Version) bool {
	merged := d.merged.Load()
	return merged != nil && ((*merged)[a] || (*merged)[b])
}

// isSuccessor reports whether one process wrote older and then newer, so that older may be
// discarded. The exception is that only older is an early write and no majority is known to have
// it. newer could then be overwritten in turn without being kept, and both would be lost.
func (r *Replica) isSuccessor(newer, older version.Version) bool {
	return newer.Succeeds(older) && (newer.Early() || !older.Early() || r.IsOnMajority(older.Dot))
}

func (d *conflictDetector) isKept(v version.Version) bool {
	_, kept := d.kept.Load(v)
	return kept
}

// hasWriterChecked reports whether the process with the given origin has seen write by now. If so,
// its node has already checked that write for conflicts.
func (d *conflictDetector) hasWriterChecked(origin uint64, write version.Dot) bool {
	p, known := d.processes.Load(origin)
	return known && p.(*process).seen.Has(write)
}

// RecordMajority records that a write of this process has reached a majority.
func (d *conflictDetector) RecordMajority(v version.Version) {
	if v.Early() { // IsOnMajority is only called for early writes
		d.onMajority[v.Counter%uint64(len(d.onMajority))].Store(v.Counter)
	}
}

// IsOnMajority reports whether a majority of each roster that may be in force is known to have seen
// a write. Each of those nodes has applied the write or kept it as a conflicting value.
func (r *Replica) IsOnMajority(write version.Dot) bool {
	d := &r.Conflicts
	if write.Origin == r.origin && d.onMajority[write.Counter%uint64(len(d.onMajority))].Load() == write.Counter {
		return true // known from the replies, before any exchange reports it
	}
	view := r.Members.View()
	return view.HasMajority(func(i int) bool {
		return i == view.SelfIndex || r.SyncHistory.hasSeen(view.Members[i].ID, write)
	})
}

// isOnAll reports whether all other members are known to have seen a write.
func (r *Replica) isOnAll(write version.Dot) bool {
	view := r.Members.View()
	return len(view.Members) > 1 && !slices.ContainsFunc(view.Members, func(m quorum.Member) bool {
		return m.ID != view.Self && !r.SyncHistory.hasSeen(m.ID, write)
	})
}

// WriterName returns the name of the node whose process has the given origin, or an empty string if
// it is unknown.
func (r *Replica) WriterName(origin uint64) string {
	view := r.Members.View()
	if origin == r.origin {
		return quorum.NameOf(view, view.Self)
	}
	if p, known := r.Conflicts.processes.Load(origin); known {
		return quorum.NameOf(view, p.(*process).node)
	}
	return ""
}

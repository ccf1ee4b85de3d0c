package replica

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// Phase describes how far other nodes may rely on this node's data.
//
//	the node starts, becomes a member, or becomes a learner in another cluster
//	    │ it was last synced as this member,           │ otherwise
//	    ▼ with this data                               ▼
//	Comparing                                     CatchingUp
//	    │ it still has all writes that                 │ the same, and it has pulled the
//	    │ it ever reported to its peers                │ writes of every majority
//	    └─────────────────────┬────────────────────────┘
//	                          ▼   it has pulled the missed writes
//	                        Behind ──────────────────────────▶ Current
//	                          ▲                                   │
//	                          └── no contact with peers for 3 s ──┘
//
//	any phase ── it lacks a write that it once reported ──▶ OldCopy (final)
//
// Time as the only member does not count towards the 3 s.
//
// The phase determines what the node serves:
//
//	            serves reads and pulls   acknowledges writes   accepts watches
//	Comparing   no                       after 6 s             no
//	CatchingUp  no                       after 6 s             no
//	Behind      yes                      yes                   no
//	Current     yes                      yes                   yes
//	OldCopy     no: the node discards its data and restarts
//
// A node stores every write that it receives, but a learner's acknowledgements never count. A
// member delays its acknowledgements because it may have lost a promise that forbids the write.
// After kv.InFlightWindow, no such write is in flight any more.
type Phase = uint32

// The phases of a node. The phase is Current until Node.Run starts.
const (
	Current Phase = iota
	Behind
	Comparing
	CatchingUp
	OldCopy
)

// SyncState holds the phase of this node. The Syncer drives the transitions, and the Replica acts
// on the phase. The node is synced in Current and Behind, and announces that through
// Members.SetSynced.
type SyncState struct {
	phase atomic.Uint32
	// Pulling is the progress of the current pull, or nil if there is none.
	Pulling atomic.Pointer[SyncProgress]
	// HasPulled is set once a member of the current cluster has served a pull to this process.
	HasPulled atomic.Bool
	// promisesLostBefore is the time before which this member may have made promises that it has
	// lost. It is nil if the member has all its promises.
	promisesLostBefore atomic.Pointer[time.Time]
	// markAtStart is the mark that an earlier process has saved. It never changes.
	markAtStart string

	// Only the Syncer uses the fields below.
	cfg    Config
	memory *SyncHistory
	mark   string // the mark saved when this node was last synced; see markOf
	// isMember is whether this node is in the roster in force, and cluster is the id of its
	// cluster. since is when either of them last changed.
	isMember bool
	cluster  string
	since    time.Time
}

// syncedState names the State entry that stores SyncState.mark.
const syncedState = "synced"

func openSyncState(cfg Config, memory *SyncHistory) (*SyncState, error) {
	mark, err := load(cfg.State, syncedState, "", func(mark []byte) (string, error) { return string(mark), nil })
	return &SyncState{cfg: cfg, memory: memory, mark: mark, markAtStart: mark}, err
}

// markOf returns the mark that a member saves when it becomes synced. It consists of the cluster
// id, the node id and Config.Loss, so it no longer matches if the data is used under another id or
// has lost writes since.
func (s *SyncState) markOf(view *quorum.View) string {
	return strings.TrimSuffix(view.Cluster+" "+view.Self+" "+s.cfg.Loss, " ")
}

// replicaMark precedes the mark of a replica, so that it never counts as that of a member.
const replicaMark = "replica "

// HadCopy returns the value for View.HadCopy. It uses only Cluster and Self of view.
func (s *SyncState) HadCopy(view *quorum.View) bool {
	return s.markAtStart == replicaMark+s.markOf(view) && s.Phase() != OldCopy
}

// Phase returns the current phase.
func (s *SyncState) Phase() Phase { return s.phase.Load() }

// IsBlank reports whether this node has yet to receive the data of its cluster.
func (s *SyncState) IsBlank() bool { return s.Phase() == CatchingUp || s.Phase() == OldCopy }

// Enter switches to Comparing or CatchingUp if the node has just started, has become or ceased to
// be a member, or is in another cluster. It reports whether any of these happened.
func (s *SyncState) Enter(view *quorum.View) bool {
	isMember := view.InForce(view.Self)
	if !s.since.IsZero() && isMember == s.isMember && view.Cluster == s.cluster {
		return false
	}
	if view.Cluster != s.cluster {
		s.HasPulled.Store(false)
	}
	s.isMember = isMember
	s.cluster = view.Cluster
	s.since = time.Now()
	s.promisesLostBefore.Store(nil)
	if isMember && !view.IsOnlyMember() {
		s.promisesLostBefore.Store(new(s.since))
	}
	next := CatchingUp
	if isMember && s.mark == s.markOf(view) {
		next = Comparing
	}
	for before := s.Phase(); before != OldCopy && !s.phase.CompareAndSwap(before, next); {
		before = s.Phase()
	}
	return true
}

// Sync switches from Comparing or CatchingUp to Behind, and does nothing in other phases. If the
// node's data was discarded or lost, Sync also does nothing until the promises lost with it no
// longer matter. A member first saves its mark, because peers rely on it from then on. Any error
// comes from the disk.
func (s *SyncState) Sync(view *quorum.View) error {
	before := s.Phase()
	if before != Comparing && before != CatchingUp {
		return nil
	}
	hasPromises := before == Comparing || view.IsOnlyMember() || s.memory.Generation == 0 && s.cfg.Loss == ""
	if !hasPromises && s.mayBreakPromise(0) {
		return nil
	}
	if mark := s.markOf(view); s.isMember && mark != s.mark {
		err := s.memory.Save() // peers' reports, because those peers may never return
		if err == nil {
			err = s.cfg.State.SaveState(syncedState, []byte(mark))
		}
		if err != nil {
			return fmt.Errorf("save synced state: %w", err)
		}
		s.mark = mark
	}
	if mark := replicaMark + s.markOf(view); view.IsReplica() && mark != s.mark {
		if err := s.cfg.State.SaveState(syncedState, []byte(mark)); err != nil {
			s.cfg.Logger.Warn("cannot save the synced state; after a restart, local reads need a member", "error", err)
		}
	}
	if hasPromises {
		s.promisesLostBefore.Store(nil)
	}
	s.phase.CompareAndSwap(before, Behind) // fails if the phase has changed to OldCopy meanwhile
	return nil
}

// CatchUp switches from Behind to Current.
func (s *SyncState) CatchUp() { s.phase.CompareAndSwap(Behind, Current) }

// IsBehind reports whether this node is synced, but has not pulled the writes that it missed while it was absent.
func (s *SyncState) IsBehind() bool { return s.Phase() == Behind }

// FallBehind switches from Current to Behind.
func (s *SyncState) FallBehind() { s.phase.CompareAndSwap(Current, Behind) }

// MarkOldCopy switches to OldCopy. It returns false if the node was already in that phase.
func (s *SyncState) MarkOldCopy() bool { return s.phase.Swap(OldCopy) != OldCopy }

// mayBreakPromise reports whether a write with a value of the given size could violate a promise
// that this node has lost. Larger writes stay in flight for longer.
func (s *SyncState) mayBreakPromise(bytes int) bool {
	since := s.promisesLostBefore.Load()
	return since != nil && time.Since(*since) < kv.InFlightWindow+kv.TransferTime(bytes)
}

// SyncProgress is the progress of the current pull, in keys.
type SyncProgress struct {
	// From is the id of the source node, or empty if no pull is in progress.
	From string
	// Pulled is the number of keys processed so far, out of Offered.
	Pulled, Offered uint64
	// Awaited is how many more members must be live and synced before this node can become synced.
	// It is 0 once the node is synced or an operator has accepted the loss.
	Awaited int
}

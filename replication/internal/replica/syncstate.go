package replica

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// Phase is how far the others may rely on this node.
//
//	the node starts, becomes a member, or becomes a learner in another cluster
//	    │ it was synced before as this member,         │ otherwise
//	    ▼ with this data                               ▼
//	Comparing                                     CatchingUp
//	    │ the others remember no more                  │ the same, and it has pulled
//	    │ of the node than it has                      │ what any majority had
//	    └─────────────────────┬────────────────────────┘
//	                          ▼   it has what the others had
//	                        Behind ──────────────────────────▶ Current
//	                          ▲                                   │
//	                          └─── it heard of no other for 3 s ──┘
//
//	any phase ── another node remembers more of the node than it has ──▶ OldCopy, for good
//
// What each phase decides:
//
//	            answers reads and pulls   its writes count   watches begin
//	Comparing   no                        after 6 s          no
//	CatchingUp  no                        after 6 s          no
//	Behind      yes                       yes                no
//	Current     yes                       yes                yes
//	OldCopy     no: it gives its data up and starts again
//
// The node stores all writes that it is sent, and those of a learner never count. A write that does
// not count yet may be older than something that the node has promised to a coordinator and
// forgotten. After kv.UnderWay such writes have ended.
type Phase = uint32

// The phases of a node. Before Node.Run it is Current.
const (
	Current Phase = iota
	Behind
	Comparing
	CatchingUp
	OldCopy
)

// SyncState is the phase of this node. The Syncer leads from one to the next, and the Replica acts
// on it. The node is synced in Current and Behind, which it tells the others by Members.SetSynced.
type SyncState struct {
	phase atomic.Uint32
	// Pulling is the progress of the pull under way, nil if there is none.
	Pulling atomic.Pointer[SyncProgress]
	// forgottenBefore is nil if this node knows all that it has promised as the member that it is. Else
	// it may have forgotten what it promised before this time.
	forgottenBefore atomic.Pointer[time.Time]

	// Only the Syncer uses the fields below.
	cfg    Config
	memory *Memory
	mark   string // that of the member that this node was when it was last synced as one, see markOf
	// isMember: this node has been in the roster in force of that cluster since then. The same holds
	// for one that is no member.
	isMember bool
	cluster  string
	since    time.Time
}

// syncedState is the name of the piece of State that has SyncState.mark.
const syncedState = "synced"

func openSyncState(cfg Config, memory *Memory) (*SyncState, error) {
	mark, err := load(cfg.State, syncedState, "", func(mark []byte) (string, error) { return string(mark), nil })
	return &SyncState{cfg: cfg, memory: memory, mark: mark}, err
}

// markOf returns the mark of a synced member: its cluster, its id, and the last loss of its store, if
// there was one. It does not hold for data that is used under another id, or has lost writes since.
func (s *SyncState) markOf(view *quorum.View) string {
	return strings.TrimSuffix(view.Cluster+" "+view.Self+" "+s.cfg.Loss, " ")
}

// Phase returns the phase that the node is in.
func (s *SyncState) Phase() Phase { return s.phase.Load() }

// Enter leads to Comparing or CatchingUp if the node has started, has become or ceased to be a
// member, or is in another cluster. Otherwise it returns false.
func (s *SyncState) Enter(view *quorum.View) bool {
	isMember := view.InForce(view.Self)
	if !s.since.IsZero() && isMember == s.isMember && view.Cluster == s.cluster {
		return false
	}
	s.isMember = isMember
	s.cluster = view.Cluster
	s.since = time.Now()
	s.forgottenBefore.Store(nil)
	if isMember && !view.IsOnlyMember() {
		s.forgottenBefore.Store(new(s.since))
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

// Sync leads from Comparing or CatchingUp to Behind, and does nothing in another phase. A node whose
// data was given up or lost first waits until promises that it has forgotten do not matter any more.
// The error is that of the disk, which has to remember that a member was synced: others rely on it
// from then on.
func (s *SyncState) Sync(view *quorum.View) error {
	before := s.Phase()
	if before != Comparing && before != CatchingUp {
		return nil
	}
	remembers := before == Comparing || view.IsOnlyMember() || s.memory.Life == 0 && s.cfg.Loss == ""
	if !remembers && s.mayBreakPromise(0) {
		return nil
	}
	if mark := s.markOf(view); s.isMember && mark != s.mark {
		err := s.memory.Save() // what other nodes reported: these may be gone from now on
		if err == nil {
			err = s.cfg.State.SaveState(syncedState, []byte(mark))
		}
		if err != nil {
			return fmt.Errorf("save synced state: %w", err)
		}
		s.mark = mark
	}
	if remembers {
		s.forgottenBefore.Store(nil)
	}
	s.phase.CompareAndSwap(before, Behind) // unless it has turned out to be an old copy meanwhile
	return nil
}

// CatchUp leads from Behind to Current.
func (s *SyncState) CatchUp() { s.phase.CompareAndSwap(Behind, Current) }

// FallBehind leads from Current to Behind.
func (s *SyncState) FallBehind() { s.phase.CompareAndSwap(Current, Behind) }

// GoBack leads to OldCopy. It returns false if the node was there.
func (s *SyncState) GoBack() bool { return s.phase.Swap(OldCopy) != OldCopy }

// mayBreakPromise reports whether a write with so many bytes of values may be older than something
// that this node has promised and forgotten. Larger writes are under way for longer.
func (s *SyncState) mayBreakPromise(bytes int) bool {
	since := s.forgottenBefore.Load()
	return since != nil && time.Since(*since) < kv.UnderWay+kv.More(bytes)
}

// SyncProgress is how far the pull under way has got, in keys.
type SyncProgress struct {
	// From is the id of the node pulled from, empty if no pull is under way.
	From string
	// Pulled is how many of the Offered keys were dealt with.
	Pulled, Offered uint64
	// Awaited is how many more members have to be live and synced before this node can become
	// synced. It is 0 once the node is synced, or its operator has accepted the loss.
	Awaited int
}

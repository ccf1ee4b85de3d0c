package replica

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// Replica is the storing side of a node: it serves this node's coordinator and the other nodes.
// Safe for concurrent use.
type Replica struct {
	// PageBytes and PageRecords limit a page of a pull, see DefaultPageBytes. They may be changed
	// before the first one.
	PageBytes, PageRecords int

	Store        kv.Store
	Memory       *Memory
	Members      quorum.Members
	Clock        *version.Clock
	Now          func() time.Time // the wall clock
	Time         *ClusterTime
	Admit        func(key string, deleted bool) error // Config.Admit
	boot         string                               // Config.Boot
	logger       hclog.Logger
	origin       uint64
	counter      atomic.Uint64 // of the dot that was allotted last
	freeCounters chan uint64   // of allotted dots that no record got

	lastSeen  atomic.Pointer[seen.Set] // what Seen returned last
	SyncState *SyncState
	pulls     openPulls

	Changed  wait.Notifier // notifies after records were applied
	watchHub *watchHub

	leases leases // of coordinators on keys, for conditional writes

	Conflicts conflictDetector

	writing  sync.WaitGroup // writes under way
	freezing sync.RWMutex   // guards frozen, and writing against Add after Wait
	frozen   error          // see Freeze
}

const (
	// comparePause is how often a write of a node that has just started checks whether others have
	// confirmed its data.
	comparePause = 5 * time.Millisecond
	// maxFreeCounters is more than there are conditional writes at a time.
	maxFreeCounters = 1 << 12
)

// New returns the storing side of a node, or what keeps State from being read. cfg is valid and has
// its defaults.
func New(cfg Config) (*Replica, error) {
	memory, err := OpenMemory(cfg)
	if err != nil {
		return nil, err
	}
	state, err := openSyncState(cfg, memory)
	if err != nil {
		return nil, err
	}
	r := &Replica{
		PageBytes: DefaultPageBytes, PageRecords: DefaultPageRecords, Store: cfg.Store, Memory: memory, Members: cfg.Members, Clock: cfg.Clock,
		// Without a monotonic reading, so that it can be compared with the clocks of other nodes.
		Now:  func() time.Time { return cfg.Now().Round(0) },
		Time: openClusterTime(cfg, memory.savedTime), Admit: cfg.Admit, boot: cfg.Boot, logger: cfg.Logger,
		origin: cfg.Origin, freeCounters: make(chan uint64, maxFreeCounters), SyncState: state,
	}
	r.pulls.byID = make(map[uint64]*openPull)
	r.leases.byKey = make(map[string]*lease)
	r.watchHub = newWatchHub(r)
	r.lastSeen.Store(new(seen.Set))
	r.Conflicts.age = cfg.LoserAge
	r.Store.RefuseConflicts(r.isConcurrent)
	// Not 0 if this origin wrote before: a dot must never name two writes.
	r.counter.Store(cfg.Store.Seen().Last(cfg.Origin))
	return r, nil
}

// CheckSynced returns nil if this node is synced, else an error that wraps ErrNotReady.
func (r *Replica) CheckSynced() error {
	if r.Members.View().Synced {
		return nil
	}
	return kv.ErrCatchingUp
}

// NextDot allots the dot of a new write of this process.
func (r *Replica) NextDot() version.Dot {
	select {
	case counter := <-r.freeCounters:
		return version.Dot{Origin: r.origin, Counter: counter}
	default:
		return version.Dot{Origin: r.origin, Counter: r.counter.Add(1)}
	}
}

// RecycleDot gives a dot that no record got to the next write. Otherwise it would leave a gap in
// all seen sets.
func (r *Replica) RecycleDot(d version.Dot) {
	select {
	case r.freeCounters <- d.Counter:
	default: // there are enough
	}
}

// Seen returns this node's seen set, which is shared and never changed. It copies the set only if
// that has grown since the last call.
func (r *Replica) Seen() *seen.Set {
	set := r.lastSeen.Load()
	if set.Hash() != r.Store.SeenHash() {
		set = r.Store.Seen()
		r.lastSeen.Store(set)
	}
	return set
}

// Write applies records, see Store.Apply, whose outcomes it returns. It moves the clock past their
// timestamps, as far as version.Clock allows. It waits for the disk. After Freeze every record
// fails until Thaw.
func (r *Replica) Write(records []kv.Record) []kv.Outcome { return r.WriteThen(records, func() {}) }

// WriteThen is Write. It calls applied when the store is done with the records. WriteThen may take
// longer, because a node that has just started waits until others have confirmed its data.
func (r *Replica) WriteThen(records []kv.Record, applied func()) []kv.Outcome {
	if err := r.beginWrite(); err != nil {
		applied()
		outcomes := make([]kv.Outcome, len(records))
		for i := range outcomes {
			outcomes[i].Err = err
		}
		return outcomes
	}
	defer r.writing.Done()
	start := time.Now()
	outcomes := r.ApplyCopies(records, nil)
	r.leases.observeWrite(time.Since(start))
	applied()
	for began := time.Now(); r.SyncState.Phase() == Comparing && r.SyncState.mayBreakPromise(0) && time.Since(began) < kv.DefaultSilence/2; {
		time.Sleep(comparePause)
	}
	for i := range outcomes {
		if outcomes[i].Err == nil && r.SyncState.mayBreakPromise(len(records[i].Value)) {
			outcomes[i] = kv.Outcome{Err: kv.ErrForgetful}
		}
	}
	return outcomes
}

// Adopt applies a record that a majority has, whatever this node has promised.
func (r *Replica) Adopt(record kv.Record) error {
	adopt := func(records []kv.Record) []kv.Outcome { return []kv.Outcome{r.Store.Adopt(records[0])} }
	outcomes := r.applyKeeping([]kv.Record{record}, nil, adopt)
	r.Changed.Broadcast()
	return outcomes[0].Err
}

// ApplyCopies applies records that another node has already. It is Write, but works after Freeze,
// too. source is what that node had seen if they were pulled from it, else nil.
func (r *Replica) ApplyCopies(records []kv.Record, source *seen.Set) []kv.Outcome {
	for i := range records {
		// A timestamp from too far ahead moves no clock. The record is stored like any other.
		r.Clock.Observe(records[i].Version.Timestamp)
	}
	outcomes := r.applyKeeping(records, source, r.Store.Apply)
	r.Changed.Broadcast()
	for i := range records {
		r.leases.shorten(records[i].Key, records[i].Version)
	}
	return outcomes
}

// Freeze makes Write fail with err, which is not nil, for every record from now on until Thaw, and
// returns when the writes under way have ended. So a node that is about to leave for good can hand
// all that it has to the others.
func (r *Replica) Freeze(err error) {
	r.freezing.Lock()
	r.frozen = err
	r.freezing.Unlock()
	r.writing.Wait()
}

// Thaw undoes Freeze: Write takes records again. Without a Freeze before it does nothing.
func (r *Replica) Thaw() {
	r.freezing.Lock()
	defer r.freezing.Unlock()
	r.frozen = nil
}

// beginWrite returns nil, or the error of Freeze. After nil the caller calls r.writing.Done at the
// end.
func (r *Replica) beginWrite() error {
	r.freezing.RLock()
	defer r.freezing.RUnlock()
	if r.frozen == nil {
		r.writing.Add(1)
	}
	return r.frozen
}

// Lookup is Store.Lookup, for reads of other nodes. ErrNotReady: this node is not synced, so its
// records count for no read. The asking node may not know that yet: a process that restarted with
// an old copy of its data answers before gossip has spread that it is not synced.
func (r *Replica) Lookup(key string) (kv.Meta, error) {
	if err := r.CheckSynced(); err != nil {
		return kv.Meta{}, err
	}
	return r.Store.Lookup(key)
}

// Fetch is Store.Get.
func (r *Replica) Fetch(key string) (kv.Record, error) { return r.Store.Get(key) }

// Range is Store.Range, for reads of other nodes. ErrNotReady as for Lookup; an error that wraps
// ErrBadSpan: span is none.
func (r *Replica) Range(span kv.Span) (kv.Stretch, error) {
	if err := span.Valid(); err != nil {
		return kv.Stretch{}, err
	}
	if err := r.CheckSynced(); err != nil {
		return kv.Stretch{}, err
	}
	return r.Store.Range(span)
}

// Reported is Memory.Reported, for nodes that join.
func (r *Replica) Reported() []kv.Reported { return r.Memory.Reported() }

// Buckets returns the digests of all buckets. Nodes of commit 9b1b01d ask for them, and then for
// Contents, if their digest differs from that of this node.
func (r *Replica) Buckets() []uint64 { return kv.BucketsOf(r.Store) }

// Contents returns the versions of the records in the given buckets.
func (r *Replica) Contents(buckets []int) []kv.Held { return kv.ContentsOf(r.Store, buckets) }

// Status returns the answer to an exchange that node from began with remote. Its Seen is nil if the
// hash of the remote seen set is the same, and Recalled is there if it was asked for.
func (r *Replica) Status(from string, remote kv.Status) kv.Status {
	s := r.OwnStatus()
	if s.SeenHash != remote.SeenHash {
		s.Seen = r.Seen()
		s.SeenHash = s.Seen.Checksum() // the set may have grown since
		s.Digest = r.Store.Digest()
	}
	if remote.Recall {
		s.Recalled, s.RecalledLife = r.Memory.reportedBy(from, remote.Life)
	}
	s.Wall = r.Time.Own(r.Time.Read().Up) // last: a long copy must not look like a slow clock
	return s
}

// OwnStatus returns the status of this node, without its seen set.
func (r *Replica) OwnStatus() kv.Status {
	s := kv.Status{
		Origin:   r.origin,
		Clock:    r.Clock.Last(),
		Wall:     r.Now(),
		Keys:     uint64(r.Store.Len()),
		Life:     r.Memory.Life,
		SeenHash: r.Seen().Checksum(),
	}
	s.Digest = r.Store.Digest()
	s.Tombstones = uint64(r.Store.TombstoneCount())
	if p := r.SyncState.Pulling.Load(); p != nil && r.CheckSynced() != nil {
		s.Pulled = p.Pulled
		s.Offered = p.Offered
	}
	return s
}

// ErrGoneBack is wrapped by the reason why a node takes its data for an old copy of itself.
var ErrGoneBack = errors.New("data went back in time")

// CheckRollback returns nil, or an error that wraps ErrGoneBack if another node's status proves
// that this node's data is an old copy. Recalled, unless it is nil, is all that this node ever
// reported to that node.
func (r *Replica) CheckRollback(id string, remote kv.Status) error {
	// The counter moves before a dot is sent anywhere, so no node can know one beyond it, unless this
	// process was resumed from a snapshot.
	if last, own := remote.Seen.Last(r.origin), r.counter.Load(); last > own {
		return fmt.Errorf("%w: node %s has seen write %d of this process, which has made %d", ErrGoneBack, id, last, own)
	}
	if remote.Recalled == nil {
		return nil
	}
	if r.Memory.recordOwnLife(remote.RecalledLife); remote.RecalledLife > r.Memory.Life {
		return fmt.Errorf("%w: node %s remembers life %d of this data, which is in life %d",
			ErrGoneBack, id, remote.RecalledLife, r.Memory.Life)
	}
	// What was reported was durable, and the seen set never shrinks.
	if missing := remote.Recalled.Missing(r.Seen()); missing > 0 {
		return fmt.Errorf("%w: %d writes that this node had reported to node %s are missing", ErrGoneBack, missing, id)
	}
	return nil
}

package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// State durably stores small named entries, separately from the records of a Store. Implementations
// are safe for concurrent use.
type State interface {
	// LoadState returns the data that was last saved under name. The error wraps fs.ErrNotExist if
	// there is no such entry.
	LoadState(name string) ([]byte, error)
	// SaveState atomically and durably stores data under name. After an error, the entry has either
	// the old or the new data. SaveState may block on the disk and does not retain data.
	SaveState(name string, data []byte) error
	// RemoveState durably removes the entry with the given name.
	RemoveState(name string) error
}

const (
	// The names of the State entries of a SyncHistory. generation.go has two more.
	peersState     = "peers"
	collectedState = "collected"
	sourcesState   = "provenance"
	timeState      = "cluster-time"
	wallTimeState  = "time" // only read; see parseSavedTime
	// saveInterval is how often a SyncHistory is saved if it has changed. A longer interval keeps
	// tombstones for longer, and a shorter one causes more disk writes.
	saveInterval = 30 * time.Second
)

// SyncHistory is the replication state that a node persists in addition to its records. For each peer,
// it holds the writes that the peer has reported as seen, which reveal an old copy, and the writes
// that were pulled from the peer, which tombstone collection needs. For this node, it holds the set
// of collected tombstones, the generation and provenance of the data, and the last saved cluster
// time. It is safe for concurrent use.
type SyncHistory struct {
	state      State
	logger     hclog.Logger
	Generation uint64                  // the generation of this node's data; see openGeneration
	sources    map[string]*peerHistory // see AddSource; only the Syncer uses it
	savedTime  savedTime               // saved by the previous process

	saving sync.Mutex // serializes Save and Collect

	mu               sync.Mutex // guards the fields below
	peers            map[string]*peerHistory
	hasChanged       bool   // whether peers has changed since it was last saved
	latestGeneration uint64 // the highest generation of this node's data that a peer remembers
	// collected is the result of Collected. It is replaced, never modified.
	collected *seen.Set
}

// peerHistory is the history of one peer in the highest generation that the peer has reported.
//
// Invariant: it is never cleared, because Save keeps a pointer to it while it waits for the disk. A
// new generation gets a new peerHistory, so that Save cannot restore void data.
type peerHistory struct {
	generation uint64
	reported   seen.Set // all writes that the peer has reported as seen
	pulled     seen.Set // the subset of reported that this node has pulled from the peer
	// durable is pulled as of the last successful Save. It is replaced, never modified.
	durable *seen.Set
}

// OpenSyncHistory loads the SyncHistory from cfg.State. Missing entries are treated as empty. It fails if an
// entry is unreadable or invalid.
func OpenSyncHistory(cfg Config) (*SyncHistory, error) {
	state := cfg.State
	m := &SyncHistory{state: state, logger: cfg.Logger}
	var errs [4]error
	m.peers, errs[0] = loadPeers(state, peersState)
	m.collected, errs[1] = load(state, collectedState, new(seen.Set), decodeCollected)
	m.Generation, errs[2] = openGeneration(state)
	m.sources, errs[3] = loadPeers(state, sourcesState)
	m.loadTime()
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	return m, nil
}

// RecordSeen records that node id has seen set in the given generation of its data. It ignores a
// report from an earlier generation than the highest known one. It neither modifies nor retains
// set.
func (m *SyncHistory) RecordSeen(id string, generation uint64, set *seen.Set) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peer(id, generation); generation == p.generation {
		m.addSet(&p.reported, set)
	}
}

// RecordPull is like RecordSeen, but also records that this node durably has the peer's record, or
// a newer one, for every write in set.
func (m *SyncHistory) RecordPull(id string, generation uint64, set *seen.Set) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peer(id, generation); generation == p.generation {
		m.addSet(&p.pulled, set)
		m.addSet(&p.reported, set)
	}
}

// addSet merges set into to. The caller holds m.mu.
func (m *SyncHistory) addSet(to, set *seen.Set) {
	if before := to.Hash(); before != set.Hash() { // usually the peer reports the same set again
		to.Union(set)
		m.hasChanged = m.hasChanged || to.Hash() != before
	}
}

// peer returns the history of node id. It starts an empty one if the node is unknown or has
// reached a higher generation. The caller holds m.mu.
func (m *SyncHistory) peer(id string, generation uint64) *peerHistory {
	p := m.peers[id]
	if p == nil || generation > p.generation {
		p = &peerHistory{generation: generation, durable: new(seen.Set)}
		m.peers[id] = p
		m.hasChanged = m.hasChanged || generation > 0
	}
	return p
}

// hasSeen reports whether node id has reported d as seen.
func (m *SyncHistory) hasSeen(id string, d version.Dot) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[id]
	return p != nil && p.reported.Has(d)
}

// reportedBy returns the highest generation of node id and the writes that the node has reported in
// it. generation is the one that the node currently claims.
func (m *SyncHistory) reportedBy(id string, generation uint64) (reported *seen.Set, highest uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peer(id, generation)
	return p.reported.Clone(), p.generation
}

// Reported returns the writes that each peer has reported to this node, sorted by id.
func (m *SyncHistory) Reported() []kv.Reported {
	m.mu.Lock()
	defer m.mu.Unlock()
	reported := make([]kv.Reported, 0, len(m.peers))
	for _, id := range slices.Sorted(maps.Keys(m.peers)) {
		p := m.peers[id]
		reported = append(reported, kv.Reported{ID: id, Generation: p.generation, Seen: p.reported.Clone()})
	}
	return reported
}

// Pulled returns the writes that were pulled from node id, as of the last successful Save. The set
// must not be modified.
func (m *SyncHistory) Pulled(id string) *seen.Set {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[id]; p != nil {
		return p.durable
	}
	return new(seen.Set)
}

// Retain deletes the history of the nodes for which isKnown returns false. isKnown must not call
// methods of m.
func (m *SyncHistory) Retain(isKnown func(id string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := len(m.peers)
	maps.DeleteFunc(m.peers, func(id string, _ *peerHistory) bool { return !isKnown(id) })
	m.hasChanged = m.hasChanged || len(m.peers) != before
}

// Save durably stores the history of all peers if it has changed. It blocks on the disk. After a
// disk error, the previously saved history remains valid.
func (m *SyncHistory) Save() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	if !m.hasChanged {
		m.mu.Unlock()
		return nil
	}
	m.hasChanged = false
	data := encodeHistory(m.peers)
	saved := make(map[*peerHistory]*seen.Set)
	for _, p := range m.peers {
		saved[p] = p.pulled.Clone()
	}
	m.mu.Unlock()
	err := m.state.SaveState(peersState, data)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.hasChanged = true
		return fmt.Errorf("save peer state: %w", err)
	}
	for p, pulled := range saved {
		p.durable = pulled
	}
	return nil
}

// Run calls SaveOrLog every saveInterval until ctx is done.
func (m *SyncHistory) Run(ctx context.Context) {
	for wait.Sleep(ctx, saveInterval) == nil {
		m.SaveOrLog()
	}
}

// SaveOrLog calls Save and logs any error.
func (m *SyncHistory) SaveOrLog() {
	if err := m.Save(); err != nil {
		m.logger.Warn("cannot persist peer state", "error", err)
	}
}

// Collected returns a set that contains the dot of every tombstone that was dropped on this node or
// on a node that it has pulled from. A node or client that lacks part of the set may have missed a
// deletion that this node can no longer deliver.
//
// For each origin, the set also contains all other seen dots up to the last such tombstone, because
// a set of only tombstones would have a gap for each live key. It must not be modified.
func (m *SyncHistory) Collected() *seen.Set {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.collected
}

// Collect durably adds set to the result of Collected. After an error, that result is unchanged.
// Collect blocks on the disk unless set adds nothing. It neither modifies nor retains set.
func (m *SyncHistory) Collect(set *seen.Set) error {
	m.saving.Lock()
	defer m.saving.Unlock()
	before := m.Collected()
	if set.Missing(before) == 0 {
		return nil
	}
	after := uniteSets(before, set)
	data, _ := after.AppendBinary([]byte{historyFormat}) // the error is always nil
	if err := m.state.SaveState(collectedState, data); err != nil {
		return fmt.Errorf("save the set of purged tombstones: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.collected = after
	return nil
}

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

// State keeps small pieces of data durably, beside the records of a Store. Safe for concurrent
// use.
type State interface {
	// LoadState returns what SaveState was given last under name. The error wraps
	// fs.ErrNotExist if there is nothing.
	LoadState(name string) ([]byte, error)
	// SaveState keeps data under name: durably when it returns nil, else that or what was there
	// before. It may wait for the disk and keeps no reference to data.
	SaveState(name string, data []byte) error
	// RemoveState removes what is there under name: durably when it returns nil.
	RemoveState(name string) error
}

const (
	// The names of the pieces of State that a Memory keeps, beside those in life.go.
	peersState     = "peers"
	collectedState = "collected"
	sourcesState   = "provenance"
	timeState      = "cluster-time"
	wallTimeState  = "time" // of nodes of commit 9b1b01d, see parseSavedTime
	// saveInterval is how often a Memory is saved if it has changed. Rarer, and tombstones are kept
	// for longer than necessary; more often costs more writes to the disk.
	saveInterval = 30 * time.Second
)

// Memory is what a node remembers beyond the end of its process. Of each other node, that is what
// it reported as seen, and what was pulled from it. Of itself, it is which tombstones it has
// collected, the life of its data and where that comes from, and the time. Safe for concurrent use.
type Memory struct {
	state     State
	logger    hclog.Logger
	Life      uint64                  // of this node's data, see openLife
	sources   map[string]*peerHistory // see AddSource; only the Syncer uses it
	savedTime savedTime               // of an earlier process

	saving sync.Mutex // held while something is being saved

	mu         sync.Mutex // guards the fields below
	peers      map[string]*peerHistory
	hasChanged bool   // peers, since they were saved last
	latestLife uint64 // the highest life of this node's data that another node remembers
	// collected is what Collected returns. It is replaced, never changed.
	collected *seen.Set
}

// peerHistory is what is remembered of one node, in the highest life of its data that it reported.
//
// Invariant: it is never emptied, because Save may wait for the disk with a copy of it. A new life
// gets a new peerHistory, so that Save cannot bring back what is void.
type peerHistory struct {
	life     uint64
	reported seen.Set // all that it ever reported as seen, in that life
	pulled   seen.Set // Invariant: pulled is part of reported
	// durable is the part of pulled that the last successful Save kept. It is never changed.
	durable *seen.Set
}

// OpenMemory returns what cfg.State remembers, nothing if that is new. An error is one of reading
// it, or says that it makes no sense.
func OpenMemory(cfg Config) (*Memory, error) {
	state := cfg.State
	m := &Memory{state: state, logger: cfg.Logger}
	var errs [4]error
	m.peers, errs[0] = loadPeers(state, peersState)
	m.collected, errs[1] = load(state, collectedState, new(seen.Set), decodeCollected)
	m.Life, errs[2] = openLife(state)
	m.sources, errs[3] = loadPeers(state, sourcesState)
	m.loadTime()
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	return m, nil
}

// RecordSeen remembers that node id has seen set, in the given life of its data. What it reported
// in an earlier life than the highest is ignored. set is not changed or kept.
func (m *Memory) RecordSeen(id string, life uint64, set *seen.Set) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peer(id, life); life == p.life {
		m.addSet(&p.reported, set)
	}
}

// RecordPull remembers that node id has seen set, and that all of it is here durably: the records
// that node had, or newer ones. life and set are as for RecordSeen.
func (m *Memory) RecordPull(id string, life uint64, set *seen.Set) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peer(id, life); life == p.life {
		m.addSet(&p.pulled, set)
		m.addSet(&p.reported, set)
	}
}

// addSet adds set to what is remembered. The caller holds m.mu.
func (m *Memory) addSet(to, set *seen.Set) {
	if before := to.Hash(); before != set.Hash() { // most often it is the same again
		to.Union(set)
		m.hasChanged = m.hasChanged || to.Hash() != before
	}
}

// peer returns the history of a node whose data is in the given life, an empty one if that life is
// new. The caller holds m.mu.
func (m *Memory) peer(id string, life uint64) *peerHistory {
	p := m.peers[id]
	if p == nil || life > p.life {
		p = &peerHistory{life: life, durable: new(seen.Set)}
		m.peers[id] = p
		m.hasChanged = m.hasChanged || life > 0
	}
	return p
}

// hasSeen reports whether node id has reported d as seen.
func (m *Memory) hasSeen(id string, d version.Dot) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[id]
	return p != nil && p.reported.Has(d)
}

// reportedBy returns what node id has reported as seen in its highest life, and that life. life is
// the one it has now.
func (m *Memory) reportedBy(id string, life uint64) (reported *seen.Set, highest uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peer(id, life)
	return p.reported.Clone(), p.life
}

// Reported returns what each other node has reported to this one, ascending by id.
func (m *Memory) Reported() []kv.Reported {
	m.mu.Lock()
	defer m.mu.Unlock()
	reported := make([]kv.Reported, 0, len(m.peers))
	for _, id := range slices.Sorted(maps.Keys(m.peers)) {
		reported = append(reported, kv.Reported{ID: id, Life: m.peers[id].life, Seen: m.peers[id].reported.Clone()})
	}
	return reported
}

// Pulled returns the durable part of what was pulled from node id: what came since the last Save is
// not in it. The set must not be changed.
func (m *Memory) Pulled(id string) *seen.Set {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[id]; p != nil {
		return p.durable
	}
	return new(seen.Set)
}

// Retain forgets the nodes that are not known any more. isKnown must not call the Memory.
func (m *Memory) Retain(isKnown func(id string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := len(m.peers)
	maps.DeleteFunc(m.peers, func(id string, _ *peerHistory) bool { return !isKnown(id) })
	m.hasChanged = m.hasChanged || len(m.peers) != before
}

// Save makes what is remembered of other nodes durable, if it has changed since it was saved last.
// It waits for the disk. After an error, which is the disk's, all that was durable before still is.
func (m *Memory) Save() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	if !m.hasChanged {
		m.mu.Unlock()
		return nil
	}
	m.hasChanged = false
	data := encodeMemory(m.peers)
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

// Run saves what has changed every 30 s until ctx ends.
func (m *Memory) Run(ctx context.Context) {
	for wait.Sleep(ctx, saveInterval) == nil {
		m.SaveOrLog()
	}
}

// SaveOrLog is Save, but logs the error.
func (m *Memory) SaveOrLog() {
	if err := m.Save(); err != nil {
		m.logger.Warn("cannot persist peer state", "error", err)
	}
}

// Collected returns a set that contains the dot of every tombstone that was dropped here or where
// this node pulled from. A node or client that lacks any of it may have missed a deletion that this
// node cannot deliver any more. The set also has other dots: for each origin, everything that was
// seen up to its last such tombstone, because a set of tombstones alone would have a gap for each
// live key. It must not be changed.
func (m *Memory) Collected() *seen.Set {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.collected
}

// Collect adds set to what Collected returns: durably when it returns nil, else not at all. It
// waits for the disk, unless all of set is there. set is not changed or kept.
func (m *Memory) Collect(set *seen.Set) error {
	m.saving.Lock()
	defer m.saving.Unlock()
	before := m.Collected()
	if set.Missing(before) == 0 {
		return nil
	}
	after := uniteSets(before, set)
	data, _ := after.AppendBinary([]byte{memoryForm}) // the error is always nil
	if err := m.state.SaveState(collectedState, data); err != nil {
		return fmt.Errorf("save the set of purged tombstones: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.collected = after
	return nil
}

package engine

import (
	"sync/atomic"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

const (
	// LargeValue is the maximum size of a value with Config.AllowsLarge. largeWriteLimit is then what a
	// transaction may write, because job queues store a payload and a result, and copy them to their events.
	LargeValue      = 10 << 20
	largeWriteLimit = 4 * LargeValue
	// minWriteLimit is what a transaction may write, unless values may be larger. maxWriteLimit keeps the head
	// within the size of a record.
	minWriteLimit = 16 << 20
	maxWriteLimit = replication.MaxValue - 8<<20
	// readLimit is what a transaction may read if the node has enough memory.
	readLimit = 64 << 20
	// maxCacheBytes keeps a large machine from caching the keys of finished jobs, which only slows down the
	// garbage collector.
	maxCacheBytes = 256 << 20
)

// limits are the size limits of transactions, and the memory that all lanes of a node share.
type limits struct {
	cfg               *config
	maxWrite, maxRead int64
	// largeRounds is a semaphore for the rounds that use more than largeRound bytes.
	largeRounds   chan struct{}
	preloads      chan struct{} // a semaphore, see preloadSlots
	exclusiveRuns exclusiveRuns
	cached        atomic.Int64 // bytes in all caches
	batched       atomic.Int64 // bytes in the large batches of other nodes
}

func newLimits(cfg *config) *limits {
	maxWrite := min(max(minWriteLimit, 2*cfg.MaxValue), maxWriteLimit)
	return &limits{
		cfg:           cfg,
		maxWrite:      maxWrite,
		maxRead:       max(maxWrite, min(readLimit, cfg.WorkBytes)),
		largeRounds:   make(chan struct{}, max(1, min(8, cfg.WorkBytes/readLimit))),
		preloads:      make(chan struct{}, preloadSlots),
		exclusiveRuns: exclusiveRuns{slot: make(chan struct{}, 1), rejected: make(map[runName]rejectedRun)},
	}
}

func (s *limits) hasLargeValues() bool {
	return s.cfg.AllowsLarge && s.cfg.CheckFeature(membership.LargeValues) == nil
}

// maxValue returns the current maximum size of a value.
func (s *limits) maxValue() int64 {
	if s.hasLargeValues() {
		return LargeValue
	}
	return s.cfg.MaxValue
}

// writeLimit returns what a transaction may currently write in a round.
func (s *limits) writeLimit() int64 {
	if s.hasLargeValues() {
		return largeWriteLimit
	}
	return s.maxWrite
}

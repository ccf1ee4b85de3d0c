package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// A direct read runs in the goroutine of its client, on the local head and records, and confirms both in one round
// trip (A14). It neither waits for a commit nor travels to the owner. It takes more CPU time than a share of a round,
// so it is used only while the links or the syncs are the limit. In any unusual case, it runs again in the lane.
const (
	// maxDirectHead limits the head of a direct read. maxDirectBytes limits the values and pages, which it must decode
	// without the cache of the lane.
	maxDirectHead  = 256 << 10
	maxDirectBytes = 128 << 10
	// readsPerMessage is the number of concurrent transactions for each further message that the window allows.
	readsPerMessage = 16
	// maxDirectBackoff is the number of consecutive failures from which the backoff stops doubling.
	maxDirectBackoff = 8
	// crowdPause is how long direct reads on short links pause after they have reached their limit. The lane then needs
	// rounds anyway, and these serve further reads with less CPU time.
	crowdPause = 100 * time.Millisecond
)

var errNeedsLane = errors.New("the transaction must run in the lane")

// directReads runs the direct reads of a database. It is safe for concurrent use.
type directReads struct {
	cfg       *config
	number    int
	prefix    string
	headKey   string
	readLocal func(key string) (record, bool)
	maxValue  func() int64

	committed *atomic.Pointer[head.Head] // see Status
	running   atomic.Int64               // counts transactions
	served    atomic.Uint64              // likewise
	// failures counts consecutive failures, and skipped the reads that have used the lane since the last one.
	failures, skipped atomic.Int64
	// hasNoWindow is cleared only by a round, because asking for the window takes a lock for each peer.
	hasNoWindow atomic.Bool
	// pausedUntil suspends direct reads on short links. It may be nil.
	pausedUntil atomic.Pointer[time.Time]

	mu      sync.Mutex // guards the last result of decode
	version version.Version
	decoded *head.Head
}

// try reports whether it has set the outcomes of transactions.
func (s *directReads) try(ctx context.Context, transactions []*Transaction) bool {
	needsLane := func(t *Transaction) bool { return !t.ReadOnly || t.isInternal || t.settles }
	if slices.ContainsFunc(transactions, needsLane) {
		return false
	}
	limit := s.concurrencyLimit()
	if limit == 0 {
		return false
	}
	count := int64(len(transactions))
	backoff := int64(1) << min(s.failures.Load(), maxDirectBackoff) / 2
	defer s.running.Add(-count)
	isCrowded := s.running.Add(count) > limit
	if isCrowded && count <= limit && s.hasNoWindow.Load() {
		s.pausedUntil.Store(new(time.Now().Add(crowdPause)))
	}
	if isCrowded || s.skipped.Add(1) < backoff {
		return false
	}
	result, err := s.read(ctx, transactions)
	switch err {
	case errNeedsLane:
		return false
	case replication.ErrUnconfirmed: // this is common on a node that is far from a busy owner
		s.failures.Add(1)
		s.skipped.Store(0)
		return false
	case nil:
		s.failures.Store(0)
		s.served.Add(uint64(count))
	}
	for _, t := range transactions {
		t.Err = store.WithoutEffect(err)
		t.Stamp = 0
		t.Receipt = result
	}
	return true
}

// concurrencyLimit returns the number of transactions that may run directly at a time.
func (s *directReads) concurrencyLimit() int64 {
	if !s.hasNoWindow.Load() {
		if window := s.cfg.Coordinator.Window(); window > 1 {
			return int64(readsPerMessage * (window - 1))
		}
		s.hasNoWindow.Store(true)
	}
	if !s.cfg.HasSlowSyncs() {
		return 0
	}
	view := s.cfg.Replica.Members.View()
	self, _ := view.Member(view.Self)
	if until := s.pausedUntil.Load(); self.WarmingUp || until != nil && time.Now().Before(*until) {
		return 0
	}
	return readsPerMessage
}

// read runs the transactions and confirms their results.
func (s *directReads) read(ctx context.Context, transactions []*Transaction) (receipt, error) {
	// committed is loaded first, so that it is rarely newer than base.
	committed := s.committed.Load()
	stored, _ := s.readSmall(s.headKey, maxDirectHead) // decode rejects an empty record
	base := s.decode(stored)
	r := s.run(ctx, base, transactions)
	if r == nil {
		return receipt{}, errNeedsLane
	}
	found, err := s.cfg.Coordinator.ConfirmHead(stored, r.unconfirmed)
	if err != nil {
		return found.Receipt, err
	}
	newest := s.decode(found.Newest)
	if !newest.Follows(base) && !r.isUnchangedUntil(newest, s.committed.Load()) {
		return found.Receipt, replication.ErrUnconfirmed
	}
	if found.IsLocalCommitted || found.IsNewestCommitted {
		s.committed.CompareAndSwap(committed, base) // the lane may have committed a later head meanwhile
		committed = base
	}
	isValid := false
	switch {
	case r.isUnchanged(base, newest): // a majority may still be syncing base
		isValid = committed != nil && committed.State == head.Ready && base.DescendsFrom(committed) &&
			r.isUnchanged(committed, base)
	case found.IsNewestCommitted: // the value of a hot key is in the head
		again := s.run(ctx, newest, transactions)
		isNew := func(known replication.KeyVersion) bool { return !slices.Contains(r.unconfirmed, known) }
		isValid = again != nil && !slices.ContainsFunc(again.unconfirmed, isNew)
	}
	if !isValid || replication.TimeLeft(ctx) <= 0 { // see attempt.checkRead
		return found.Receipt, replication.ErrUnconfirmed
	}
	return found.Receipt, nil
}

// run runs the transactions on base, which may be nil. It returns nil if they need the lane.
func (s *directReads) run(ctx context.Context, base *head.Head, transactions []*Transaction) *round {
	if base == nil || base.State != head.Ready || base.Reserved != (head.Reservation{}) {
		return nil
	}
	r := &round{
		cfg: s.cfg, number: s.number, prefix: s.prefix, maxRead: maxDirectBytes, maxValue: s.maxValue(), ctx: ctx,
		readLocal: func(key string) (record, bool) { return s.readSmall(key, maxDirectBytes) },
		cache:     &cache{items: make(map[string]*item), total: new(atomic.Int64)},
		isDirect:  true, base: base, began: time.Now(), pass: pass{next: base},
	}
	for _, t := range transactions {
		tx := r.beginIn(&r.tx, t)
		if tx.run(t.Run) != nil || r.hasSeenNewer || r.loadedBytes > maxDirectBytes {
			return nil
		}
		if t.isBackedUp() && len(transactions) > 1 {
			return nil
		}
		tx.countKeys()
	}
	return r
}

// readSmall is readLocal, except that a record above the limit counts as unreadable. On short links, so does one
// whose file is slow to arrive.
func (s *directReads) readSmall(key string, limit int64) (record, bool) {
	local, _ := s.cfg.Replica.Store.Lookup(key) // readLocal reports errors
	if local.Size > limit || s.hasNoWindow.Load() && !s.load(key) {
		return record{Key: key}, false
	}
	return s.readLocal(key)
}

// load reports whether the record of key is in memory, or has been read within longDiskWait. Otherwise it pauses
// direct reads, because the owner usually responds sooner than a cold or degraded disk.
func (s *directReads) load(key string) bool {
	if _, isCached, _ := s.cfg.Replica.Store.Cached(key); isCached {
		return true
	}
	read := s.cfg.Replica.Prefetcher.Start(key, true)
	select {
	case <-read.Done:
		return !read.IsStuck()
	case <-time.After(longDiskWait):
		s.pausedUntil.Store(new(time.Now().Add(coldTime)))
		return false
	}
}

// decode returns the head in a record, or nil if it is invalid or too large.
func (s *directReads) decode(r record) *head.Head {
	if len(r.Value) == 0 || len(r.Value) > maxDirectHead {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Version != s.version || s.decoded == nil {
		s.version = r.Version
		s.decoded, _ = head.Decode(r, s.committed.Load()) // the lane reports errors
	}
	return s.decoded
}

// isUnchanged reports whether h has no flush, and no entry for a key of a direct read, that is later than its ancestor.
// It misses the entries that have left h, but those are committed (A2), and a majority has their records (A3).
func (r *round) isUnchanged(ancestor, h *head.Head) bool {
	for key := range r.cache.items {
		if e := h.Entries[key]; e != nil && e.Sequence > ancestor.Sequence {
			return false
		}
	}
	return h.Floor == ancestor.Floor
}

// isUnchangedUntil reports whether between, which may be nil, is the only head after the base of a direct read and
// before newest, and has not changed its keys. A node stores its own offer only after a peer has taken it, so it can
// advance by two heads within one round trip.
func (r *round) isUnchangedUntil(newest, between *head.Head) bool {
	return newest.Follows(between) && between.Follows(r.base) && r.isUnchanged(r.base, between)
}

// requireLane aborts a direct read that changes something, or that depends on more than its keys.
func (tx *Tx) requireLane() {
	if tx.round.isDirect {
		tx.Abort(errNeedsLane)
	}
}

package engine

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// Engine runs the transactions of all databases on this node, with one lane for each. It is safe for
// concurrent use.
type Engine struct {
	cfg     *config
	store   *storage
	strays  *strayGuard
	limits  *limits
	expired *expiredKeys
	ticks   int // only tick uses it
	// receipts maps the tickets of recent batches to the results of offerReceipts.
	receipts sync.Map

	mu      sync.Mutex // guards lanes, and orders running.Go before running.Wait
	lanes   map[int]*lane
	closing chan struct{}
	running sync.WaitGroup
}

// storage adds the work on write-backs, which only the engine needs, to a store.
type storage struct {
	*store.Store
	cfg *config
}

// New returns the engine of a node, and makes it the stray guard of the replica. The caller must call Run and
// Close.
func New(s *store.Store, cfg Config) *Engine {
	cfg.CacheBytes = min(cfg.CacheBytes, maxCacheBytes)
	all := &config{cfg, s.Config()}
	floorOf := func(number int) int64 { return s.Status(number).Floor.Load() }
	e := &Engine{
		cfg: all, store: &storage{s, all}, limits: newLimits(all),
		lanes: make(map[int]*lane), closing: make(chan struct{}),
		expired: &expiredKeys{replica: all.Replica, floorOf: floorOf},
	}
	e.strays = &strayGuard{store: e.store, engine: e, pending: make(map[string]replication.Meta)}
	all.Replica.SetStrayGuard(e.strays)
	return e
}

// Run maintains the databases until ctx is done. It writes nothing while they are idle.
func (e *Engine) Run(ctx context.Context, lifecycle Lifecycle) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { e.strays.run(ctx) })
	maintainers := &maintainers{engine: e, lifecycle: lifecycle, start: running.Go}
	heads := make(store.HeadVersions)
	for sleep.For(ctx, TickInterval) == nil {
		e.cfg.Replica.UpdateWallOffset()
		local := heads.Update(e.store.Store, e.wakeMaintainer)
		lifecycle.NoteLocal(local)
		maintainers.ensure(ctx, local)
		e.tick()
	}
}

// MaxValue returns the current maximum size of a value.
func (e *Engine) MaxValue() int64 { return e.limits.maxValue() }

// CheckExclusive returns why the cluster allows no exclusive runs, or nil.
func (e *Engine) CheckExclusive() error {
	if err := e.cfg.CheckFeature(membership.ExclusiveRuns); err != nil {
		return errkind.Errorf(errkind.ErrDatabaseState, "%v", err)
	}
	return nil
}

// Close fails all queued transactions and stops the lanes. It needs the coordinator, to release the holds of
// delivered replies. It may be called more than once.
func (e *Engine) Close() {
	e.mu.Lock()
	if e.lanes != nil {
		e.lanes = nil
		close(e.closing)
	}
	e.mu.Unlock()
	e.running.Wait()
}

// lane returns the lane of a database, or nil after Close.
func (e *Engine) lane(number int) *lane {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.lanes[number]
	if l == nil && e.lanes != nil {
		l = newLane(e, number)
		e.lanes[number] = l
		e.running.Go(l.run)
	}
	return l
}

// tick starts the periodic work of all databases. It is not safe for concurrent use.
func (e *Engine) tick() {
	e.mu.Lock()
	lanes := slices.AppendSeq(make([]*lane, 0, len(e.lanes)), maps.Values(e.lanes))
	e.mu.Unlock()
	e.ticks++
	isSlow := e.ticks%slowTick == 0
	needsScan := false
	for _, l := range lanes {
		l.tick(isSlow)
		isAsleep := l.dormancy.isAsleep.Load()
		needsScan = needsScan || isAsleep && l.dormancy.hasKeys.Load()
		if isSlow || !isAsleep { // otherwise the local head has long been empty
			l.direct.releaseHead()
			e.store.Status(l.number).ReleaseHeads(e.ticks)
		}
	}
	if needsScan {
		for _, number := range e.expired.databases() {
			e.wakeMaintainer(number)
		}
	}
}

// wakeMaintainer ends the sleep of the maintainer of a database, if it has one.
func (e *Engine) wakeMaintainer(number int) {
	e.mu.Lock()
	l := e.lanes[number]
	e.mu.Unlock()
	if l != nil {
		l.dormancy.wake()
	}
}

// Transaction is a function that runs atomically, and its outcome.
type Transaction struct {
	// Run reads and writes keys. If it returns an error, its writes are discarded. It may run in the lane, so it
	// must not wait. It may run several times, even on an inconsistent state. The last call counts, so every
	// call must set all of the caller's results.
	Run func(tx *Tx) error
	// ReadOnly is a hint that Run does not write. For a Portable, it means that repeating Run is harmless.
	ReadOnly bool
	// Keys has the keys that Run is known to read, as a hint for loading their files. If it is nil, as it must be
	// for a waiter, the lane waits for all files of the transaction.
	Keys KeySource
	// Portable is nil unless the owner of the database may run the transaction instead of this node.
	Portable Portable
	// Policy confines the transaction of a client. It is nil if the caller has applied it already, as the callers of
	// router.Router have.
	Policy Policy
	// Sender is nil for a waiter, and if the client expects its result within the deadline of a request.
	Sender Sender
	// IsBlocking makes a transaction without a Sender wait for exclusive runs until its context is done.
	IsBlocking bool
	// Shorten, unless nil, receives the error of a run that no exclusive run follows. It returns true if Run will do
	// less next time, and must be called again.
	Shorten func(err error) bool
	// Group is set for a waiter that reads through a consumer group. Waiters with the same Group wait for the same
	// entries. They also run when a key is deleted.
	Group string

	// Err is nil if the transaction has taken effect. Otherwise it has not, unless Err is a
	// *replication.QuorumError with WrittenUnknown.
	Err error
	// Stamp is the stamp of the transaction's writes, or 0 if it has none.
	Stamp int64
	// Receipt is that of the head.
	Receipt receipt
	// HasBlocked is set once a waiter has found nothing in a round that has succeeded. Run may read it.
	HasBlocked bool

	// isInternal lets the transaction run in any state, on a full disk, and without size limits.
	isInternal bool
	// isUrgent puts it at the front of the queue.
	isUrgent bool
	// settles delays the result until all entries have been written back.
	settles bool
	// writesThrough is a hint that it writes, and calls Tx.wantRecord.
	writesThrough bool
	// awaitRecord is the result of Tx.wantRecord once the transaction has succeeded. It may be nil.
	awaitRecord awaitFunc
	// usesOwnClock lets it read values with a TTL while the cluster time is unknown.
	usesOwnClock bool
	// hasWaited is set once it has waited for a value to expire on all members.
	hasWaited bool
	// misses counts the runs that have been aborted for a file.
	misses uint16
	// preloaded is nil before Engine.preload. It then describes the local records that are not the root of a tree.
	preloaded map[string]replication.Meta
	// isCounted is set once its keys have been sampled.
	isCounted bool
	// isRemote is set if another node has forwarded it. earned is then the allowance that it takes back.
	isRemote bool
	earned   int64
}

// Do runs one transaction, and returns its error.
func (e *Engine) Do(ctx context.Context, number int, run func(tx *Tx) error) error {
	return e.do(ctx, number, &Transaction{Run: run})
}

func (e *Engine) do(ctx context.Context, number int, t *Transaction) error {
	e.Execute(ctx, number, []*Transaction{t})
	return t.Err
}

// Stats are the counters of one database on this node.
type Stats struct {
	// Transactions counts the finished transactions, and Commits the heads that this node has written.
	Transactions, Commits uint64
	// Forwarded counts those of the transactions that another node has run.
	Forwarded uint64
	// DirectReads counts those that have run outside the lane.
	DirectReads uint64
	// Redelivered counts the holds that this node has returned to their keys.
	Redelivered uint64
	// Waiters is the number of blocked clients. Each of them is ahead of all clients that block later.
	Waiters int64
}

// Stats returns the counters of each database that this node has used.
func (e *Engine) Stats() map[int]Stats {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := make(map[int]Stats)
	for number, l := range e.lanes {
		all[number] = Stats{
			Transactions: l.transactions.Load(),
			Commits:      l.commits.Load(),
			Forwarded:    l.forwarded.Load(),
			DirectReads:  l.direct.served.Load(),
			Redelivered:  l.redeliverer.count.Load(),
			Waiters:      l.waiters.count.Load(),
		}
	}
	return all
}

// HasFailingWriteBacks reports whether this node's write-backs in a database keep failing.
func (e *Engine) HasFailingWriteBacks(number int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	l := e.lanes[number]
	return l != nil && l.writeBacks.isFailing()
}

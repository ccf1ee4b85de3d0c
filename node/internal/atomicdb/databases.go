package atomicdb

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// Short names for the signatures in this package.
type (
	level   = replication.Level
	receipt = replication.Receipt
	record  = replication.Record
	change  = func(current record) (next record, write bool)
)

// Coordinator reads and writes records across the cluster. Package replication documents its methods.
type Coordinator interface {
	Get(ctx context.Context, key string, l level) (record, receipt, error)
	UpdateHead(ctx context.Context, key string, s *replication.Series, c change) (receipt, error)
	Confirm(ctx context.Context, known []replication.KeyVersion) ([]record, error)
	WriteBack(ctx context.Context, records []record, l level) (receipt, []replication.KeyVersion, error)
	ListStored(ctx context.Context, span replication.Span, l level) (replication.Listing, error)
	Write(ctx context.Context, w replication.Write) (receipt, error)
	Backup(ctx context.Context) (*replication.Backup, receipt, error)
	ConfirmHead(local record, known []replication.KeyVersion) (replication.HeadConfirmation, error)
	CatchUp(ctx context.Context) error
	IsIndexVerified() bool
	Window() int
	Writable() error
}

// Config configures the atomic databases of a node. Fields are required unless noted otherwise.
type Config struct {
	Coordinator Coordinator
	// Replica provides the local records, the members and the clocks.
	Replica *replication.Replica
	// State stores a pending recovery.
	State replication.State
	// CacheBytes limits the values and pages that all lanes keep between rounds. WorkBytes is the memory for
	// large transactions.
	CacheBytes, WorkBytes int64
	// MaxValue is the maximum size of a value.
	MaxValue int64
	// AllowsLarge raises that to LargeValue while the cluster has membership.LargeValues.
	AllowsLarge bool
	// CheckFeature is membership.Snapshot.Check for the current snapshot.
	CheckFeature func(membership.Feature) error
	// MayOmit reports whether the head of a database may omit an unchanged value of the given size. It must be false
	// wherever release 1.4.0 could still read that head.
	MayOmit func(number, size int) bool
	// RemoveStopped is membership.Membership.RemoveStoppedReplicas. It may be nil.
	RemoveStopped func(context.Context) error
	// OnZeroSwitch is called soon after database 0 has become atomic or ordinary on this node. It must not
	// block, and may be nil.
	OnZeroSwitch func(isAtomic bool)
	// Listed has the databases that this node creates if they are missing. It may be nil.
	Listed map[int]Settings
	// HasSeeds is set if this node may abandon a cluster of its own for another one.
	HasSeeds bool
	// HasNotifications reports whether keyspace notifications are enabled for any key with the given prefix.
	// They are derived from records, so each commit is then written back before the next one.
	HasNotifications func(prefix string) bool
	// Redeliver adds the elements that were passed to Tx.Hold to their key again. If it creates the key, it
	// uses the expiry time ends.
	Redeliver func(tx *Tx, key string, elements []byte, ends int64) error
	// Forward passes a message to HandleForwarded on another node, and returns the response. It must fail if the
	// message may have arrived twice.
	Forward func(ctx context.Context, id string, message []byte) ([]byte, error)
	// Decode returns the transaction for the request of a Portable. After an error, that runs on its own node.
	Decode func(number int, request []byte) (Remote, error)
	// Distance returns the shortest round trip to another node, or for this node to a majority. It is 0 if unknown.
	Distance func(id string) time.Duration
	Logger   hclog.Logger
}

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

// Databases is this node's access to all atomic databases. It is safe for concurrent use.
type Databases struct {
	cfg               Config
	maxWrite, maxRead int64
	// largeRounds is a semaphore for the rounds that use more than largeRound bytes.
	largeRounds   chan struct{}
	exclusiveRuns exclusiveRuns
	cached        atomic.Int64 // bytes in all caches
	modes         [token.MaxDatabase + 1]atomic.Pointer[mode]
	rangeWrites   atomic.Int64 // ordinary writes in flight that may concern any database
	recovery      recovery
	listed        map[int]*listedDatabase // the map never changes
	// isPristine is set while no Redis client can have written to a shared database 0 through this node.
	isPristine atomic.Bool

	mu      sync.Mutex // guards lanes, and orders running.Go before running.Wait
	lanes   map[int]*lane
	closing chan struct{}
	running sync.WaitGroup
}

// New returns the atomic databases of a node. The caller must call LoadPristine, Run and Close.
func New(cfg Config) *Databases {
	maxWrite := min(max(minWriteLimit, 2*cfg.MaxValue), maxWriteLimit)
	cfg.CacheBytes = min(cfg.CacheBytes, maxCacheBytes)
	if cfg.OnZeroSwitch == nil {
		cfg.OnZeroSwitch = func(bool) {}
	}
	d := &Databases{
		listed:      newListed(cfg.Listed),
		cfg:         cfg,
		maxWrite:    maxWrite,
		maxRead:     max(maxWrite, min(readLimit, cfg.WorkBytes)),
		largeRounds: make(chan struct{}, max(1, min(8, cfg.WorkBytes/readLimit))),
		lanes:       make(map[int]*lane),
		closing:     make(chan struct{}),
	}
	d.exclusiveRuns.slot = make(chan struct{}, 1)
	d.exclusiveRuns.rejected = make(map[runName]rejectedRun)
	d.recovery.load(cfg.State)
	return d
}

// Require returns nil if the cluster has a feature. Otherwise the error wraps errkind.ErrDatabaseState.
func (d *Databases) Require(f membership.Feature) error { return d.cfg.require(f) }

func (c *Config) require(f membership.Feature) error {
	if err := c.CheckFeature(f); err != nil {
		return errkind.Errorf(errkind.ErrDatabaseState, "%v", err)
	}
	return nil
}

// CheckExclusive returns why the cluster allows no exclusive runs, or nil.
func (d *Databases) CheckExclusive() error { return d.Require(membership.ExclusiveRuns) }

// checkMembers returns why the release of a member does not support a database, or nil.
func (d *Databases) checkMembers(number int) error {
	if number == 0 {
		return d.Require(membership.AtomicZero)
	}
	return d.Require(membership.AtomicDatabases)
}

func (d *Databases) hasLargeValues() bool {
	return d.cfg.AllowsLarge && d.cfg.CheckFeature(membership.LargeValues) == nil
}

// MaxValue returns the current maximum size of a value.
func (d *Databases) MaxValue() int64 {
	if d.hasLargeValues() {
		return LargeValue
	}
	return d.cfg.MaxValue
}

// writeLimit returns what a transaction may currently write in a round.
func (d *Databases) writeLimit() int64 {
	if d.hasLargeValues() {
		return largeWriteLimit
	}
	return d.maxWrite
}

// Close fails all queued transactions and stops the lanes. It needs the coordinator, to release the holds of
// delivered replies. It may be called more than once.
func (d *Databases) Close() {
	d.mu.Lock()
	if d.lanes != nil {
		d.lanes = nil
		close(d.closing)
	}
	d.mu.Unlock()
	d.running.Wait()
}

// lane returns the lane of a database, or nil after Close.
func (d *Databases) lane(number int) *lane {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.lanes[number]
	if l == nil && d.lanes != nil {
		l = newLane(d, number)
		d.lanes[number] = l
		d.running.Go(l.run)
	}
	return l
}

// Transaction is a function that runs atomically, and its outcome.
type Transaction struct {
	// Run reads and writes keys. If it returns an error, its writes are discarded. It may run in the lane, so it
	// must not wait. It may run several times, even on an inconsistent state. The last call counts, so every
	// call must set all of the caller's results.
	Run func(tx *Tx) error
	// ReadOnly is a hint that Run does not write. For a Portable, it means that repeating Run is harmless.
	ReadOnly bool
	// Portable is nil unless the owner of the database may run the transaction instead of this node.
	Portable Portable
	// Policy confines the transaction of a client. It is nil if the caller has applied it already, as the callers of
	// Router have.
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
	// hasWaited is set once it has waited for a value to expire on all members.
	hasWaited bool
	// isCounted is set once its keys have been sampled.
	isCounted bool
	// isRemote is set if another node has forwarded it. earned is then the allowance that it takes back.
	isRemote bool
	earned   int64
}

// Do runs one transaction, and returns its error.
func (d *Databases) Do(ctx context.Context, number int, run func(tx *Tx) error) error {
	return d.do(ctx, number, &Transaction{Run: run})
}

func (d *Databases) do(ctx context.Context, number int, t *Transaction) error {
	d.Execute(ctx, number, []*Transaction{t})
	return t.Err
}

// Stats are the counters of one database on this node.
type Stats struct {
	// Transactions counts the finished transactions, and Commits the heads that this node has written.
	Transactions, Commits uint64
	// Forwarded counts those of the transactions that another node has run.
	Forwarded uint64
	// Redelivered counts the holds that this node has returned to their keys.
	Redelivered uint64
	// Waiters is the number of blocked clients. Each of them is ahead of all clients that block later.
	Waiters int64
}

// Stats returns the counters of each database that this node has used.
func (d *Databases) Stats() map[int]Stats {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make(map[int]Stats)
	for number, l := range d.lanes {
		all[number] = Stats{
			Transactions: l.transactions.Load(),
			Commits:      l.commits.Load(),
			Forwarded:    l.forwarded.Load(),
			Redelivered:  l.redeliverer.count.Load(),
			Waiters:      l.waiters.count.Load(),
		}
	}
	return all
}

// IsUnreadable reports whether too few members can read the head of a database, as of a recent attempt.
func (d *Databases) IsUnreadable(number int) bool { return d.mode(number).isUnreadable.Load() }

// HasFailingWriteBacks reports whether this node's write-backs in a database keep failing.
func (d *Databases) HasFailingWriteBacks(number int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.lanes[number]
	return l != nil && l.writeBacks.isFailing()
}

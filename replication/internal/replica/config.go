package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// DefaultTombstoneAge is how long a tombstone is kept after every node is known to have it. An
	// older write of the key that stayed in flight for longer would resurrect the key. Requests
	// have much shorter deadlines, after which Peers stops sending them.
	DefaultTombstoneAge = 10 * time.Minute
	// EarlyAgeDivisor is the factor by which Config.PurgeEarly shortens Config.TombstoneAge.
	EarlyAgeDivisor = 5
	// MinTombstoneAge replaces DefaultTombstoneAge while tombstones are purged early. It outlasts
	// every call to a replica, and every promise that was made before the tombstone was stable.
	MinTombstoneAge = DefaultTombstoneAge / EarlyAgeDivisor
	// AgeSteps is the number of times that repair.Collector wakes up per Config.TombstoneAge.
	AgeSteps = 10
	// DefaultConflictAge is how long a conflicting value is kept.
	DefaultConflictAge = 30 * 24 * time.Hour
	// DefaultConflictBytes limits the total size of all conflicting values.
	DefaultConflictBytes = 1 << 30
	// MaxWindow is the highest result of Config.Window.
	MaxWindow = 16
)

// Config configures this package and the layers above it. SyncLimit and all fields after it may be
// zero; the others are required.
type Config struct {
	// Store holds this node's records, and State its other persistent data.
	Store kv.Store
	State State
	// Members determines the replicas, and Peers carries requests to them.
	Members quorum.Members
	Peers   kv.Peers
	// Clock issues the timestamps of writes. Origin is the random number that identifies this
	// process in their dots.
	Clock  *version.Clock
	Origin uint64
	// SyncLimit limits pulls, in bytes of keys and values per second, averaged over a page. 0 means
	// no limit. A limit below 64 KiB does not slow down large values any further.
	SyncLimit int64
	// TombstoneAge is how long a tombstone is kept after every node is known to have it. Only time
	// in which a process runs counts. The default is 10 minutes. With a lower value, a write
	// that was delayed for that long can resurrect a deleted key. With a higher value, tombstones
	// use memory and disk space for longer.
	TombstoneAge time.Duration
	// PurgeEarly reports whether tombstones should be dropped at the given age, which is a fifth of
	// TombstoneAge, because memory is short. It must return false unless every node, including this
	// one, has been running and reachable for that long, and none of them relies on the full age.
	// It must not block. nil means never.
	PurgeEarly func(age time.Duration) bool
	// TombstoneLimit returns the maximum number of tombstones that this node keeps for one node that is
	// unreachable, or whose disk is full, failed or hung. If there are more, and one of them has waited
	// for TombstoneAge, Vacate is called with the node's id. Vacate makes the members remove that id
	// permanently, and replace it by a Vacant one if it is in the roster. It may take seconds, and is
	// retried after an error. If either function is nil, there is no limit.
	TombstoneLimit func() uint64
	Vacate         func(ctx context.Context, id string) error
	// Admit is called before a client's write of a key is sent. An error, which wraps
	// ErrMemoryFull, rejects the write. Records from other nodes are always stored, because the
	// replicas could not converge otherwise. Admit must not block. nil admits all writes.
	Admit func(key string, deleted bool) error
	// ConflictAge is how long a conflicting value is kept, 30 days by default. ConflictBytes limits the
	// total size of all conflicting values, 1 GiB by default. Above the limit, the largest values
	// are deleted first, and among values of equal size the oldest.
	ConflictAge   time.Duration
	ConflictBytes int64
	// LocalQueueBytes limits the writes that are queued for the local Store, in bytes of values plus an
	// overhead per write. The default is 64 MiB. It bounds the memory that is used while the store
	// hangs. Further writes fail locally, as on an overloaded peer, and this node pulls them later.
	// A write of any size is accepted if the queue is empty, and one above 4 MiB does not count.
	LocalQueueBytes int64
	// StagingBytes limits the memory for the keys that a backup reads in disk order, and likewise the
	// page cache for their values. The default is 128 MiB. Further keys take one disk request each.
	StagingBytes int64
	// Loss identifies the last event in which Store lost acknowledged writes, and is empty if there
	// was none. After a new loss, this node does not count for reads until it has caught up, like a
	// blank node. The detection of old copies still applies.
	Loss string
	// OnRollback is called once if the records that peers keep about this node prove that its data is
	// an old copy. The reason wraps ErrRolledBack. The node must then stop, discard its data (see
	// SyncHistory.PrepareDiscard) and restart without it. OnRollback must not block.
	OnRollback func(reason error)
	// Now reads the same wall clock as Clock. nil means time.Now.
	Now func() time.Time
	// Uptime returns the machine's uptime, or reads another clock that advances steadily even if
	// the wall clock is set. If it excludes the time that the machine is suspended, values outlive
	// their TTL by that time. nil means the monotonic clock of this process.
	Uptime func() time.Duration
	// Boot identifies the current boot of the machine, and must not contain spaces. Processes with
	// the same Boot can compare their Uptime. It is empty if Uptime does not continue across
	// processes.
	Boot string
	// Window returns how many small calls of one kind Peers sends to a node without waiting for a
	// response, from 1 to MaxWindow. It must not block. nil means 1.
	Window func(id string) int
	// RoundTrip returns the shortest recent round trip to a node, or 0 if it is unknown. It must not block. nil
	// means unknown.
	RoundTrip func(id string) time.Duration
	// Offers reports whether a write should be offered, normally by OfferCase.IsWorthwhile. It must return false
	// unless Peers can carry Record.Offer to all members, and must not block. nil means never.
	Offers func(kv.OfferCase) bool
	// Transfers is where Peers reports the progress of large messages. nil means that it reports none.
	Transfers *kv.Transfers
	// Logger receives messages about pulls, repairs, tombstone collection, peer failures and clock
	// skew.
	Logger hclog.Logger
}

// Validate returns all problems of the configuration, joined into one error.
func (cfg Config) Validate() error {
	var errs []error
	require := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	require(cfg.Store != nil, "Store is missing")
	require(cfg.State != nil, "State is missing")
	require(cfg.Members != nil, "Members is missing")
	require(cfg.Peers != nil, "Peers is missing")
	require(cfg.Clock != nil, "Clock is missing")
	require(cfg.Origin != 0, "Origin must not be 0")
	require(cfg.SyncLimit >= 0, "SyncLimit %d is negative", cfg.SyncLimit)
	require(cfg.ConflictAge >= 0, "ConflictAge %v is negative", cfg.ConflictAge)
	require(cfg.ConflictBytes >= 0, "ConflictBytes %d is negative", cfg.ConflictBytes)
	require(cfg.TombstoneAge == 0 || cfg.TombstoneAge >= AgeSteps,
		"TombstoneAge %v is below %v", cfg.TombstoneAge, time.Duration(AgeSteps))
	return errors.Join(errs...)
}

// WithDefaults returns a copy of cfg in which zero fields have their default values.
func (cfg Config) WithDefaults() Config {
	cfg.TombstoneAge = cmp.Or(cfg.TombstoneAge, DefaultTombstoneAge)
	cfg.ConflictAge = cmp.Or(cfg.ConflictAge, DefaultConflictAge)
	cfg.ConflictBytes = cmp.Or(cfg.ConflictBytes, DefaultConflictBytes)
	cfg.LocalQueueBytes = cmp.Or(cfg.LocalQueueBytes, 64<<20)
	cfg.Transfers = cmp.Or(cfg.Transfers, new(kv.Transfers))
	if cfg.OnRollback == nil {
		cfg.OnRollback = func(error) {}
	}
	if cfg.PurgeEarly == nil {
		cfg.PurgeEarly = func(time.Duration) bool { return false }
	}
	if cfg.Admit == nil {
		cfg.Admit = func(string, bool) error { return nil }
	}
	if cfg.Window == nil {
		cfg.Window = func(string) int { return 1 }
	}
	if cfg.RoundTrip == nil {
		cfg.RoundTrip = func(string) time.Duration { return 0 }
	}
	if cfg.Offers == nil {
		cfg.Offers = func(kv.OfferCase) bool { return false }
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Uptime == nil {
		began := time.Now()
		cfg.Uptime = func() time.Duration { return time.Since(began) }
	}
	cfg.Boot = cmp.Or(cfg.Boot, noBoot)
	cfg.Logger = cmp.Or(cfg.Logger, hclog.NewNullLogger())
	cfg.Logger = cfg.Logger.Named("replication")
	return cfg
}

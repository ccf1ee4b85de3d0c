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
	// DefaultTombstoneAge is for how long a tombstone is kept that every node is known to have seen.
	// An older write of the key that is under way for longer than that would bring the key back.
	// Requests have deadlines well below it, after which Peers sends nothing more of them.
	DefaultTombstoneAge = 10 * time.Minute
	// AgeSteps is in how many steps the least age is counted, see repair.Collector.
	AgeSteps = 10
	// DefaultLoserAge is for how long a conflicting value is kept, DefaultLoserBytes how much room
	// all of them have.
	DefaultLoserAge   = 30 * 24 * time.Hour
	DefaultLoserBytes = 1 << 30
)

// Config configures a node: this package and those above it. SyncLimit and all fields after it may
// be zero; the others are required.
type Config struct {
	// Store keeps this node's records, State the other data that it has to remember.
	Store kv.Store
	State State
	// Members says which nodes are the replicas, Peers carries requests to the other ones.
	Members quorum.Members
	Peers   kv.Peers
	// Clock stamps writes. Origin is the random number that this process drew for their dots.
	Clock  *version.Clock
	Origin uint64
	// SyncLimit limits what is pulled, in bytes of keys and values per second, on average over a
	// page; 0 means no limit. Below 64 KiB it slows down large values no further.
	SyncLimit int64
	// TombstoneAge is for how long a tombstone is kept after every node is known to have it, counted
	// while this process runs; 10 min by default. Lower, and a write that was delayed for that long
	// may bring back a key that was deleted after it; higher, and tombstones take up room for longer.
	TombstoneAge time.Duration
	// TombstoneLimit returns how many tombstones this node keeps for one absent node. If there are
	// more, and the node has been absent for TombstoneAge, Vacate is called with its id. Vacate has the
	// members remove that id permanently, and replace it by a Vacant one if it is in the roster. It
	// may take seconds, and is retried after an error. If either is nil, there is no limit.
	TombstoneLimit func() uint64
	Vacate         func(ctx context.Context, id string) error
	// Admit is called before a client's write of a key is sent. An error, which wraps ErrMemoryFull,
	// rejects the write. Records from other nodes are always stored, because the replicas could not
	// converge otherwise. Admit must not block. nil admits all writes.
	Admit func(key string, deleted bool) error
	// LoserAge is for how long a conflicting value is kept; 30 days by default. LoserBytes is how much
	// room all of them have; 1 GiB by default. The largest are deleted first, and the oldest of those.
	LoserAge   time.Duration
	LoserBytes int64
	// OwnBytes limits the writes that wait for this node's Store, in bytes of values plus an overhead
	// for each; 64 MiB by default. So a store that hangs takes no more memory than that. Further
	// writes fail here, as on an overloaded peer, and this node pulls them later. A lone write may
	// have any size.
	OwnBytes int64
	// Loss names the last time that Store lost acknowledged writes, empty if it never has. After that,
	// this node counts for no read until it has caught up with the others, like a blank one. GoneBack
	// is called as usual.
	Loss string
	// GoneBack is called once, if what others remember of this node proves that its data is an old
	// copy. The reason wraps ErrGoneBack. The node must stop, give that data up (Memory.GiveUp) and
	// start again without any. GoneBack must not block.
	GoneBack func(reason error)
	// Now reads the wall clock, the one that Clock reads; nil means time.Now.
	Now func() time.Time
	// Uptime returns for how long the machine is up, or something else that goes on evenly, whatever
	// becomes of the wall clock. Without the time in which the machine sleeps, values live longer by
	// that. nil means the monotonic clock of this process.
	Uptime func() time.Duration
	// Boot names the start of the machine, by a word: as long as it is the same, Uptime goes on when a
	// process ends and another one begins. Empty if it does not.
	Boot string
	// Logger gets pulls, repairs and collections, failures of other nodes, and how far this node's
	// clock differs from theirs.
	Logger hclog.Logger
}

// Validate returns all that is wrong with the configuration, joined, and changes nothing.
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
	require(cfg.LoserAge >= 0, "LoserAge %v is negative", cfg.LoserAge)
	require(cfg.LoserBytes >= 0, "LoserBytes %d is negative", cfg.LoserBytes)
	require(cfg.TombstoneAge == 0 || cfg.TombstoneAge >= AgeSteps, "TombstoneAge %v is below %v", cfg.TombstoneAge, time.Duration(AgeSteps))
	return errors.Join(errs...)
}

// WithDefaults returns the configuration with the defaults for fields that are zero.
func (cfg Config) WithDefaults() Config {
	cfg.TombstoneAge = cmp.Or(cfg.TombstoneAge, DefaultTombstoneAge)
	cfg.LoserAge, cfg.LoserBytes = cmp.Or(cfg.LoserAge, DefaultLoserAge), cmp.Or(cfg.LoserBytes, DefaultLoserBytes)
	cfg.OwnBytes = cmp.Or(cfg.OwnBytes, 64<<20)
	if cfg.GoneBack == nil {
		cfg.GoneBack = func(error) {}
	}
	if cfg.Admit == nil {
		cfg.Admit = func(string, bool) error { return nil }
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Uptime == nil {
		began := time.Now()
		cfg.Uptime = func() time.Duration { return time.Since(began) }
	}
	cfg.Boot = cmp.Or(cfg.Boot, noBoot)
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	cfg.Logger = cfg.Logger.Named("replication")
	return cfg
}

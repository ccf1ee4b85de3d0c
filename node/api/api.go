package api

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/events"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/marker"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// defaultHeartbeat is how long a stream may be silent before the node sends a comment. It tells the
// client, and proxies, that the connection still works.
const defaultHeartbeat = 15 * time.Second

// maxReads and maxWrites are how many requests for keys run at a time if their values are small.
// Throughput grows no further above some hundred; more of them would only wait elsewhere, for
// instance for a disk that hangs. Writes have a limit of their own, so that those to a slow disk
// delay no reads.
//
// Other requests wait for a backpressure.Limiter, and fail with errkind.ErrOverloaded if that takes too long.
// Without it, a coordinator with too much to do would spend its time on answers that come too late.
const (
	maxReads  = 512
	maxWrites = 512
)

// coordinator serves the requests of clients for keys.
type coordinator interface {
	Put(ctx context.Context, key string, value []byte, contentType string, level replication.Level) (replication.Receipt, error)
	Delete(ctx context.Context, key string, level replication.Level) (replication.Receipt, error)
	// PutIf and DeleteIf write only if precondition is true for what they replace.
	PutIf(
		ctx context.Context, key string, value []byte, contentType string, level replication.Level, precondition func(current replication.Meta) bool,
	) (replication.Receipt, error)
	DeleteIf(ctx context.Context, key string, level replication.Level, precondition func(current replication.Meta) bool) (replication.Receipt, error)
	// PutFor writes a value that expires after ttl. precondition may be nil.
	PutFor(
		ctx context.Context, ttl time.Duration, key string, value []byte, contentType string, level replication.Level, precondition func(replication.Meta) bool,
	) (replication.Receipt, error)
	// Update writes what change makes of the current record, which may take several calls of it.
	Update(
		ctx context.Context, key string, level replication.Level, change func(current replication.Record) (next replication.Record, write bool),
	) (replication.Receipt, error)
	// UpdateAlone is Update for an answer with an ETag.
	UpdateAlone(
		ctx context.Context, key string, level replication.Level, change func(current replication.Record) (next replication.Record, write bool),
	) (replication.Receipt, error)
	// EndsAfter returns the Ends of a record that expires after ttl.
	EndsAfter(ttl time.Duration) (int64, error)
	DeletePrefix(ctx context.Context, d replication.PrefixDeletion) (replication.PrefixDeleted, replication.Receipt, error)
	// Get returns a receipt also with replication.ErrNotFound.
	Get(ctx context.Context, key string, level replication.Level) (replication.Record, replication.Receipt, error)
	Inspect(ctx context.Context, key string) (replication.Inspection, error)
	List(ctx context.Context, span replication.Span, level replication.Level) (replication.Listing, replication.Receipt, error)
	// ListFolders lists one level of a tree. If here is true, it does so like ListHere.
	ListFolders(
		ctx context.Context, span replication.Span, delimiter string, level replication.Level, here bool,
	) (replication.Listing, replication.Receipt, error)
	// Await waits until this node has seen writes, or something newer of key. GetHere and ListHere
	// are Get and List for which this node has to be one of the replicas that answer.
	Await(ctx context.Context, key string, level replication.Level, writes []version.Version) error
	GetHere(ctx context.Context, key string, level replication.Level) (replication.Record, replication.Receipt, error)
	ListHere(ctx context.Context, span replication.Span, level replication.Level) (replication.Listing, replication.Receipt, error)
	// ConflictsWithin lists the keys with conflicting values, Losers the versions of those of one key.
	// Loser returns one of them, and LargestLoser the size of the largest. Settle discards them.
	ConflictsWithin(ctx context.Context, prefix, after string, limit int, level replication.Level) (replication.Conflicts, replication.Receipt, error)
	Losers(ctx context.Context, key string, level replication.Level) ([]version.Version, replication.Receipt, error)
	Loser(ctx context.Context, key string, v version.Version) (replication.Loser, error)
	LargestLoser(key string) int64
	Settle(ctx context.Context, key string, losers []version.Version) error
	LoserStats() replication.LoserStats
	// Writer returns the name of the node that coordinated a write, "" if it is not known.
	Writer(v version.Version) string
	Backup(ctx context.Context) (*replication.Backup, replication.Receipt, error)
	Restore(ctx context.Context, options replication.RestoreOptions) (*replication.Restore, error)
	// Writable returns why a write at the default level would fail now, or nil.
	Writable() error
}

// cluster has the members.
type cluster interface {
	Snapshot() *membership.Snapshot
	// Apart returns why this node may not be in the cluster that it belongs to, or nil.
	Apart() error
	// Forget removes a member that is not alive; with force, also without a majority.
	Forget(ctx context.Context, nameOrID string, force bool) error
}

// monitor has the results of the last exchange with each peer.
type monitor interface {
	Peer(id string) (replication.PeerStatus, bool)
	// Skew returns how far this node's clock is from those of the others if that is too far, or
	// nil.
	Skew() error
}

// localStore has the records of this node.
type localStore interface {
	Lookup(key string) (replication.Meta, error)
	Get(key string) (replication.Record, error)
	// Usage returns the totals of the keys with a prefix, and Databases those of each Redis database.
	Usage(prefix string) disk.Usage
	Databases() map[int]disk.Usage
	Len() int
	TombstoneCount() int
	Seen() *seen.Set
	Digest() uint64
	Writable() error
	Stats() disk.Stats
	// Space returns the free space; zero if it is not known.
	Space() disk.Room
}

// eventLog has the last events of this node.
type eventLog interface {
	After(number uint64) (kept []events.Event, changed <-chan struct{})
}

// changes lets clients watch keys.
type changes interface {
	// Watch returns the changes since from, or since now if from is nil.
	Watch(scope replication.Scope, from replication.Marker) (*replication.Watch, error)
}

// Config configures an API. All fields are needed, except Quotas and those after it.
type Config struct {
	// Self is the id of this node.
	Self string
	// Name returns the name of this node, which may change.
	Name func() string
	// Guard decides which requests are served.
	Guard
	// Protected: a secret protects the traffic between nodes.
	Protected bool
	// OpenToClients: every client on the network may read and write keys. OpenConfirmed: the
	// operator has confirmed that.
	OpenToClients, OpenConfirmed bool
	// MaxValue is the largest value that clients may put, in bytes.
	MaxValue int64
	// AnyKeys lets clients create keys that contain characters other than letters and digits.
	AnyKeys bool
	// PlainKeys forbids changing or deleting such keys even if they exist.
	PlainKeys bool
	// MaxBodyBytes is how much memory the bodies of requests may take together, and as much again
	// those of answers. MaxWriteBytes limits the values that are being written.
	MaxBodyBytes, MaxWriteBytes int64
	// MaxWatches is how many watches there may be.
	MaxWatches int64

	// Unit is the systemd unit that runs this node, if any, and Directory the data directory.
	Unit, Directory string

	Coordinator coordinator
	Cluster     cluster
	Monitor     monitor
	Store       localStore
	Syncer      interface {
		Progress() replication.SyncProgress
		Differs() bool
	}
	Collector interface {
		Stats() replication.CollectorStats
	}
	Operations operations
	Changes    changes
	// Metrics is what GET /-/metrics answers.
	Metrics *metrics.Metrics
	// Events has the events of this node. Origin is the number of its process, so that the ids of
	// events differ from those of another process.
	Events eventLog
	Origin uint64
	// Log is the logger that clients can set the level of. It gets a line for each backup or watch
	// that ends early.
	Log hclog.Logger
	// EventLog is the logger whose lines are events of this node. It gets one for each restored
	// backup and each deletion of many keys.
	EventLog hclog.Logger

	// Quotas measures the scopes of tokens. It is required if a token has a size limit.
	Quotas *access.Quotas
	// Troubles returns what keeps this node and others from reaching each other.
	Troubles func() []client.LinkProblem
	// Drained reports whether clients should choose other nodes.
	Drained func() bool
	// Merged says what is left to do before the other members have what only data that was set aside
	// had; nil: nothing is.
	Merged func() error
	// Stays says why this node does not leave the cluster although an operator wants it to; "": it
	// leaves, or was not asked to.
	Stays func() string
	// Certificate returns the lifetime of the TLS certificate for clients; nil: there is none.
	Certificate func() *client.Lifetime
	// FileProblems says why files cannot be used that have changed since the node loaded them.
	FileProblems func() []string
	// RedisRejections returns the recently rejected Redis commands. It may be nil.
	RedisRejections func() []client.RedisRejection
	// RedisConnections returns the Redis connections that a viewer may see, ordered by ID. It may be nil.
	RedisConnections func(viewer token.Grant) []RedisConnection
	// ToWall returns what wall clocks show when a value expires, and FromWall is its inverse, see
	// replication.ClusterTime.
	ToWall, FromWall func(ends int64) int64
	// ClockAlone reports whether values expire here while no program keeps this machine's clock right.
	ClockAlone func() bool
	// Index returns the memory of the index, and ExpiryLag how long ago the oldest value expired that
	// has not been removed yet. Either may be nil.
	Index     func() client.Index
	ExpiryLag func() time.Duration
	// Heartbeat is how long a stream may be silent before it gets a comment; 0 means 15 s.
	Heartbeat time.Duration
}

// API answers the requests of clients. It starts no goroutine. Safe for concurrent use.
type API struct {
	Config
	*shared
	policy *access.Policy // nil unless this is a view, see For
}

// shared is the state that an API has in common with its views.
type shared struct {
	unrestricted *API
	views        access.Views[*API]

	watches atomic.Int64 // open ones
	markers marker.Cache
	// openDeletion is the last one that was answered with a marker.
	openDeletion atomic.Pointer[openDeletion]
	// readLimiter and writeLimiter limit the requests for keys that run at a time.
	readLimiter, writeLimiter *backpressure.Limiter
	// requestMemory and responseMemory limit the memory for bodies.
	requestMemory, responseMemory *backpressure.Limiter
}

// New returns the API of a node. Its Routes are for a web.Mux.
func New(config Config) *API {
	config.Heartbeat = cmp.Or(config.Heartbeat, defaultHeartbeat)
	a := &API{Config: config, shared: &shared{
		readLimiter:    backpressure.NewRequestLimiter(maxReads, config.MaxBodyBytes),
		writeLimiter:   backpressure.NewRequestLimiter(maxWrites, config.MaxWriteBytes).WithSlowStart(),
		requestMemory:  backpressure.NewLimiter(config.MaxBodyBytes),
		responseMemory: backpressure.NewLimiter(config.MaxBodyBytes),
	}}
	a.unrestricted = a
	a.views.Quotas = config.Quotas
	a.views.New = a.newView
	a.requestMemory.Downstream = a.writeLimiter
	return a
}

// Limits returns the limits that requests for keys have in common, in whatever protocol they come.
func (a *API) Limits() backpressure.Limits {
	return backpressure.Limits{Reads: a.readLimiter, Writes: a.writeLimiter, Requests: a.requestMemory, Responses: a.responseMemory}
}

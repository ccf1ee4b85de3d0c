package api

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/events"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/internal/pubsub"
	"github.com/protocol7/snakes/node/marker"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// defaultHeartbeat is how long a stream may be idle before the node sends an SSE comment, which
// shows the client and any proxies that the connection is alive.
const defaultHeartbeat = 15 * time.Second

// maxReads and maxWrites limit the number of concurrent key requests with small values. Throughput
// stops growing at a few hundred, so additional requests would only queue elsewhere, for example at
// a hung disk. Writes have a separate limit, so that a slow disk does not delay reads.
//
// Further requests wait in a backpressure.Limiter, and fail with errkind.ErrOverloaded if the wait
// is too long. Without the limit, an overloaded coordinator would spend its time on responses that
// arrive too late.
const (
	maxReads  = 512
	maxWrites = 512
)

// cluster is the part of the membership that the API uses.
type cluster interface {
	Snapshot() *membership.Snapshot
	// JoinProblem returns an error if this node may be separated from the cluster that it belongs to.
	JoinProblem() error
	// Forget removes a member that is not alive. With force, it does not need a majority.
	Forget(ctx context.Context, nameOrID string, force bool) error
}

// monitor provides the results of the last status exchange with each peer.
type monitor interface {
	Peer(id string) (replication.PeerStatus, bool)
	// Skew returns an error if this node's clock is too far from those of the other members.
	Skew() error
}

// eventLog provides the recent events of this node.
type eventLog interface {
	After(number uint64) (kept []events.Event, changed <-chan struct{})
}

// backupTracker records the results of backups. Package backups implements it.
type backupTracker interface {
	Status() client.BackupStatus
	RecordSuccess(started time.Time, info client.BackupInfo, fields ...any)
	RecordFailure(isScheduled bool, err error, fields ...any)
}

// changes provides the change feed for watches.
type changes interface {
	// Watch returns the changes after the marker from, or only new changes if from is nil.
	Watch(scope replication.Scope, from replication.Marker) (*replication.Watch, error)
}

// Config configures an API. The fields before Quotas are required.
type Config struct {
	// Self is the id of this node.
	Self string
	// Name returns the name of this node, which may change.
	Name func() string
	// Guard decides which requests are served.
	Guard
	// Protected is set if a secret protects the traffic between nodes.
	Protected bool
	// OpenToClients is set if every client on the network may read and write keys. OpenConfirmed is
	// set if the operator has confirmed that this is intended.
	OpenToClients, OpenConfirmed bool
	// MaxValue is the largest value that clients may put, in bytes.
	MaxValue int64
	// AnyKeys lets clients create keys that contain characters other than letters and digits.
	AnyKeys bool
	// PlainKeys forbids changing or deleting such keys even if they exist.
	PlainKeys bool
	// MaxBodyBytes limits the total memory for request bodies, and separately for response bodies.
	// MaxWriteBytes limits the total size of the values that are being written.
	MaxBodyBytes, MaxWriteBytes int64
	// MaxWatches is the maximum number of open watches. If one application has that many, others
	// may open a quarter more.
	MaxWatches int64

	// Unit is the systemd unit that runs this node, if any, and Directory the data directory.
	Unit, Directory string

	Coordinator access.Backend
	Cluster     cluster
	Monitor     monitor
	Store       access.LocalStore
	Syncer      interface {
		Progress() replication.SyncProgress
		HasDiverged() bool
	}
	Collector interface {
		Stats() replication.CollectorStats
	}
	Operations operations
	Changes    changes
	PubSub     *pubsub.Hub
	// Metrics are served at GET /-/metrics.
	Metrics *metrics.Metrics
	// Events holds this node's events. Origin identifies the process, and is part of each event ID
	// so that IDs differ between processes.
	Events eventLog
	Origin uint64
	// Log is the logger whose level clients can change. It receives a line for each aborted watch.
	Log hclog.Logger
	// EventLog is the logger whose lines become events. It receives a line for each restored backup
	// and each bulk deletion.
	EventLog hclog.Logger

	// Quotas measures the scopes of tokens. It is required if a token has a size limit.
	Quotas *access.Quotas
	// Backups records the backups of all keys that clients download. It may be nil.
	Backups backupTracker
	// LinkProblems returns the connectivity problems between this node and its peers.
	LinkProblems func() []client.LinkProblem
	// Drained reports whether clients should choose other nodes.
	Drained func() bool
	// CheckMerged returns an error while archived data still has to be replicated to the other members.
	CheckMerged func() error
	// LeaveError returns the reason why a requested leave was cancelled, or "".
	LeaveError func() string
	// Certificate returns the validity period of the TLS certificate for clients, or nil.
	Certificate func() *client.Lifetime
	// FileProblems returns the errors of configuration files that could not be reloaded.
	FileProblems func() []string
	// Throttled returns the applications whose new keys are rejected because of their tombstones.
	// It may be nil.
	Throttled func() []client.Throttled
	// Tokens returns the loaded tokens, and TokenDigests their fingerprints. Either may be nil.
	Tokens       func() []token.Entry
	TokenDigests func() []string
	// RedisRejections returns the recently rejected Redis commands. It may be nil.
	RedisRejections func() []client.RedisRejection
	// RedisConnections returns the Redis connections that a viewer may see, ordered by ID. It may
	// be nil.
	RedisConnections func(viewer token.Grant) []RedisConnection
	// ToWall converts an expiry time from cluster time to wall time, and FromWall is its inverse.
	// See replication.ClusterTime.
	ToWall, FromWall func(ends int64) int64
	// ClockUnsynchronised reports whether this node stores values with a TTL while its clock is not
	// synchronised.
	ClockUnsynchronised func() bool
	// Index returns the memory use of the index. ExpiryLag returns the time since the oldest value
	// that is awaiting removal expired. Either may be nil.
	Index     func() client.Index
	ExpiryLag func() time.Duration
	// Heartbeat is how long a stream may be idle before it gets a comment. Zero means 15 s.
	Heartbeat time.Duration
}

// API handles client requests. It starts no background goroutines, and is safe for concurrent use.
type API struct {
	Config
	*shared
	// Coordinator and Store reach only the keys that the policy allows. They hide the fields of
	// Config with the same names. See [API.For].
	Coordinator *access.Coordinator
	Store       *access.Store
	policy      *access.Policy
}

// shared is the state that an API has in common with its views.
type shared struct {
	unrestricted *API
	views        access.Views[*API]

	watches *backpressure.Limiter // of the open watches and subscriptions
	markers marker.Cache
	// openDeletion is the most recent bulk deletion that the client has yet to continue.
	openDeletion atomic.Pointer[openDeletion]
	// readLimiter and writeLimiter limit concurrent key requests.
	readLimiter, writeLimiter *backpressure.Limiter
	// requestMemory and responseMemory limit the memory for bodies.
	requestMemory, responseMemory *backpressure.Limiter
}

// New returns the API of a node. Pass its Routes to a web.Mux.
func New(config Config) *API {
	config.Heartbeat = cmp.Or(config.Heartbeat, defaultHeartbeat)
	a := &API{Config: config, shared: &shared{
		watches:        backpressure.NewLimiter(config.MaxWatches),
		readLimiter:    backpressure.NewRequestLimiter(maxReads, config.MaxBodyBytes),
		writeLimiter:   backpressure.NewRequestLimiter(maxWrites, config.MaxWriteBytes).WithSlowStart(),
		requestMemory:  backpressure.NewLimiter(config.MaxBodyBytes),
		responseMemory: backpressure.NewLimiter(config.MaxBodyBytes),
	}}
	a.applyPolicy(config.Quotas.Policy(token.Grant{Role: token.Admin}))
	a.unrestricted = a
	a.views.Quotas = config.Quotas
	a.views.New = a.newView
	a.requestMemory.Downstream = a.writeLimiter
	return a
}

// Limits returns the limiters, which key requests of all protocols share.
func (a *API) Limits() backpressure.Limits {
	return backpressure.Limits{
		Reads:     a.readLimiter,
		Writes:    a.writeLimiter,
		Requests:  a.requestMemory,
		Responses: a.responseMemory,
	}
}

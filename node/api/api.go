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
	"github.com/protocol7/snakes/node/marker"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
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

	Coordinator access.Backend
	Cluster     cluster
	Monitor     monitor
	Store       access.LocalStore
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
	// Coordinator and Store reach only the keys that the policy allows. They hide the fields of Config with
	// the same names. See [API.For].
	Coordinator *access.Coordinator
	Store       *access.Store
	policy      *access.Policy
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
	a.applyPolicy(config.Quotas.Policy(token.Grant{Role: token.Admin}))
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

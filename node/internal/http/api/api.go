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
	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/health/events"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/health/status"
	"github.com/protocol7/snakes/node/internal/http/marker"
	"github.com/protocol7/snakes/node/internal/http/sizes"
	"github.com/protocol7/snakes/node/internal/service/lockqueue"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/internal/service/revisions"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// defaultHeartbeat is how long a stream may be idle before the node sends an SSE comment, which
// shows the client and any proxies that the connection is alive.
const defaultHeartbeat = 15 * time.Second

// cluster is the part of the membership that the API uses.
type cluster interface {
	Snapshot() *membership.Snapshot
	// Forget removes a member that is not alive. With force, it does not need a majority.
	Forget(ctx context.Context, nameOrID string, force bool) error
}

// eventLog provides the recent events of this node.
type eventLog interface {
	After(number uint64) (kept []events.Event, changed <-chan struct{})
}

// backupTracker records the results of backups. Package backups implements it.
type backupTracker interface {
	RecordRestore()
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
	// MaxValue is the largest value that clients may put, in bytes.
	MaxValue int64
	// MaxValueOf, unless nil, replaces MaxValue for keys. It returns at most LargestValue.
	MaxValueOf   func(key string) int64
	LargestValue int64
	// AnyKeys keeps writes from creating databases.
	AnyKeys bool
	// PlainKeys forbids writing keys that contain characters other than letters and digits.
	PlainKeys bool
	// Limits are shared with the other protocols.
	Limits backpressure.Limits
	// Status reports the state and the readiness of this node.
	Status *status.Reporter
	// FetchView returns the view of another node.
	FetchView func(ctx context.Context, id string) (client.Members, error)
	// ReadPaged reads a paged collection in a database, without checking the scope.
	ReadPaged readPagedFunc

	Coordinator access.Backend
	Cluster     cluster
	Store       Store
	Operations  operations
	Changes     changes
	PubSub      *pubsub.Hub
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
	// Databases are the databases. It may be zero if no request concerns one.
	Databases router.Databases
	// Locks holds the requests that wait for locks. It may be nil if no request concerns a lock.
	Locks *lockqueue.Queues
	// Tokens changes the stored tokens. It may be nil if no request concerns them.
	Tokens *tokenstore.Store
	// History reads and configures the history of keys, without checking the scope. It may be nil if no request
	// concerns it.
	History *revisions.Recorder
	// Backups records the backups of all keys that clients download. It may be nil.
	Backups backupTracker
	// RedisConnections returns the Redis connections that a viewer may see, ordered by ID. It may
	// be nil.
	RedisConnections func(viewer token.Grant) []clientconn.RedisClient
	// Redis runs Redis commands. It may be nil if no request has any.
	Redis redisServer
	// WorkerWatches is the part of Limits.Watches that waiting Redis commands may use.
	WorkerWatches int64
	// ToWall converts an expiry time from cluster time to wall time, and FromWall is its inverse.
	// See replication.ClusterTime.
	ToWall, FromWall func(ends int64) int64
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

	workers *backpressure.Limiter // see Config.WorkerWatches
	markers marker.Cache
	sizes   sizes.Finder
	// openDeletion is the most recent bulk deletion that the client has yet to continue.
	openDeletion atomic.Pointer[openDeletion]
}

// New returns the API of a node. Pass its Routes to a web.Mux.
func New(config Config) *API {
	config.Heartbeat = cmp.Or(config.Heartbeat, defaultHeartbeat)
	a := &API{Config: config, shared: new(shared)}
	a.applyPolicy(config.Quotas.Policy(token.Grant{Role: token.Admin}))
	a.unrestricted = a
	a.workers = backpressure.NewLimiter(config.WorkerWatches)
	a.sizes.Store = config.Store
	a.views.Quotas = config.Quotas
	a.views.New = a.newView
	return a
}

// Store holds the records of this node, and knows which databases exist.
type Store interface {
	access.LocalStore
	// Databases returns the usage of each existing database that has keys. The caller owns the map.
	Databases() map[int]disk.Usage
	// DatabaseOf returns the existing database that contains a key, or token.NoDatabase.
	DatabaseOf(key string) int
}

package engine

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
)

// Short names for the signatures in this package.
type (
	level      = replication.Level
	receipt    = replication.Receipt
	record     = replication.Record
	keyVersion = replication.KeyVersion
	change     = func(current record) (next record, write bool)
)

// Coordinator reads and writes records across the cluster. Package replication documents its methods.
type Coordinator interface {
	Get(ctx context.Context, key string, l level) (record, receipt, error)
	UpdateHead(ctx context.Context, key string, s *replication.Series, c change) (receipt, error)
	Confirm(ctx context.Context, known []keyVersion, maxBytes int64) ([]record, []keyVersion, error)
	WriteBack(ctx context.Context, records []record, l level) (receipt, []replication.KeyVersion, error)
	ListStored(ctx context.Context, span replication.Span, l level) (replication.Listing, error)
	Write(ctx context.Context, w replication.Write) (receipt, error)
	DeleteVersions(ctx context.Context, entries []replication.Entry) (deleted int, _ error)
	Backup(ctx context.Context) (*replication.Backup, receipt, error)
	ConfirmHead(local record, known []replication.KeyVersion) (replication.HeadConfirmation, error)
	CatchUp(ctx context.Context) error
	AwaitEverywhere(ctx context.Context) error
	IsIndexVerified() bool
	Ping()
	Pace(id string) replication.Pace
	Latency(id string) time.Duration
	IsIsolated() bool
	IsTransferring() bool
	Window() int
	Writable() error
}

// StoreConfig is a node's access to its cluster, which all layers share. All fields are required.
type StoreConfig struct {
	Coordinator Coordinator
	// Replica provides the local records, the members and the clocks.
	Replica *replication.Replica
	// Preload is disk.Store.Preload for the local records.
	Preload func(ctx context.Context, keys []string)
	// CheckFeature is membership.Snapshot.Check for the current snapshot.
	CheckFeature func(membership.Feature) error
	Logger       hclog.Logger
}

// Config configures an Engine. Fields are required unless noted otherwise.
type Config struct {
	// RangeValues is disk.Store.RangeValues for the local records.
	RangeValues func(replication.Span) (replication.RangeResult, error)
	// HasSlowSyncs is disk.Store.HasSlowSyncs for the local records.
	HasSlowSyncs func() bool
	// CacheBytes limits the values and pages that all lanes keep between rounds. WorkBytes is the memory for
	// large transactions.
	CacheBytes, WorkBytes int64
	// MaxValue is the maximum size of a value.
	MaxValue int64
	// AllowsLarge raises that to LargeValue while the cluster has membership.LargeValues.
	AllowsLarge bool
	// MinOmitted is the size of the smallest unchanged value that a head omits.
	MinOmitted int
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
	// OnPanic, if not nil, is called for each recovered panic.
	OnPanic func()
}

// engineConfig combines the configurations of an Engine and of its store.
type engineConfig struct {
	Config
	sharedConfig
}

type sharedConfig = StoreConfig

// AdminConfig configures the catalogue and recovery. Fields are required unless noted otherwise.
type AdminConfig struct {
	// State stores a pending recovery.
	State replication.State
	// RemoveStopped is membership.Membership.RemoveStoppedReplicas. It may be nil.
	RemoveStopped func(context.Context) error
	// Listed has the databases that this node creates if they are missing. It may be nil.
	Listed map[int]Settings
	// MayMiss reports whether a node has announced MayBeAbsent. It may be nil.
	MayMiss func(id string) bool
	// MayBeAbsent is set if this node calls Catalogue.PrepareWrite, or lets no client write a key with a number.
	MayBeAbsent bool
	// HasOtherSeeds reports whether a seed may lead this node from a cluster of its own to another one. It may be nil.
	HasOtherSeeds func() bool
	// ViewOf returns the view of a member, which may be this node. Only Catalogue.CopyZero requires it.
	ViewOf func(ctx context.Context, id string) (client.Members, error)
}

// adminConfig combines AdminConfig with the configuration of the store.
type adminConfig struct {
	AdminConfig
	sharedConfig
}

// DatabasesConfig has the configuration of each layer.
type DatabasesConfig struct {
	Store  StoreConfig
	Engine Config
	Admin  AdminConfig
}

func (c *engineConfig) reportPanic(message string, number int, p *replication.PanicError) {
	c.Logger.Error(message, "db", number, "panic", p.Value, "stack", string(p.Stack))
	if c.OnPanic != nil {
		c.OnPanic()
	}
}

// Databases is this node's access to all databases. It is safe for concurrent use. The zero value
// has no databases, and supports only the methods whose receiver may be nil or zero.
type Databases struct {
	Store     *Store
	Engine    *Engine
	Catalogue *Catalogue
	Recovery  *Recovery
}

// NewDatabases returns the databases of a node. The caller must call Catalogue.LoadPristine, Run and Engine.Close.
func NewDatabases(cfg DatabasesConfig) Databases {
	s := NewStore(cfg.Store)
	e := NewEngine(s, cfg.Engine)
	catalogue, recovery := NewAdmin(s, e, cfg.Admin)
	return Databases{Store: s, Engine: e, Catalogue: catalogue, Recovery: recovery}
}

// Run maintains the databases until ctx is done. It writes nothing while they are idle.
func (d Databases) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { d.Catalogue.Run(ctx) })
	d.Engine.Run(ctx, d.Catalogue)
}

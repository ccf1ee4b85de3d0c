package engine

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/database/store"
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

// Config configures an Engine. Fields are required unless noted otherwise.
type Config struct {
	// RangeValues is disk.Store.RangeValues for the local records.
	RangeValues func(replication.Span) (replication.RangeResult, error)
	// HasSlowSyncs is disk.Store.HasSlowSyncs for the local records.
	HasSlowSyncs func() bool
	// CacheBytes limits the values and pages that all lanes keep between rounds. WorkBytes is the memory for
	// large transactions.
	CacheBytes, WorkBytes int64
	// BatchBytes limits the batches with large values that this node runs for others. It may be 0.
	BatchBytes int64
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

// config combines the configurations of an Engine and of its store.
type config struct {
	Config
	sharedConfig
}

type sharedConfig = store.Config

func (c *config) reportPanic(message string, number int, p *replication.PanicError) {
	c.Logger.Error(message, "db", number, "panic", p.Value, "stack", string(p.Stack))
	if c.OnPanic != nil {
		c.OnPanic()
	}
}

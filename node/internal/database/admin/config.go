package admin

import (
	"context"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// Short names for the signatures in this package.
type (
	level  = replication.Level
	record = replication.Record
)

// Config configures the catalogue and recovery. Fields are required unless noted otherwise.
type Config struct {
	// State stores a pending recovery.
	State replication.State
	// RemoveStopped is membership.Membership.RemoveStoppedReplicas. It may be nil.
	RemoveStopped func(context.Context) error
	// Listed has the databases that this node creates if they are missing. It may be nil.
	Listed map[int]head.Settings
	// MayMiss reports whether a node has announced MayBeAbsent. It may be nil.
	MayMiss func(id string) bool
	// MayBeAbsent is set if this node calls Catalogue.PrepareWrite, or lets no client write a key with a number.
	MayBeAbsent bool
	// HasOtherSeeds reports whether a seed may lead this node from a cluster of its own to another one. It may be nil.
	HasOtherSeeds func() bool
	// HistoryWithin returns a prefix with history among the keys of a database, or "". It may be nil.
	HistoryWithin func(ctx context.Context, number int) (prefix string, _ error)
	// ViewOf returns the view of a member, which may be this node. Only Catalogue.CopyZero requires it.
	ViewOf func(ctx context.Context, id string) (client.Members, error)
}

// config combines Config with the configuration of the store.
type config struct {
	Config
	sharedConfig
}

type sharedConfig = store.Config

// Transactor is the part of engine.Engine that this package uses.
type Transactor interface {
	Do(ctx context.Context, number int, run func(*engine.Tx) error) error
	Administer(ctx context.Context, number int, run func(engine.AdminTx) error) error
	Configure(ctx context.Context, number int, settings head.Settings) error
	FlushPrefix(ctx context.Context, number int, prefix string) (deleted int, _ error)
	Settle(ctx context.Context, number int) (*head.Head, error)
	AwaitSweep(ctx context.Context, number int) error
	Pin(ctx context.Context, number int, id uint64) (*head.Head, error)
	Unpin(ctx context.Context, number int, id uint64) (*head.Head, error)
	HasFailingWriteBacks(number int) bool
}

// New returns the catalogue and the recovery of a node. The caller must call Catalogue.LoadPristine and
// Catalogue.Run, and pass the catalogue to engine.Engine.Run.
func New(s *store.Store, e Transactor, cfg Config) (*Catalogue, *Recovery) {
	if cfg.MayMiss == nil {
		cfg.MayMiss = func(string) bool { return false }
	}
	all := &config{cfg, s.Config()}
	recovery := newRecovery(all, s, e)
	return &Catalogue{cfg: all, store: s, engine: e, recovery: recovery, listed: newListed(cfg.Listed)}, recovery
}

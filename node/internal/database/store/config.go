package store

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

// Coordinator reads and writes records across the cluster. replication.Node implements it. Most methods
// are documented in package replication/internal/coordinator.
type Coordinator interface {
	Get(ctx context.Context, key string, l replication.Level) (replication.Record, replication.Receipt, error)
	UpdateHead(
		ctx context.Context, key string, s *replication.Series,
		change func(current replication.Record) (next replication.Record, write bool),
	) (replication.Receipt, error)
	Confirm(
		ctx context.Context, known []replication.KeyVersion, maxBytes int64,
	) ([]replication.Record, []replication.KeyVersion, error)
	WriteBack(
		ctx context.Context, records []replication.Record, l replication.Level,
	) (replication.Receipt, []replication.KeyVersion, error)
	ListStored(ctx context.Context, span replication.Span, l replication.Level) (replication.Listing, error)
	Write(ctx context.Context, w replication.Write) (replication.Receipt, error)
	DeleteVersions(ctx context.Context, entries []replication.Entry) (deleted int, _ error)
	Backup(ctx context.Context) (*replication.Backup, replication.Receipt, error)
	ConfirmHead(local replication.Record, known []replication.KeyVersion) (replication.HeadConfirmation, error)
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

// Config is a node's access to its cluster, which all layers share. All fields are required.
type Config struct {
	Coordinator Coordinator
	// Replica provides the local records, the members and the clocks.
	Replica *replication.Replica
	// Preload is disk.Store.Preload for the local records.
	Preload func(ctx context.Context, keys []string)
	// CheckFeature is membership.Snapshot.Check for the current snapshot.
	CheckFeature func(membership.Feature) error
	Logger       hclog.Logger
}

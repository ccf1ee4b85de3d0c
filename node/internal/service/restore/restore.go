package restore

import (
	"context"
	"fmt"
	"io"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/node/internal/service/revisions"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/replication"
)

// Target is the node through which a backup is restored.
type Target struct {
	Cluster     interface{ Snapshot() *membership.Snapshot }
	Coordinator interface {
		Restore(ctx context.Context, options replication.RestoreOptions) (*replication.Restore, error)
	}
	// Store is the local store. It shows whether the record of the tokens is corrupt.
	Store interface {
		Lookup(key string) (replication.Meta, error)
	}
	// Databases may be zero if neither the backup nor the cluster has a database.
	Databases router.Databases
	// Tokens may be nil unless Options.Tokens is set.
	Tokens *tokenstore.Store
	// History may be nil unless the backup has prefixes with history.
	History *revisions.Recorder
	// FromWall converts an expiry time from wall time to cluster time.
	FromWall func(ends int64) int64
}

// Options select what is restored, and how. They match [client.RestoreOptions].
type Options struct {
	// Scope selects the keys of the backup.
	Scope backup.Scope
	// Into is the number under which the database of Scope is restored, or head.None. A number implies AsNew.
	Into int
	// DryRun only counts the records. AsNew stores the values as new writes. Replace allows the deletion of the
	// current keys of a database.
	DryRun, AsNew, Replace bool
	// HTTPOnly states that no Redis client needs the keys without a database number.
	HTTPOnly bool
	// Tokens adds the stored tokens of the backup. OnlyTokens also leaves out all keys.
	Tokens, OnlyTokens bool
	// Author names the client in the history of the keys that AsNew writes.
	Author string
}

// Restorer restores one backup. It is not safe for concurrent use.
type Restorer struct {
	target      Target
	options     Options
	to          *replication.Restore
	databases   databaseRestorer
	tokens      tokenRestorer
	zero        zeroRestorer
	from        *backup.Reader
	scope       backup.Scope // options.Scope, resolved for this backup
	renumbering admin.Renumbering
	onProgress  func()

	selected backup.Trailer // the totals of the records in the scope
	skipped  uint64         // the tombstones from and for databases
	locks    []string       // the keys that skipsLock has selected
	groups   map[string]client.RestoredGroup

	// The records that have been read but not yet written. They all belong to one group.
	batch      []replication.Record
	batchBytes int
	batchGroup string
}

// Begin returns a Restorer, or the coordinator's error if the cluster cannot accept a restore. It writes nothing.
func Begin(ctx context.Context, target Target, o Options) (*Restorer, error) {
	o.AsNew = o.AsNew || o.Into != head.None // a version belongs to one key
	r := &Restorer{
		target:    target,
		options:   o,
		databases: databaseRestorer{target: target.Databases, replace: o.Replace, dryRun: o.DryRun},
		tokens:    tokenRestorer{target: target, adds: o.Tokens, omitsKeys: o.OnlyTokens},
		zero:      zeroRestorer{catalogue: target.Databases.Catalogue, isHTTPOnly: o.HTTPOnly},
	}
	options := replication.RestoreOptions{DryRun: o.DryRun, AsNew: o.AsNew, Author: o.Author, Skip: r.skipsLock}
	var err error
	if r.to, err = target.Coordinator.Restore(ctx, options); err != nil {
		return nil, err
	}
	return r, nil
}

// Run reads a backup from in, and restores its keys as they arrive. It calls onProgress before it continues to read
// after it has waited for the cluster, so that the caller can extend a read deadline. After an error, the backup may
// be restored in part; see [Restorer.DescribeFailure].
func (r *Restorer) Run(ctx context.Context, in io.Reader, onProgress func()) error {
	from, err := backup.NewReader(in)
	if err != nil {
		return err
	}
	r.from = from
	r.onProgress = onProgress
	if err := r.selectKeys(ctx, from); err != nil {
		return err
	}
	if !r.options.AsNew && r.options.Scope.IsAll() && from.Header().ClusterID == r.target.Cluster.Snapshot().ClusterID {
		if err := r.to.CatchUp(ctx, from.Seen()); err != nil {
			return err
		}
	}
	return r.restoreKeys(ctx, from)
}

// DescribeFailure returns a sentence about what a failed Run has left behind, and whether that includes databases
// that stay closed to clients.
func (r *Restorer) DescribeFailure() (effect string, areDatabasesClosed bool) {
	if unfinished := r.databases.describeUnfinished(); unfinished != "" {
		return unfinished, true
	}
	written := r.counts().Written
	if r.options.DryRun || written == 0 {
		return "Nothing was written.", false
	}
	return fmt.Sprintf("Before the error, %s written; nothing needs to be undone.",
		text.Count(int(written), "record was", "records were")), false
}

// Finish adds the stored tokens if they were requested, and returns the outcome. Run must have succeeded.
func (r *Restorer) Finish(ctx context.Context) (client.Restored, error) {
	tokens, err := r.tokens.add(ctx, r.scope, r.options.DryRun)
	if err != nil {
		return client.Restored{}, err
	}
	header := r.from.Header()
	counts := r.counts()
	return client.Restored{
		Cluster:   header.Cluster,
		Node:      header.Node,
		Time:      header.Time,
		Keys:      r.selected.Keys,
		Deletions: r.selected.Deletions,
		Bytes:     r.selected.Bytes,
		Written:   counts.Written,
		Present:   counts.Present,
		Newer:     counts.Newer,
		Forgotten: counts.Purged,
		Skipped:   counts.Skipped,
		DryRun:    r.options.DryRun,
		AsNew:     r.options.AsNew,

		Groups:     r.sortedGroups(),
		Incomplete: header.Incomplete,
		Replaced:   r.databases.replaced,
		Omitted:    r.databases.omitted,
		Suspect:    r.databases.suspect,
		Deleted:    r.databases.deleted,
		Shortened:  r.renumbering.Nameless(),
		Locks:      r.locks,
		HTTPOnly:   r.zero.httpOnly,
		Unreadable: r.countUnreadable(r.from),

		Tokens:        tokens,
		TokensOmitted: r.tokens.areOmitted,
	}, nil
}

package access

import (
	"cmp"
	"context"
	"strings"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Coordinator executes operations across the cluster for the holders of one grant. It is safe for
// concurrent use.
//
// An operation on a key outside the scope fails with [errkind.ErrForbidden]. An operation on a
// prefix is narrowed to the scope, and fails in the same way if the two do not overlap. All other
// results are those of the [Backend].
//
// The backend is deliberately not embedded, so that none of its methods is reachable without a
// rule.
type Coordinator struct {
	ClusterStatus
	policy  *Policy
	backend Backend
}

// NewCoordinator returns a Coordinator that applies policy to backend.
func NewCoordinator(policy *Policy, backend Backend) *Coordinator {
	return &Coordinator{ClusterStatus: backend, policy: policy, backend: backend}
}

// GetCached returns the record of key if this node can serve it from memory. A key outside the scope
// is reported as unknown, so that the caller falls back to a read, which returns the error.
func (c *Coordinator) GetCached(key string) (r record, known bool) {
	if c.policy.CheckRead(key) != nil {
		return record{}, false
	}
	r, known = c.backend.GetCached(key)
	if known { // otherwise the read that follows is counted
		c.policy.hotKeys.count(key, false)
	}
	return r, known
}

// Get reads a key. The receipt is also valid with replication.ErrNotFound.
func (c *Coordinator) Get(ctx context.Context, key string, l level) (record, receipt, error) {
	if err := c.policy.admitRead(key); err != nil {
		return record{}, receipt{}, err
	}
	return c.backend.Get(ctx, key, l)
}

// GetWithLocal is like Get, but this node must be one of the replicas that respond.
func (c *Coordinator) GetWithLocal(ctx context.Context, key string, l level) (record, receipt, error) {
	if err := c.policy.admitRead(key); err != nil {
		return record{}, receipt{}, err
	}
	return c.backend.GetWithLocal(ctx, key, l)
}

// Inspect returns the state of a key on each member.
func (c *Coordinator) Inspect(ctx context.Context, key string) (replication.Inspection, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return replication.Inspection{}, err
	}
	return c.backend.Inspect(ctx, key)
}

// Await waits until this node has seen the given writes, or a newer version of key. key is empty
// before a listing.
func (c *Coordinator) Await(ctx context.Context, key string, l level, writes []version.Version) error {
	if err := c.policy.CheckRead(cmp.Or(key, c.policy.Grant.Prefix)); err != nil {
		return err
	}
	return c.backend.Await(ctx, key, l, writes)
}

// List returns one page of keys.
func (c *Coordinator) List(ctx context.Context, span replication.Span, l level) (listing, receipt, error) {
	prefix, err := c.policy.Narrow(span.Prefix)
	if err != nil {
		return listing{}, receipt{}, err
	}
	span.Prefix = prefix
	return c.backend.List(ctx, span, l)
}

// ListWithLocal is like List, but this node must be one of the replicas that respond.
func (c *Coordinator) ListWithLocal(ctx context.Context, span replication.Span, l level) (listing, receipt, error) {
	prefix, err := c.policy.Narrow(span.Prefix)
	if err != nil {
		return listing{}, receipt{}, err
	}
	span.Prefix = prefix
	return c.backend.ListWithLocal(ctx, span, l)
}

// ListFolders lists one level of a tree of keys, like ListWithLocal if here is set. delimiter is a
// comma-separated list.
//
// A level above the scope has a single folder. With the scope config/web/, the top level has only
// the folder config/, even if the scope has no keys yet.
func (c *Coordinator) ListFolders(
	ctx context.Context, span replication.Span, delimiter string, l level, here bool,
) (listing, receipt, error) {
	requested := span.Prefix
	prefix, err := c.policy.Narrow(requested)
	if err != nil {
		return listing{}, receipt{}, err
	}
	between := prefix[len(requested):]
	isInFolder := false
	for d := range strings.SplitSeq(delimiter, ",") {
		if at := strings.Index(between, d); at >= 0 && d != "" {
			between = between[:at+len(d)]
			isInFolder = true
		}
	}
	if !isInFolder {
		span.Prefix = prefix
		return c.backend.ListFolders(ctx, span, delimiter, l, here)
	}
	var found listing
	if folder := requested + between; folder > span.After {
		found.Folders = []string{folder}
	}
	return found, receipt{}, nil
}

// ConflictsWithin returns one page of the keys that start with prefix and have conflicting values.
func (c *Coordinator) ConflictsWithin(
	ctx context.Context, prefix, after string, limit int, l level,
) (conflictPage, receipt, error) {
	prefix, err := c.policy.Narrow(prefix)
	if err != nil {
		return conflictPage{}, receipt{}, err
	}
	return c.backend.ConflictsWithin(ctx, prefix, after, limit, l)
}

// ConflictVersions returns the versions of the conflicting values of key.
func (c *Coordinator) ConflictVersions(ctx context.Context, key string, l level) ([]version.Version, receipt, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return nil, receipt{}, err
	}
	return c.backend.ConflictVersions(ctx, key, l)
}

// GetConflictValue returns the conflicting value of key that has version v.
func (c *Coordinator) GetConflictValue(
	ctx context.Context, key string, v version.Version,
) (replication.ConflictValue, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return replication.ConflictValue{}, err
	}
	return c.backend.GetConflictValue(ctx, key, v)
}

// LargestConflictSize returns the size of the largest conflicting value of key, or 0 outside the scope.
func (c *Coordinator) LargestConflictSize(key string) int64 {
	if c.policy.CheckRead(key) != nil {
		return 0
	}
	return c.backend.LargestConflictSize(key)
}

// Backup starts a backup of all keys. It needs a grant that may read all keys.
func (c *Coordinator) Backup(ctx context.Context) (*replication.Backup, receipt, error) {
	if !c.policy.Grant.ReachesAll() {
		return nil, receipt{}, c.policy.Forbidden()
	}
	return c.backend.Backup(ctx)
}

// BackupLocal is like Backup, but does not consult the other members.
func (c *Coordinator) BackupLocal() (*replication.Backup, error) {
	if !c.policy.Grant.ReachesAll() {
		return nil, c.policy.Forbidden()
	}
	return c.backend.BackupLocal()
}

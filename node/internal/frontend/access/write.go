package access

import (
	"context"
	"errors"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Change computes the next record of a key from the current one, or returns false to leave the key
// unchanged. It may be called more than once.
type Change = func(current replication.Record) (next replication.Record, write bool)

// Write describes a write whose result does not depend on the current value.
type Write = replication.Write

// Write stores or deletes one key. It fails with [errkind.ErrQuota] if the value exceeds the size
// limit.
func (c *Coordinator) Write(ctx context.Context, w Write) (receipt, error) {
	c.policy.AwaitEviction(ctx)
	reserved, err := c.policy.admitOrTrim(ctx, w)
	if err != nil {
		return receipt{}, err
	}
	defer reserved.release()
	return c.backend.Write(ctx, w)
}

// Update describes an atomic read-modify-write operation.
type Update struct {
	Key    string
	Change Change
	// Alone keeps later updates of the key out of the same commit, so that the version in the
	// receipt is suitable as an ETag. It lowers the throughput of a hot key.
	Alone bool
	Level replication.Level
}

// Update changes one key. It fails with [errkind.ErrQuota] if the new record exceeds the size
// limit, and with a *replication.ConditionError if u.Change leaves the key unchanged.
func (c *Coordinator) Update(ctx context.Context, u Update) (receipt, error) {
	if err := c.policy.admitWrite(u.Key); err != nil {
		return receipt{}, err
	}
	c.policy.AwaitEviction(ctx)
	change, limited := c.limit(u)
	defer limited.release()
	update := c.backend.Update
	if u.Alone {
		update = c.backend.UpdateUnbatched
	}
	r, err := update(ctx, u.Key, u.Level, change)
	return r, limited.explain(err)
}

// limitedUpdate is what the last call of an update has reserved, or why it could not. It is nil if the
// scope has no size limit.
type limitedUpdate struct {
	reserved  reservation
	rejection error
}

// limit returns the change of u with a check of the size limit, which needs the size of the new record.
func (c *Coordinator) limit(u Update) (Change, *limitedUpdate) {
	if c.policy.meter == nil {
		return u.Change, nil
	}
	l := new(limitedUpdate)
	return func(current record) (record, bool) {
		l.release() // of an earlier attempt
		*l = limitedUpdate{}
		next, write := u.Change(current)
		if write && next.Meta().AddsData(current.Meta()) {
			l.reserved, l.rejection = c.policy.reserve(growth(u.Key, current.Meta(), len(next.Value)))
		}
		return next, write && l.rejection == nil
	}, l
}

func (l *limitedUpdate) release() {
	if l != nil {
		l.reserved.release()
	}
}

// explain returns the error of an update, or the rejection that has made it a no-op.
func (l *limitedUpdate) explain(err error) error {
	if _, isNoOp := errors.AsType[*replication.ConditionError](err); isNoOp && l != nil && l.rejection != nil {
		return l.rejection
	}
	return err
}

// DeletePrefix deletes the keys that start with d.Prefix, within the limits of d.
func (c *Coordinator) DeletePrefix(
	ctx context.Context, d replication.PrefixDeletion,
) (replication.PrefixDeleted, receipt, error) {
	prefix, err := c.policy.NarrowWrite(d.Prefix)
	if err != nil {
		return replication.PrefixDeleted{}, receipt{}, err
	}
	d.Prefix = prefix
	return c.backend.DeletePrefix(ctx, d)
}

// ResolveConflict discards the conflicting values of key that have the given versions.
func (c *Coordinator) ResolveConflict(ctx context.Context, key string, versions []version.Version) error {
	if err := c.policy.CheckWrite(key); err != nil {
		return err
	}
	return c.backend.ResolveConflict(ctx, key, versions)
}

// Restore starts restoring a backup. It needs an unrestricted grant, which an admin always has.
func (c *Coordinator) Restore(ctx context.Context, options replication.RestoreOptions) (*replication.Restore, error) {
	if !c.policy.isUnrestricted {
		return nil, c.policy.Forbidden()
	}
	return c.backend.Restore(ctx, options)
}

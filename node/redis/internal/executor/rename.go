package executor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// maxCopies is how often a rename copies a source that other clients keep changing. The last attempt
// deletes the source whatever its value is, so that a hot key can be renamed.
const maxCopies = 3

const (
	errNoSuchKey       = errreply.Error("ERR no such key")
	errRenameOvertaken = errreply.Busy("TRYAGAIN Other clients have written both keys, and the key was not renamed.")
)

var (
	// errDestinationExists stops RENAMENX.
	errDestinationExists = errors.New("the destination exists")
	// errDestinationChanged stops a rename that would overwrite a write that followed its copy.
	errDestinationChanged = errors.New("another client has written the destination during the rename")
)

// Rename starts RENAME or, if ifAbsent is set, RENAMENX between two different keys. It runs after all
// earlier commands and before all later ones, and has set reply when it returns.
func (e *Executor) Rename(source, destination string, ifAbsent bool, reply *resp.Reply) {
	e.Run()
	t := e.stage.addTask(destination)
	t.steps = append(t.steps, Step{Reply: reply, trace: e.Pipeline.Trace})
	t.writes = true
	t.rename = &rename{Config: e.Config, task: t, source: source, ifAbsent: ifAbsent}
	for _, key := range []string{source, destination} {
		local, _ := e.Store.Lookup(key) // without a record the size is 0
		t.size += local.Size
	}
	e.Run()
}

// rename moves a value, with its type and expiry time, from source to the key of its task.
//
// No update is atomic across keys, so it copies the value first and then deletes the source, unless
// that has changed in between:
//
//	lock ──▶ read the source ──▶ write the copy ──▶ delete the source ──▶ unlock, OK
//	            ▲   │                                      │ changed or gone
//	            └───┼──────────────────────────────────────┘
//	                └─ no value ──▶ undo the copy, if any ──▶ unlock, "no such key"
//
// The value is therefore under at least one name at all times. The lock serializes the renames that share
// a key, so that none of them moves, overwrites or restores the copy of another. Other commands ignore the
// lock, so every write after the first copy requires that the destination still holds that copy.
//
// The source is never written, and all steps share the deadline of the command, which the lock outlasts.
type rename struct {
	*Config
	task     *task
	source   string
	ifAbsent bool
	lock     renameLock

	copied   replication.Record // the last copy; zero if the destination has not been written
	replaced replication.Record // the record that the first copy has replaced
}

// run executes the rename and sets the reply.
func (r *rename) run(ctx context.Context) {
	err := r.lockAndMove(ctx)
	t := r.task
	switch {
	case err == nil && r.ifAbsent:
		*t.steps[0].Reply = resp.Number(1)
	case err == nil:
		*t.steps[0].Reply = resp.OK
	case errors.Is(err, errDestinationExists):
		*t.steps[0].Reply = resp.Number(0)
	case errors.Is(err, errNoSuchKey):
		*t.steps[0].Reply = errNoSuchKey.Reply()
	default:
		r.failUpdate(t, err)
	}
}

func (r *rename) lockAndMove(ctx context.Context) error {
	if local, err := r.Store.Lookup(r.source); err != nil || local.Deleted { // a missing source needs no lock
		if _, err := r.readSource(ctx); err != nil {
			return err
		}
	}
	r.lock = newRenameLock(r.source, r.task.key)
	started := time.Now()
	err := r.setLock(ctx, true)
	lockWait := time.Since(started)
	if err == nil {
		err = r.move(ctx)
		_ = r.setLock(ctx, false) // otherwise the lock expires
	}
	r.task.receipt.KeyWait += lockWait
	return err
}

func (r *rename) readSource(ctx context.Context) (replication.Record, error) {
	value, _, err := r.Coordinator.Get(ctx, r.source, replication.LevelQuorum)
	if errors.Is(err, replication.ErrNotFound) {
		err = errNoSuchKey
	}
	return value, withoutEffect(err)
}

func (r *rename) move(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		value, err := r.readSource(ctx)
		if err != nil {
			return r.undoCopy(ctx, err)
		}
		err = r.writeCopy(ctx, value)
		switch {
		case err == nil:
		case errors.Is(err, errDestinationChanged):
			return r.undoCopy(ctx, errRenameOvertaken)
		case errors.Is(err, errDestinationExists): // the source may have been deleted before the destination appeared
			_, sourceErr := r.readSource(ctx)
			return cmp.Or(sourceErr, err)
		case !errreply.MayHaveTakenEffect(err):
			return r.undoCopy(ctx, err)
		default:
			return r.interrupted("the source key is unchanged, and the destination may have been written", err)
		}
		if r.OnRename != nil {
			r.OnRename(r.source, value.Version)
		}
		deleted, err := r.deleteSource(ctx, value.Version, attempt == maxCopies)
		switch {
		case err != nil && errreply.MayHaveTakenEffect(err):
			return r.interrupted("the destination was written, and the source key may still exist", err)
		case err != nil:
			return r.undoCopy(ctx, err)
		case deleted.Version == value.Version:
			return nil
		case !deleted.Version.IsZero():
			if err := r.writeCopy(ctx, deleted); err != nil {
				return r.interrupted("the key was renamed, but may lack changes that were made during the rename", err)
			}
			return nil
		}
	}
}

// withoutEffect returns the error of a read or a lock as that of a write that had no effect.
func withoutEffect(err error) error {
	if missed, ok := errors.AsType[*replication.QuorumError](err); ok {
		missed.Written = replication.WrittenNo
	}
	return err
}

// writeCopy stores value under the destination.
//
// A destination without any record gets a tombstone first. If this node is paused while only its own
// disk has the copy, a DEL through another node then has a record to replace, and so outranks the
// copy. See Executor.mustRenewTombstone.
func (r *rename) writeCopy(ctx context.Context, value replication.Record) error {
	freed := disk.FileBytes(r.source, int64(len(value.Value)))
	for isFirst := true; ; isFirst = false {
		var current replication.Record
		var isPlaceholder bool
		receipt, err := r.updateDestination(ctx, freed, func(found replication.Record) (replication.Record, bool) {
			current = found
			if hasValue(r.copied) {
				return value, r.isCopy(found)
			}
			isPlaceholder = isFirst && found.Version.IsZero()
			if isPlaceholder {
				return replication.Record{Deleted: true}, true
			}
			return value, !r.ifAbsent || !hasValue(found)
		})
		switch {
		case isNoOp(err) && hasValue(r.copied):
			return errDestinationChanged
		case isNoOp(err):
			return errDestinationExists
		case err != nil:
			return err
		case isPlaceholder:
			continue
		case !hasValue(r.copied):
			r.replaced = current
		}
		r.copied = value
		r.copied.Version = receipt.Version
		r.task.receipt = receipt
		r.task.receipt.Acks = min(receipt.Acks, receipt.N/2+1) // the source may be deleted on only a majority
		r.task.written = true
		return nil
	}
}

// isCopy reports whether found is the last copy. A concurrent read may have stored it again under a new version.
func (r *rename) isCopy(found replication.Record) bool {
	return found.Version == r.copied.Version || hasValue(found) && !found.Version.IsPlainWrite() &&
		found.Ends == r.copied.Ends && bytes.Equal(found.Value, r.copied.Value)
}

// deleteSource deletes the source if it is at version v, or at any version if force is set. It returns the
// deleted record, which is zero if it has deleted nothing.
func (r *rename) deleteSource(ctx context.Context, v version.Version, force bool) (replication.Record, error) {
	var current replication.Record
	change := func(found replication.Record) (replication.Record, bool) {
		current = found
		return replication.Record{Deleted: true}, hasValue(found) && (force || found.Version == v)
	}
	_, err := r.Coordinator.Update(ctx, access.Update{Key: r.source, Change: change})
	switch {
	case isNoOp(err) && !hasValue(current):
		return replication.Record{}, errNoSuchKey
	case isNoOp(err):
		return replication.Record{}, nil
	}
	return current, err
}

// undoCopy restores the destination, unless another client has written it since the copy. It returns
// outcome only if the copy has left no trace.
func (r *rename) undoCopy(ctx context.Context, outcome error) error {
	if !hasValue(r.copied) {
		return outcome
	}
	previous := r.replaced
	previous.Deleted = !hasValue(previous)
	freed := disk.FileBytes(r.task.key, int64(len(previous.Value))) // this space was in use before
	var current replication.Record
	_, err := r.updateDestination(ctx, freed, func(found replication.Record) (replication.Record, bool) {
		current = found
		return previous, found.Version == r.copied.Version
	})
	if isNoOp(err) {
		err = errDestinationChanged
		if current.Version.IsPlainWrite() || !hasValue(current) && previous.Deleted {
			err = nil // the result does not depend on the copy
		}
	}
	if err != nil {
		return r.interrupted("the source key was not deleted, and the destination may hold a copy", err)
	}
	r.task.written = false
	return outcome
}

// updateDestination applies change to the destination. freed is the disk space that does not count against
// the size limit of the token. The version in the receipt identifies the record that change has returned.
func (r *rename) updateDestination(
	ctx context.Context, freed int64, change access.Change,
) (replication.Receipt, error) {
	return r.Coordinator.Update(ctx, access.Update{Key: r.task.key, Change: change, Alone: true, Freed: freed})
}

// interrupted returns the error for a rename that has stopped halfway. It must not be retried automatically.
func (r *rename) interrupted(state string, cause error) error {
	r.task.hasPartlyWritten = true
	reason := cause.Error()
	if !errors.Is(cause, errDestinationChanged) {
		reason = errreply.Describe(cause)
	}
	return errreply.Unserved("ERR " + state + ": " + reason)
}

func hasValue(r replication.Record) bool { return !r.Deleted && !r.Version.IsZero() }

// isNoOp reports whether an update has succeeded without changing its key.
func isNoOp(err error) bool {
	_, ok := errors.AsType[*replication.ConditionError](err)
	return ok
}

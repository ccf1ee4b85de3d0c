package executor

import (
	"context"
	"errors"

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

const errNoSuchKey = errreply.Error("ERR no such key")

// errDestinationExists stops RENAMENX.
var errDestinationExists = errors.New("the destination exists")

// Rename starts RENAME or, if ifAbsent is set, RENAMENX between two different keys. It runs after all
// earlier commands and before all later ones, and has set reply when it returns.
func (e *Executor) Rename(source, destination string, ifAbsent bool, reply *resp.Reply) {
	e.Run()
	t := e.stage.addTask(destination)
	t.steps = append(t.steps, Step{Reply: reply, trace: e.Trace})
	t.writes = true
	t.rename = &rename{coordinator: e.Coordinator, task: t, source: source, ifAbsent: ifAbsent}
	t.rename.announce = e.OnRename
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
//	read the source ──▶ write the copy ──▶ delete the source ──▶ OK
//	   ▲   │                                      │ changed or gone
//	   └───┼──────────────────────────────────────┘
//	       └─ no value ──▶ undo the copy, if any ──▶ "no such key"
//
// The value is therefore under at least one name at all times. The delete decides between concurrent
// renames, because only one of them finds the source. The source is never written, and all steps share
// the deadline of the command.
type rename struct {
	coordinator Coordinator
	announce    func(string, version.Version) // Config.OnRename
	task        *task
	source      string
	ifAbsent    bool

	copied   version.Version    // of the copy; zero if the destination has not been written
	replaced replication.Record // the record that the copy has replaced
}

// run executes the rename and sets the reply.
func (r *rename) run(ctx context.Context) {
	err := r.move(ctx)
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
		t.fail(err)
	}
}

func (r *rename) move(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		value, _, err := r.coordinator.Get(ctx, r.source, replication.LevelQuorum)
		if errors.Is(err, replication.ErrNotFound) {
			err = errNoSuchKey
		}
		if err != nil {
			return r.undoCopy(ctx, withoutEffect(err))
		}
		err = r.writeCopy(ctx, value, r.ifAbsent)
		switch {
		case err == nil:
		case errors.Is(err, errDestinationExists), !errreply.MayHaveTakenEffect(err):
			return r.undoCopy(ctx, err)
		default:
			return r.interrupted("the source key is unchanged, and the destination may have been written", err)
		}
		if r.announce != nil {
			r.announce(r.source, value.Version)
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
			if err := r.writeCopy(ctx, deleted, false); err != nil {
				return r.interrupted("the key was renamed, but may lack changes that were made during the rename", err)
			}
			return nil
		}
	}
}

// withoutEffect returns the error of a read as that of a write that had no effect.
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
func (r *rename) writeCopy(ctx context.Context, value replication.Record, ifAbsent bool) error {
	freed := disk.FileBytes(r.source, int64(len(value.Value)))
	for isFirst := true; ; isFirst = false {
		var current replication.Record
		var isPlaceholder bool
		receipt, err := r.updateDestination(ctx, freed, func(found replication.Record) (replication.Record, bool) {
			current = found
			isPlaceholder = isFirst && found.Version.IsZero()
			if isPlaceholder {
				return replication.Record{Deleted: true}, true
			}
			return value, !ifAbsent || !hasValue(found) || found.Version == r.copied
		})
		switch {
		case isNoOp(err):
			return errDestinationExists
		case err != nil:
			return err
		case isPlaceholder:
			continue
		case r.copied.IsZero() || current.Version != r.copied:
			r.replaced = current
		}
		r.copied = receipt.Version
		r.task.receipt = receipt
		r.task.written = true
		return nil
	}
}

// deleteSource deletes the source if it is at version v, or at any version if force is set. It returns the
// deleted record, which is zero if it has deleted nothing.
func (r *rename) deleteSource(ctx context.Context, v version.Version, force bool) (replication.Record, error) {
	var current replication.Record
	change := func(found replication.Record) (replication.Record, bool) {
		current = found
		return replication.Record{Deleted: true}, hasValue(found) && (force || found.Version == v)
	}
	_, err := r.coordinator.Update(ctx, access.Update{Key: r.source, Change: change})
	switch {
	case isNoOp(err) && !hasValue(current):
		return replication.Record{}, errNoSuchKey
	case isNoOp(err):
		return replication.Record{}, nil
	}
	return current, err
}

// undoCopy restores the destination, unless another client has written it since the copy. It returns
// outcome if that succeeds.
func (r *rename) undoCopy(ctx context.Context, outcome error) error {
	if r.copied.IsZero() {
		return outcome
	}
	previous := r.replaced
	previous.Deleted = !hasValue(previous)
	freed := disk.FileBytes(r.task.key, int64(len(previous.Value))) // this space was in use before
	_, err := r.updateDestination(ctx, freed, func(found replication.Record) (replication.Record, bool) {
		return previous, found.Version == r.copied
	})
	if err != nil && !isNoOp(err) {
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
	return r.coordinator.Update(ctx, access.Update{Key: r.task.key, Change: change, Alone: true, Freed: freed})
}

// interrupted returns the error for a rename that has stopped halfway. It must not be retried automatically.
func (r *rename) interrupted(state string, cause error) error {
	r.task.hasPartlyWritten = true
	return errreply.Error("ERR " + state + ": " + errreply.Describe(cause))
}

func hasValue(r replication.Record) bool { return !r.Deleted && !r.Version.IsZero() }

// isNoOp reports whether an update has succeeded without changing its key.
func isNoOp(err error) bool {
	_, ok := errors.AsType[*replication.ConditionError](err)
	return ok
}

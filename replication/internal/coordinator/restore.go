package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// batchRetryTime is for how long a batch that reached no majority is sent again, with
	// batchRetryPause in between: a member that paused for a while should not end a long restore.
	batchRetryTime  = 15 * time.Second
	batchRetryPause = time.Second
)

// restoreWrites is how many keys a restore with AsNew writes at a time: enough that they share
// requests and syncs.
const restoreWrites = 64

// RestoreOptions say how to restore.
type RestoreOptions struct {
	// DryRun counts what would be done and does nothing.
	DryRun bool
	// AsNew writes every value of the backup as a new write, so that it replaces what its key has
	// now. Keys that have the value already stay as they are, and so do keys without a value in the
	// backup.
	AsNew bool
}

// Restored counts what a restore made of the records of a backup.
type Restored struct {
	// Written were written, or would be.
	Written uint64
	// Present had the same version already or, with AsNew, the same value.
	Present uint64
	// Newer were left out because the key has something newer.
	Newer uint64
	// Forgotten were deleted so long ago that their tombstones are collected. They stay deleted.
	// Always 0 with AsNew.
	Forgotten uint64
	// Skipped are deletions and the store's own records, which AsNew leaves out, and expired values.
	Skipped uint64
}

// Restore merges the records of a backup into the cluster. It works like a pull from a node that
// has exactly the data of the backup, so it never goes back: newer writes stay, and so do
// deletions. A restore that was interrupted leaves nothing to undo and can be started again. Not
// safe for concurrent use.
type Restore struct {
	c       *Coordinator
	options RestoreOptions
	counts  Restored
	wrote   bool // something may have been written, also by calls that failed
}

// Restore begins to restore a backup. The error wraps ErrNotReady if this node has not joined or is
// not synced, because then it does not know what was deleted; or it wraps ErrClosed; or it is a
// *QuorumError if nothing could be written now.
//
// With AsNew it first waits, as Backup does, until this node has everything that the members had
// seen: what keys have here decides what is written. Then the error may also be ErrBehind, or
// ctx's.
func (c *Coordinator) Restore(ctx context.Context, options RestoreOptions) (*Restore, error) {
	r := &Restore{c: c, options: options}
	err := c.enter()
	if err == nil {
		defer c.leave()
		err = c.replica.CheckSynced()
	}
	if err == nil && !options.DryRun {
		writes := c.sender.NewRequest(request.OpRestore, quorum.LevelQuorum)
		err = writes.CheckStart()
	}
	if err == nil && options.AsNew {
		_, err = c.catchUp(ctx)
	}
	if missed, ok := errors.AsType[*kv.QuorumError](err); ok {
		missed.Written = kv.WrittenNo
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", request.OpRestore, err)
	}
	return r, nil
}

// Counts returns what became of the records so far.
func (r *Restore) Counts() Restored { return r.counts }

// Apply restores some records, a few thousand or a few MiB at most. Their values must not be
// changed any more. When it returns nil, the records that it wrote are durable here and on a
// majority. It has sent them to all live members, and waited for each as long as that answers. With
// AsNew they were written at the default level.
//
// Errors: a *QuorumError, with WrittenUnknown if any record was written before; one
// that wraps ErrClosed; or the disk's. Apply ends when ctx does; some records may have been
// written by then.
func (r *Restore) Apply(ctx context.Context, records []kv.Record) error {
	if err := r.c.enter(); err != nil {
		return fmt.Errorf("%s: %w", request.OpRestore, err)
	}
	defer r.c.leave()
	err := ctx.Err()
	switch {
	case err != nil:
	case r.options.AsNew:
		err = r.writeAsNew(ctx, records)
	default:
		err = r.merge(ctx, records)
	}
	if e, ok := errors.AsType[*kv.QuorumError](err); ok && r.wrote {
		e.Written = kv.WrittenUnknown
	}
	if err != nil {
		return fmt.Errorf("%s: %w", request.OpRestore, err)
	}
	return nil
}

// Finish ends a restore once all records were applied. As after a pull, everything that the node
// of the backup had seen now counts as seen here, so that an older backup cannot bring back what
// that node knew to be deleted. With AsNew or DryRun it does nothing. The error is the disk's.
// The sets are not changed or kept.
func (r *Restore) Finish(seen, collected *seen.Set) error {
	if r.options.AsNew || r.options.DryRun {
		return nil
	}
	err := r.c.replica.Memory.Collect(collected)
	if err == nil {
		err = r.c.replica.Store.Unite(seen)
	}
	if err != nil {
		return fmt.Errorf("%s: unite seen sets: %w", request.OpRestore, err)
	}
	r.c.replica.Changed.Broadcast()
	return nil
}

// merge writes those records that the cluster lacks.
//
// A synced node knows which those are. A node collects a tombstone only after it has pulled from
// all others that have it, and has then seen every older write of the key that any of them had. So
// if the backup has such a write, either the tombstone is still there and newer, or the write was
// seen.
func (r *Restore) merge(ctx context.Context, records []kv.Record) error {
	seen, collected, store := r.c.replica.Seen(), r.c.replica.Memory.Collected(), r.c.replica.Store
	var lacking, unconfirmed []kv.Record // unconfirmed: maybe only this node has them
	for _, record := range records {
		switch current, err := store.Lookup(record.Key); {
		case err == nil && current.Version == record.Version:
			r.counts.Present++
			if !r.c.replica.IsOnMajority(record.Version.Dot) { // as after a restore that was interrupted
				unconfirmed = append(unconfirmed, record)
			}
		case err == nil && current.Version.Compare(record.Version) > 0:
			r.counts.Newer++
		case errors.Is(err, kv.ErrNotFound) && seen.Has(record.Version.Dot):
			r.counts.Forgotten++
		// The record was deleted and its tombstone collected. Then the key was written again, by a
		// clock behind that of the record.
		case err == nil && seen.Has(record.Version.Dot) && collected.Has(record.Version.Dot):
			r.counts.Forgotten++
		// Something older is there though the record was seen: it was lost, and is written again.
		case err == nil, errors.Is(err, kv.ErrNotFound), errors.Is(err, kv.ErrDamaged):
			lacking = append(lacking, record)
		default:
			return err
		}
	}
	if len(lacking)+len(unconfirmed) == 0 || r.options.DryRun {
		r.counts.Written += uint64(len(lacking))
		return nil
	}
	deleted, err := r.c.writeAllWithRetries(ctx, append(unconfirmed, lacking...))
	if err != nil {
		return err
	}
	r.wrote = true
	for _, record := range lacking {
		if deleted[record.Key].Deleted {
			r.counts.Newer++
		} else {
			r.counts.Written++
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	// Another node has tombstones that this node has collected, of writes that neither had seen. It
	// may collect them at any time, and the writes would stay where they were stored just now.
	_, err = r.c.writeAllWithRetries(ctx, slices.Collect(maps.Values(deleted)))
	return err
}

// writeAllWithRetries is writeAll, retried while too few other members take part.
func (c *Coordinator) writeAllWithRetries(ctx context.Context, records []kv.Record) (deleted map[string]kv.Record, err error) {
	written := kv.WrittenNo
	for began := time.Now(); ; {
		deleted, err = c.writeAll(ctx, records)
		e, missed := errors.AsType[*kv.QuorumError](err)
		if missed {
			written = max(written, e.Written) // "unknown" is the larger one
			e.Written = written
		}
		isLocal := errors.Is(err, kv.ErrDiskFull) || errors.Is(err, kv.ErrReadOnly) || errors.Is(err, kv.ErrClosed)
		if !missed || isLocal || ctx.Err() != nil || time.Since(began) > batchRetryTime {
			return deleted, err
		}
		_ = wait.Sleep(ctx, batchRetryPause) // if ctx has ended, the next call returns its error
	}
}

// writeAll writes records to this node and to all live members, and waits for each of them while it
// answers. It returns nil once the records are durable here and on a majority. deleted has, by key,
// the newest tombstones that some node had instead of a record. The error is a *QuorumError.
func (c *Coordinator) writeAll(ctx context.Context, records []kv.Record) (deleted map[string]kv.Record, err error) {
	op := request.OpRestore
	if !slices.ContainsFunc(records, func(r kv.Record) bool { return !r.Deleted }) {
		op = request.OpDelete // for which full disks have space
	}
	r := c.sender.NewRequest(op, quorum.LevelQuorum)
	r.Op, r.TransferTime, r.RequireLocal = request.OpRestore, kv.More(request.SizeOf(records)), true
	if err := r.CheckStart(); err != nil {
		return nil, err
	}
	if r.Local().State == quorum.Failed {
		return nil, r.QuorumError(kv.WrittenNo, nil)
	}
	r.Start()
	defer r.Stop()
	for i, m := range r.Quorum().View.Members {
		if vote := r.VoteOf(i); vote != nil && m.Live && vote.State == quorum.NotAsked {
			r.Go(vote, func(id string) request.Reply { return c.sendAllTo(id, records) })
		}
	}
	deleted = make(map[string]kv.Record)
	err = r.AwaitAll(ctx, kv.WrittenUnknown, func(vote *request.Vote, got request.Reply) {
		if vote.SetResult(got.Err); got.Err != nil {
			return
		}
		for i, outcome := range got.Outcomes {
			key, current := records[i].Key, outcome.Current
			if current.Deleted && current.Version.Compare(records[i].Version) > 0 && current.Version.Compare(deleted[key].Version) > 0 {
				deleted[key] = kv.Record{Key: key, Version: current.Version, Deleted: true}
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return deleted, nil
}

// sendAllTo writes records to one replica. It waits as Sender.SendAll does.
func (c *Coordinator) sendAllTo(id string, records []kv.Record) request.Reply {
	sent := time.Now()
	outcomes, err := c.sender.SendAll(id, records)
	if err == nil && len(outcomes) != len(records) {
		err = fmt.Errorf("%w: %d outcomes for %d records", kv.ErrNonsense, len(outcomes), len(records))
	}
	refused := error(nil)
	for i := 0; err == nil && refused == nil && i < len(records); i++ {
		_, refused = kv.Accepted(outcomes[i:i+1], records[i])
		if errors.Is(refused, kv.ErrFenced) { // there was a conditional write of the key not long ago
			var done decision
			done, refused = c.commit(context.Background(), records[i], quorum.LevelQuorum)
			outcomes[i] = kv.Outcome{Current: done.current}
		}
		if errors.Is(refused, kv.ErrNonsense) {
			err = refused
		}
	}
	if !c.sender.IsSelf(id) {
		c.sender.Report(id, sent, err)
	}
	if err == nil && refused != nil {
		err = refused
		c.sender.Logger.Warn("replica refused records", "node", id, "error", err)
	}
	return request.Reply{Outcomes: outcomes, Err: err}
}

// writeAsNew writes those values that their keys do not have. It returns the first error.
func (r *Restore) writeAsNew(ctx context.Context, records []kv.Record) error {
	records = slices.DeleteFunc(slices.Clone(records), func(record kv.Record) bool {
		if record.Deleted || kv.OwnKey(record.Key) || r.c.replica.IsExpired(record.Ends) {
			r.counts.Skipped++
			return true
		}
		current, err := r.c.replica.Fetch(record.Key)
		isSame := err == nil && current.Ends == record.Ends && replica.IsSameValue(current, record)
		if isSame {
			r.counts.Present++
		}
		return isSame
	})
	if r.options.DryRun {
		r.counts.Written += uint64(len(records))
		return nil
	}
	writes, untilFailure := errgroup.WithContext(ctx)
	writes.SetLimit(restoreWrites)
	var written, unknown atomic.Uint64
	for _, record := range records {
		writes.Go(func() error {
			if err := untilFailure.Err(); err != nil {
				return err
			}
			record.Version = version.Version{} // it gets its own
			_, err := r.c.replace(untilFailure, record, quorum.LevelDefault)
			if missed, ok := errors.AsType[*kv.QuorumError](err); ok && missed.Written == kv.WrittenUnknown {
				unknown.Add(1)
			} else if err == nil {
				written.Add(1)
			}
			return err
		})
	}
	err := writes.Wait()
	r.counts.Written += written.Load()
	r.wrote = r.wrote || written.Load()+unknown.Load() > 0
	return err
}

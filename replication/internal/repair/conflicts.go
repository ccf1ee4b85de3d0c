package repair

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
)

const (
	// conflictPause is the time between two checks of the limits on conflicting values.
	conflictPause = 5 * time.Second
	// conflictCost is the overhead of a conflicting value in bytes, for its file and its index
	// entry.
	conflictCost = 4 << 10
	// MaxConflictsPerKey is the maximum number of conflicting values per key. The newest ones are
	// kept.
	MaxConflictsPerKey = 100
)

// limitConflicts periodically deletes the conflicting values that exceed their limits, until ctx is
// done. It first migrates any values in LegacyConflictStates.
func (e expirer) limitConflicts(ctx context.Context) {
	r := e.cfg.Replica
	isReplicated := false
	for wait.Sleep(ctx, conflictPause) == nil {
		if !isReplicated && r.CheckSynced() == nil {
			err := e.migrateLegacyConflicts()
			isReplicated = err == nil
			if !isReplicated {
				e.cfg.Logger.Warn("conflicting values are pending on this node", "error", err)
			}
		}
		conflicts, err := r.ConflictEntries()
		if err != nil {
			continue // a damaged record, which the store logs
		}
		r.Conflicts.UpdateStats(conflicts)
		if r.CheckSynced() == nil {
			e.deleteExcess(ctx, conflicts)
		}
	}
}

// deleteExcess deletes the conflicting values that exceed the limits. All nodes have the same
// values, and each node deletes only the values that it is responsible for.
func (e expirer) deleteExcess(ctx context.Context, conflicts []kv.Entry) {
	var tombstones []kv.Record
	for _, c := range chooseExcess(conflicts, e.cfg.ConflictBytes) {
		if e.isResponsible(c.Key) {
			tombstones = append(tombstones, e.cfg.Replica.TombstoneAfter(c.Key, c.Version))
		}
	}
	e.cfg.Replica.Conflicts.Dropped.Add(uint64(len(tombstones)))
	for batch := range slices.Chunk(tombstones, expiryBatch) {
		stored, fenced := e.storeTombstones(batch)
		e.replicate(ctx, stored, fenced)
	}
}

// chooseExcess returns the conflicting values to delete. conflicts must be sorted oldest first. It
// first selects all but the newest MaxConflictsPerKey values of each key. It then selects the
// largest values, oldest first among equal sizes, until the remainder fits into maxBytes.
func chooseExcess(conflicts []kv.Entry, maxBytes int64) (excess []kv.Entry) {
	var kept []kv.Entry
	perKey := make(map[string]int)
	total := int64(0)
	for _, c := range slices.Backward(conflicts) {
		if key := replica.ConflictGroup(c.Key); perKey[key] == MaxConflictsPerKey {
			excess = append(excess, c)
		} else {
			perKey[key]++
			total += c.Size + conflictCost
			kept = append(kept, c)
		}
	}
	slices.Reverse(kept)
	slices.SortStableFunc(kept, func(a, b kv.Entry) int { return cmp.Compare(b.Size, a.Size) })
	for _, c := range kept {
		if total <= maxBytes {
			break
		}
		total -= c.Size + conflictCost
		excess = append(excess, c)
	}
	return excess
}

// LegacyConflictStates returns the names of the State entries in which data format 2 can have
// conflicting values from the time when another member had format 1. These
// entries must be kept when a node's data is discarded.
func LegacyConflictStates() []string {
	names := make([]string, 512)
	for i := range names {
		names[i] = fmt.Sprintf("losers-%d", i)
	}
	return names
}

// migrateLegacyConflicts stores the conflicting values in LegacyConflictStates as ordinary records,
// which the other members then pull. It removes each entry once its values are durable, and leaves
// unreadable entries unchanged.
func (e expirer) migrateLegacyConflicts() error {
	for _, name := range LegacyConflictStates() {
		saved, err := e.cfg.State.LoadState(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var values map[string][]byte // record values by key
		if err == nil {
			err = json.Unmarshal(saved, &values)
		}
		if err != nil {
			e.cfg.Logger.Error("cannot read conflicting values; leaving them unchanged", "state", name, "error", err)
			continue
		}
		var records []kv.Record
		for key, value := range values {
			records = append(records, kv.Record{Key: key, ContentType: kv.ConflictContentType, Value: value})
		}
		if err := e.cfg.Replica.StoreConflictRecords(records); err != nil {
			return err
		}
		if err := e.cfg.State.RemoveState(name); err != nil {
			return err
		}
	}
	return nil
}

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
	// conflictPause is the time between two checks of that room.
	conflictPause = 5 * time.Second
	// conflictCost is what each costs beyond its value: a file, and its entry in the index.
	conflictCost = 4 << 10
	// MaxLosers is how many conflicting values one key keeps, the newest.
	MaxLosers = 100
)

// limitConflicts deletes conflicting values that take more room than they may, until ctx ends.
// First it replicates those that preview 2 (commit 8d16b80) kept on this node alone.
func (e expirer) limitConflicts(ctx context.Context) {
	r := e.cfg.Replica
	isReplicated := false
	for wait.Sleep(ctx, conflictPause) == nil {
		if !isReplicated && r.CheckSynced() == nil {
			err := e.replicateHeld()
			if isReplicated = err == nil; !isReplicated {
				e.cfg.Logger.Warn("conflicting values are pending on this node", "error", err)
			}
		}
		conflicts, err := r.Losers()
		if err != nil {
			continue // a damaged record, which the store logs
		}
		r.Conflicts.UpdateStats(conflicts)
		if r.CheckSynced() == nil {
			e.deleteExcess(ctx, conflicts)
		}
	}
}

// deleteExcess deletes the conflicting values for which there is no room. All nodes have the same
// ones, and each deletes those that it is responsible for.
func (e expirer) deleteExcess(ctx context.Context, conflicts []kv.Entry) {
	var tombstones []kv.Record
	for _, c := range chooseExcess(conflicts, e.cfg.LoserBytes) {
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

// chooseExcess returns which of all conflicting values, given the oldest first, have to go: of each
// key all but the newest MaxLosers, and then the largest, the oldest of them first, until the
// others take no more than maxBytes.
func chooseExcess(conflicts []kv.Entry, maxBytes int64) (excess []kv.Entry) {
	var kept []kv.Entry
	perKey := make(map[string]int)
	total := int64(0)
	for _, c := range slices.Backward(conflicts) {
		if key := replica.ConflictGroup(c.Key); perKey[key] == MaxLosers {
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

// HeldStates returns the names of the pieces of State in which a node of preview 2 (commit 8d16b80)
// kept conflicting values while a member ran preview 1 (commit e7419cd), which refuses such
// records. They stay when the data of a node is given up.
func HeldStates() []string {
	names := make([]string, 512)
	for i := range names {
		names[i] = fmt.Sprintf("losers-%d", i)
	}
	return names
}

// replicateHeld stores the conflicting values in HeldStates as records, which all members get, and
// removes each piece once its values are durable. A piece that cannot be read is left as it is.
func (e expirer) replicateHeld() error {
	for _, name := range HeldStates() {
		saved, err := e.cfg.State.LoadState(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var values map[string][]byte // of the records, by key
		if err == nil {
			err = json.Unmarshal(saved, &values)
		}
		if err != nil {
			e.cfg.Logger.Error("cannot read conflicting values; leaving them unchanged", "state", name, "error", err)
			continue
		}
		var records []kv.Record
		for key, value := range values {
			records = append(records, kv.Record{Key: key, ContentType: kv.LoserType, Value: value})
		}
		if err := e.cfg.Replica.KeepRecords(records); err != nil {
			return err
		}
		if err := e.cfg.State.RemoveState(name); err != nil {
			return err
		}
	}
	return nil
}

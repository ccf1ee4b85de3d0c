package replica

import (
	"sync"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
)

// Transition is a change of one key on this node.
type Transition struct {
	// Before is the replaced record, which is zero if there was none.
	Before kv.Meta
	// After is the new record. Its value must not be kept.
	After kv.Record
	// HadExpired reports whether Before is a value whose TTL had run out.
	HadExpired bool
	// IsOnlyTTL reports whether an update has changed the expiry time and nothing else.
	IsOnlyTTL bool
}

// Observer receives the transitions of all keys. Unlike a Watch, it learns what each record has
// replaced, but it cannot resume.
type Observer interface {
	// IsActive reports whether the transitions of the next batch are needed. It must be fast.
	IsActive() bool
	// Observe receives the transitions of each key in the order of their versions. It must not block
	// or write.
	Observe(Transition)
}

// transitions derives transitions from the records that are applied.
type transitions struct {
	observer Observer

	mu sync.Mutex // guards applying, and serializes the calls of Observe
	// applying holds the keys that are being written. Concurrent writes of a key would otherwise all
	// report that they have replaced the same record.
	applying map[string]*applyingKey
}

type applyingKey struct {
	writes int
	last   kv.Meta // the newest record that has been reported, or that was stored before
}

// SetObserver sets the receiver of transitions. It must be called before the first write.
func (r *Replica) SetObserver(o Observer) {
	r.transitions = &transitions{observer: o, applying: make(map[string]*applyingKey)}
}

// applyObserved is applyKeeping for a replica with an active Observer.
func (r *Replica) applyObserved(records []kv.Record, source *seen.Set, apply applyFunc) []kv.Outcome {
	t := r.transitions
	t.mu.Lock()
	for i := range records {
		k := t.applying[records[i].Key]
		if k == nil {
			k = new(applyingKey)
			k.last, _ = r.Store.Lookup(records[i].Key) // zero without a readable record
			t.applying[records[i].Key] = k
		}
		k.writes++
	}
	t.mu.Unlock()
	onlyTTL := make([]bool, len(records))
	for i := range records {
		onlyTTL[i] = r.changesOnlyTTL(&records[i])
	}

	outcomes := apply(records)
	r.resolveConflicts(records, outcomes, source, apply)

	t.mu.Lock()
	defer t.mu.Unlock()
	for i, record := range records {
		k := t.applying[record.Key]
		isStored := outcomes[i].Err == nil && outcomes[i].Current.Version == record.Version
		if isStored && record.Version.Compare(k.last.Version) > 0 && !record.Version.IsSameWrite(k.last.Version) {
			hadExpired := k.last.Ends != 0 && (record.Deleted && IsExpiry(record.Version) || r.IsExpired(k.last.Ends))
			t.observer.Observe(Transition{Before: k.last, After: record, HadExpired: hadExpired, IsOnlyTTL: onlyTTL[i]})
			k.last = record.Meta()
		}
		k.writes--
		if k.writes == 0 {
			delete(t.applying, record.Key)
		}
	}
	return outcomes
}

// changesOnlyTTL reports whether record is an update that keeps the stored value and changes its
// expiry time. A plain write sets the value even if it is the same.
func (r *Replica) changesOnlyTTL(record *kv.Record) bool {
	if record.Deleted || record.Version.IsPlainWrite() {
		return false
	}
	meta, err := r.Store.Lookup(record.Key)
	if err != nil || meta.Deleted || meta.Ends == record.Ends || meta.Size != int64(len(record.Value)) {
		return false
	}
	current, err := r.Store.Get(record.Key)
	return err == nil && IsSameValue(current, *record)
}

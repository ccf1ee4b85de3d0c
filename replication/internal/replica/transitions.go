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
	// HadExpired reports whether Before is a value whose TTL had run out when After was written.
	HadExpired bool
	// IsUnconfirmed is set if HadExpired is only inferred from Before. It is then wrong if this node has
	// missed a renewal.
	IsUnconfirmed bool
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
	// Missed reports that a write has caused no transition, because this node has received a later write
	// of its key first. Concurrent writes do not count. It must not block or write.
	Missed()
}

// preparer is an Observer that needs to read stored values before records replace them.
type preparer interface{ Prepare(records []kv.Record) }

// transitions derives transitions from the records that are applied.
type transitions struct {
	observer Observer

	mu sync.Mutex // guards the fields below, and serializes the calls of Observe
	// applying holds the keys that are being written. Concurrent writes of a key would otherwise all
	// report that they have replaced the same record.
	applying map[string]*applyingKey
	// fenced holds the unseen writes that a promise has rejected here. They were concurrent with an update, so
	// they do not count as missed when a pull skips them.
	fenced *seen.Set
}

type applyingKey struct {
	writes int
	last   kv.Meta // the newest record that has been reported, or that was stored before
}

// SetObserver sets the receiver of transitions. It must be called before the first write.
func (r *Replica) SetObserver(o Observer) {
	r.transitions = &transitions{observer: o, applying: make(map[string]*applyingKey), fenced: new(seen.Set)}
}

// applyObserved is applyKeeping for a replica with an active Observer.
func (r *Replica) applyObserved(records []kv.Record, source *seen.Set, apply applyFunc) []kv.Outcome {
	t := r.transitions
	now := r.Time.Now()
	isLate := make([]bool, len(records))
	hasMissed := false
	t.mu.Lock()
	for i := range records {
		k := t.applying[records[i].Key]
		if k == nil {
			k = new(applyingKey)
			k.last, _ = r.Store.Lookup(records[i].Key) // zero without a readable record
			t.applying[records[i].Key] = k
		}
		k.writes++
		isLate[i] = !records[i].Version.IsSameWrite(k.last.Version) && r.isLate(&records[i], now)
		hasMissed = hasMissed || isLate[i] && records[i].Version.Compare(k.last.Version) < 0
	}
	t.mu.Unlock()
	if hasMissed { // before the store marks the write as seen, which could confirm a wrong transition
		t.observer.Missed()
	}
	onlyTTL := make([]bool, len(records))
	for i := range records {
		onlyTTL[i] = r.changesOnlyTTL(&records[i])
	}

	if p, ok := t.observer.(preparer); ok {
		p.Prepare(records)
	}
	outcomes := apply(records)
	r.resolveConflicts(records, outcomes, source, apply)

	t.mu.Lock()
	defer t.mu.Unlock()
	for i, record := range records {
		k := t.applying[record.Key]
		isStored := outcomes[i].Err == nil && outcomes[i].Current.Version == record.Version
		isRepeated := record.Version.IsSameWrite(k.last.Version)
		if isStored && record.Version.Compare(k.last.Version) > 0 && !isRepeated {
			t.observer.Observe(r.transition(k.last, record, onlyTTL[i]))
			k.last = record.Meta()
		} else if isLate[i] && !hasMissed && !isRepeated {
			hasMissed = true
			t.observer.Missed()
		}
		k.writes--
		if k.writes == 0 {
			delete(t.applying, record.Key)
		}
	}
	return outcomes
}

// transition describes how after replaces before.
func (r *Replica) transition(before kv.Meta, after kv.Record, isOnlyTTL bool) Transition {
	t := Transition{Before: before, After: after, IsOnlyTTL: isOnlyTTL}
	switch {
	case !r.MayBeExpired(before.Ends):
	case after.Deleted && IsExpiry(after.Version): // its writer has asked a majority
		t.HadExpired = true
	case r.writtenAt(after.Version) >= before.Ends && r.IsExpired(before.Ends):
		t.HadExpired = true
		t.IsUnconfirmed = true
	}
	return t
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

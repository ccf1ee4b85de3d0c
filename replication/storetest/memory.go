package storetest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// Memory is an in-memory Store. The zero Memory is empty and ready to use.
type Memory struct {
	// BeforeApply, if not nil, is called with the records at the start of every Apply. It may
	// block, which delays only that call. It must be set before the first use.
	BeforeApply func(records []kv.Record)

	mu         sync.Mutex // guards the fields below
	records    map[string]kv.Record
	damaged    map[string]bool
	promises   map[string]version.Version // only ExpirePromises removes them
	horizon    version.Version            // a promise for all keys; see LosePromises
	seen       seen.Set
	fault      error
	isConflict func(loser, winner version.Version) bool // see RefuseConflicts; may be nil
}

var _ kv.Store = (*Memory)(nil)

// init allocates the maps. The caller holds m.mu.
func (m *Memory) init() {
	if m.records == nil {
		m.records = make(map[string]kv.Record)
		m.damaged = make(map[string]bool)
		m.promises = make(map[string]version.Version)
	}
}

// FailWrites makes all later writes fail with err, and makes Writable return it. As in any Store,
// err should wrap kv.ErrReadOnly or kv.ErrDiskFull. nil lets writes succeed again.
func (m *Memory) FailWrites(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = err
}

// Damage marks the record of key as corrupt until the same or a newer version is applied. If the
// key has no record, it simulates a corrupt record whose key is unknown.
func (m *Memory) Damage(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.init()
	m.damaged[key] = true
}

// Lose removes the record of key without a trace, which simulates a bug in a store. The record is
// not reported as corrupt, and its dot stays in the seen set.
func (m *Memory) Lose(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.records, key)
	delete(m.damaged, key)
}

// Revert stores r even if its key has a newer record, and marks no dot as seen. It simulates a
// store that wrongly restores an older record.
func (m *Memory) Revert(r kv.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.init()
	r.Value = bytes.Clone(r.Value)
	r.Base = nil
	m.records[r.Key] = r
	delete(m.damaged, r.Key)
}

// Apply implements kv.Store.
func (m *Memory) Apply(records []kv.Record) []kv.Outcome {
	if m.BeforeApply != nil {
		m.BeforeApply(records)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	outcomes := make([]kv.Outcome, len(records))
	for i, r := range records {
		outcomes[i] = m.applyRecord(r, m.promiseFor(r.Key).Floor())
	}
	return outcomes
}

// Adopt implements kv.Store.
func (m *Memory) Adopt(r kv.Record) kv.Outcome {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applyRecord(r, version.Version{})
}

func (m *Memory) applyRecord(r kv.Record, promised version.Version) kv.Outcome {
	if r.Version.IsWriteBack() {
		promised = version.Version{}
	}
	if err := kv.ValidKey(r.Key); err != nil {
		return kv.Outcome{Err: err}
	}
	if m.fault != nil {
		return kv.Outcome{Err: m.fault}
	}
	old, exists := m.records[r.Key]
	newer := r.Version.Compare(old.Version)
	lost := m.findLoss(r, old)
	if lost == r.Version || !lost.IsZero() && r.Version.Compare(promised) >= 0 {
		return kv.Outcome{Err: &kv.ConflictError{Loser: lost}}
	}
	if r.Version.Compare(promised) < 0 && !(exists && newer == 0) {
		o := kv.Outcome{Err: &kv.FencedError{Highest: m.highestVersion(r.Key)}}
		if exists && newer < 0 {
			m.seen.Add(r.Version.Dot)
			o.Current = old.Meta()
		}
		return o
	}
	m.seen.Add(r.Version.Dot)
	if exists && (newer < 0 || newer == 0 && !m.damaged[r.Key]) {
		return kv.Outcome{Current: old.Meta()}
	}
	m.init()
	r.Value = bytes.Clone(r.Value)
	r.Base = nil
	m.records[r.Key] = r
	delete(m.damaged, r.Key)
	return kv.Outcome{Current: r.Meta()}
}

// RefuseConflicts implements kv.Store.
func (m *Memory) RefuseConflicts(isConflict func(loser, winner version.Version) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isConflict = isConflict
}

// findLoss returns the version of the older of r and old if discarding it would be a conflict, and
// zero otherwise.
func (m *Memory) findLoss(r, old kv.Record) version.Version {
	loser := r
	winner := old
	if r.Version.Compare(old.Version) > 0 {
		loser = old
		winner = r
	}
	switch {
	case m.isConflict == nil, loser.Version.IsZero(), loser.Version == winner.Version:
	case loser.Deleted && winner.Deleted:
	case loser.Version == old.Version && m.damaged[r.Key]: // there is nothing left to keep
	case loser.Version == r.Version && m.seen.Has(r.Version.Dot): // it was checked before
	case m.isConflict(loser.Version, winner.Version):
		return loser.Version
	}
	return version.Version{}
}

// highestVersion returns the higher version of a key's record and promise.
func (m *Memory) highestVersion(key string) version.Version {
	if v := m.records[key].Version; v.Compare(m.promiseFor(key)) > 0 {
		return v
	}
	return m.promiseFor(key)
}

func (m *Memory) promiseFor(key string) version.Version {
	if m.horizon.Compare(m.promises[key]) > 0 {
		return m.horizon
	}
	return m.promises[key]
}

// LosePromises simulates the crash of a store that does not sync each promise. The promises are
// replaced by one for all keys, which lies ahead of the highest by the given time and never
// expires. Those for heads stay. If ahead is not positive, the store breaks its promises.
func (m *Memory) LosePromises(ahead time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range m.promises {
		m.horizon.Wall = max(m.horizon.Wall, b.Wall+int64(ahead))
	}
	maps.DeleteFunc(m.promises, func(key string, _ version.Version) bool { return !kv.IsHeadKey(key) })
}

// ExpirePromises simulates the passing of kv.FenceTime: it forgets the promises for which expires
// returns true, and the result of LosePromises.
func (m *Memory) ExpirePromises(expires func(key string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.promises, func(key string, _ version.Version) bool { return expires(key) })
	m.horizon = version.Version{}
}

// PromiseAll implements kv.Store.
func (m *Memory) PromiseAll(requests []kv.PromiseRequest) []kv.Outcome {
	outcomes := make([]kv.Outcome, len(requests))
	for i, f := range requests {
		outcomes[i].Current, outcomes[i].Err = m.Promise(f.Key, f.Version)
	}
	return outcomes
}

// Promise is like PromiseAll for a single key.
func (m *Memory) Promise(key string, b version.Version) (kv.Meta, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := kv.ValidKey(key); err != nil {
		return kv.Meta{}, err
	}
	current, err := m.getRecord(key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return kv.Meta{}, err
	}
	if highest := m.highestVersion(key); b.Floor().Compare(highest) <= 0 {
		return kv.Meta{}, &kv.FencedError{Highest: highest}
	}
	if m.fault != nil {
		return kv.Meta{}, m.fault
	}
	m.init()
	m.promises[key] = b
	return current.Meta(), nil
}

// Lookup implements kv.Store.
func (m *Memory) Lookup(key string) (kv.Meta, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, err := m.getRecord(key)
	return r.Meta(), err
}

// Get implements kv.Store.
func (m *Memory) Get(key string) (kv.Record, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, err := m.getRecord(key)
	r.Value = bytes.Clone(r.Value)
	r.Base = nil
	return r, err
}

// Cached implements kv.Store.
func (m *Memory) Cached(key string) (record kv.Record, cached bool, err error) {
	record, err = m.Get(key)
	return record, true, err
}

func (m *Memory) getRecord(key string) (kv.Record, error) {
	if m.damaged[key] {
		return kv.Record{}, fmt.Errorf("%w: %s", kv.ErrDamaged, key)
	}
	r, exists := m.records[key]
	if !exists {
		return kv.Record{}, fmt.Errorf("%w: %s", kv.ErrNotFound, key)
	}
	return r, nil
}

// Seen implements kv.Store.
func (m *Memory) Seen() *seen.Set {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen.Clone()
}

// SeenHash implements kv.Store.
func (m *Memory) SeenHash() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen.Hash()
}

// Unite implements kv.Store.
func (m *Memory) Unite(s *seen.Set) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fault != nil {
		return m.fault
	}
	m.seen.Union(s)
	return nil
}

// Lacking implements kv.Store. It scans all records.
func (m *Memory) Lacking(theirs *seen.Set) (keys []string, complete bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	complete = true
	for key := range m.damaged {
		r, exists := m.records[key]
		complete = complete && exists && theirs.Has(r.Version.Dot)
	}
	for key, r := range m.records {
		if !m.damaged[key] && !theirs.Has(r.Version.Dot) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys, complete
}

// Damaged implements kv.Store.
func (m *Memory) Damaged() (count int, records iter.Seq2[string, kv.Meta]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var damaged []kv.Entry
	for key := range m.damaged {
		r := m.records[key] // zero if the key is unknown
		damaged = append(damaged, kv.Entry{Key: r.Key, Meta: r.Meta()})
	}
	return len(damaged), pairs(damaged, metaOf)
}

// Digest implements kv.Store. It scans all records.
func (m *Memory) Digest() (digest uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, r := range m.records {
		if !r.Deleted && !m.damaged[key] {
			digest ^= kv.DigestOf(key, r.Version)
		}
	}
	return digest
}

// list returns the matching entries in ascending key order, including those of corrupt records.
func (m *Memory) list(matches func(e kv.Entry) bool) (found []kv.Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, r := range m.records {
		if e := (kv.Entry{Key: key, Meta: r.Meta()}); matches(e) {
			found = append(found, e)
		}
	}
	slices.SortFunc(found, func(a, b kv.Entry) int { return strings.Compare(a.Key, b.Key) })
	return found
}

func metaOf(e kv.Entry) kv.Meta { return e.Meta }

// pairs yields the key of each entry and the result of valueOf for that entry.
func pairs[V any](entries []kv.Entry, valueOf func(kv.Entry) V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, e := range entries {
			if !yield(e.Key, valueOf(e)) {
				return
			}
		}
	}
}

// Tombstones implements kv.Store. It scans all records.
func (m *Memory) Tombstones() iter.Seq2[string, version.Version] {
	found := m.list(func(e kv.Entry) bool { return e.Deleted })
	return pairs(found, func(e kv.Entry) version.Version { return e.Version })
}

// ScanExpiring implements kv.Store. It scans all records.
func (m *Memory) ScanExpiring(by int64) iter.Seq2[string, kv.Meta] {
	found := m.list(func(e kv.Entry) bool { return e.Ends != 0 && e.Ends <= by && !m.damaged[e.Key] })
	slices.SortStableFunc(found, func(a, b kv.Entry) int { return cmp.Compare(a.Ends, b.Ends) })
	return pairs(found, metaOf)
}

// TombstoneCount implements kv.Store. It scans all records.
func (m *Memory) TombstoneCount() int {
	return m.count(func(_ string, isDeleted bool) bool { return isDeleted })
}

// Drop implements kv.Store.
func (m *Memory) Drop(key string, v version.Version) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fault != nil {
		return false, m.fault
	}
	r, exists := m.records[key]
	if !exists || !r.Deleted || r.Version != v || !m.seen.Has(v.Dot) {
		return false, nil
	}
	delete(m.records, key)
	delete(m.damaged, key)
	return true, nil
}

// Len implements kv.Store.
func (m *Memory) Len() int {
	return m.count(func(key string, isDeleted bool) bool {
		return !isDeleted && !m.damaged[key] && !kv.IsInternalKey(key)
	})
}

func (m *Memory) count(matches func(key string, isDeleted bool) bool) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, r := range m.records {
		if matches(key, r.Deleted) {
			n++
		}
	}
	return n
}

// Scan implements kv.Store.
func (m *Memory) Scan(after string) iter.Seq2[string, kv.Meta] {
	return pairs(m.list(func(e kv.Entry) bool { return e.Key > after && !m.damaged[e.Key] }), metaOf)
}

// Range implements kv.Store. It scans all records.
func (m *Memory) Range(span kv.Span) (kv.RangeResult, error) {
	found := m.list(func(e kv.Entry) bool {
		return e.Key > span.After && strings.HasPrefix(e.Key, span.Prefix) && !span.Skips(e.Key)
	})
	if m.hasUnknown() {
		return kv.RangeResult{}, fmt.Errorf("%w: of an unknown key", kv.ErrDamaged)
	}
	n := min(len(found), span.Limit)
	return kv.RangeResult{Entries: found[:n], More: n < len(found)}, nil
}

// hasUnknown reports whether there is a corrupt record whose key is unknown.
func (m *Memory) hasUnknown() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.damaged {
		if _, known := m.records[key]; !known {
			return true
		}
	}
	return false
}

// Writable implements kv.Store.
func (m *Memory) Writable() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.fault
}

package disk

import (
	"fmt"
	"iter"
	"slices"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// Seen implements replication.Store.
func (s *Store) Seen() *seen.Set { return s.history.seenSet() }

// SeenHash implements replication.Store.
func (s *Store) SeenHash() uint64 { return s.history.seenHash() }

// Unite implements replication.Store. It appends the set to the journal unless all its dots have
// already been seen.
func (s *Store) Unite(dots *seen.Set) error {
	if err := s.beginOperation(); err != nil {
		return err
	}
	defer s.endOperation()
	err := s.volume.Failure()
	if err == nil && s.history.isMissingAny(dots) {
		err = s.logHistory(&history{seen: dots.Clone()}, false)
	}
	if err != nil {
		return fmt.Errorf("merge seen set: %w", err)
	}
	return nil
}

// Lacking implements replication.Store. It does no I/O. A corrupt record counts with the dot in its
// header. Corruption that has not been detected yet is not considered, nor is a lost file of which
// Open found no trace.
func (s *Store) Lacking(theirs *seen.Set) (keys []string, complete bool) {
	return s.index.MissingFrom(theirs)
}

// Digest implements replication.Store. It excludes corrupt records.
func (s *Store) Digest() uint64 {
	_, digest := s.index.Totals()
	return digest
}

// Damaged implements replication.Store. It does no I/O.
func (s *Store) Damaged() (count int, records iter.Seq2[string, replication.Meta]) {
	count, _, _ = s.index.DamageStats()
	return count, func(yield func(string, replication.Meta) bool) {
		entries, unreadable := s.index.Damaged(count)
		for _, e := range append(entries, make([]index.Entry, len(unreadable))...) {
			if !yield(e.Key, e.Meta) {
				return
			}
		}
	}
}

// Buckets returns the digest of each of the replication.DigestBuckets buckets, which is the XOR of
// [replication.DigestOf] over the bucket's live records. It scans the whole store.
func (s *Store) Buckets() []uint64 {
	buckets := make([]uint64, replication.DigestBuckets)
	for key, meta := range s.Scan("") {
		if !meta.Deleted {
			buckets[replication.BucketOf(key)] ^= replication.DigestOf(key, meta.Version)
		}
	}
	return buckets
}

// Contents returns the versions of the intact records in the given buckets, including tombstones,
// in ascending key order. It ignores invalid bucket numbers. It scans the whole store.
func (s *Store) Contents(buckets ...int) (contents []replication.KeyVersion) {
	for key, meta := range s.Scan("") {
		if slices.Contains(buckets, replication.BucketOf(key)) {
			contents = append(contents, replication.KeyVersion{Key: key, Version: meta.Version, Deleted: meta.Deleted})
		}
	}
	return contents
}

// Tombstones implements replication.Store. It does no I/O.
func (s *Store) Tombstones() iter.Seq2[string, version.Version] {
	return func(yield func(string, version.Version) bool) {
		for e := range s.index.Tombstones() {
			if !yield(e.Key, e.Meta.Version) {
				return
			}
		}
	}
}

// ScanExpiring implements replication.Store. It does no I/O.
func (s *Store) ScanExpiring(by int64) iter.Seq2[string, replication.Meta] {
	return func(yield func(string, replication.Meta) bool) {
		for e := range s.index.Expiring(by) {
			if !yield(e.Key, e.Meta) {
				return
			}
		}
	}
}

// TombstoneCount implements replication.Store.
func (s *Store) TombstoneCount() int { return s.index.TombstoneCount() }

// Len implements replication.Store. It does not count corrupt records.
func (s *Store) Len() int {
	live, _ := s.index.Totals()
	return live
}

// Scan implements replication.Store. It yields the keys that exist when the iteration starts.
// Besides the cost per yielded key, it takes about 20 µs per million keys in the store.
func (s *Store) Scan(after string) iter.Seq2[string, replication.Meta] {
	return func(yield func(string, replication.Meta) bool) {
		for e := range s.index.Scan(after) {
			if !e.Damaged && !yield(e.Key, e.Meta) {
				return
			}
		}
	}
}

// Range implements replication.Store. It does no I/O. It blocks writes for about 0.1 ms per
// thousand keys.
func (s *Store) Range(span replication.Span) (replication.RangeResult, error) {
	found, known := s.index.Range(span)
	if !known {
		return replication.RangeResult{}, fmt.Errorf("%w: cannot read the key from a record file",
			replication.ErrDamaged)
	}
	return found, nil
}

// RangeValues is like [Store.Range] for a span with All, but skips tombstones at almost no cost. To bound the time
// for which it blocks writes, it may return fewer than span.Limit entries, the last of which is then a tombstone. It
// fails with replication.ErrDamaged if a record in the range may be corrupt.
func (s *Store) RangeValues(span replication.Span) (replication.RangeResult, error) {
	found, known := s.index.RangeValues(span)
	if !known {
		return replication.RangeResult{}, fmt.Errorf("%w: the range may have a corrupt record", replication.ErrDamaged)
	}
	return found, nil
}

package disk

import (
	"strings"

	"github.com/protocol7/snakes/replication"
)

// isAtomicRecord reports whether a record is a live head or write-back. Releases before 1.4.0 would treat it
// as an ordinary value, and would bypass the head.
func isAtomicRecord(key string, m replication.Meta) bool {
	return !m.Deleted && (m.Version.IsWriteBack() || replication.IsHeadKey(key))
}

// markAtomicWrites durably sets the format to atomicFormat if any of the writes needs that. If it cannot,
// it fails those writes.
func (s *Store) markAtomicWrites(writes []*pendingWrite) {
	if s.formatMark.isAtomicSynced.Load() {
		return
	}
	for _, w := range writes {
		if w.err == nil && isAtomicRecord(w.record.Key, w.record.Meta()) {
			w.err = s.markAtomic()
		}
	}
}

func (s *Store) markAtomic() error {
	m := &s.formatMark
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isAtomicSynced.Load() {
		return nil
	}
	m.isAtomic.Store(true)
	return s.writeMark()
}

// hasAtomicRecords reports whether the directory still needs atomicFormat. It may read the whole index.
func (s *Store) hasAtomicRecords() bool {
	if !s.formatMark.isAtomic.Load() {
		return false
	}
	if s.HasAtomicDatabase() {
		return true
	}
	for e := range s.index.Scan("") {
		if isAtomicRecord(e.Key, e.Meta) {
			return true
		}
	}
	return false
}

// HasAtomicDatabase reports whether the store has the head of an atomic database, or may have one in an
// unreadable file. It does no I/O. In data format 4, it blocks after Open until the keys are sorted.
func (s *Store) HasAtomicDatabase() bool {
	span := replication.Span{Prefix: replication.HeadPrefix, Limit: 16}
	for more := s.formatMark.isAtomic.Load(); more; {
		page, known := s.index.Range(span)
		if !known {
			return true
		}
		for _, e := range page.Entries {
			if !e.Deleted {
				return true
			}
			span.After = e.Key
		}
		more = page.More
	}
	return false
}

// growsDatabase reports whether w is a write-back that takes more space permanently. Garbage markers and
// holds are temporary, and deleting or popping needs them.
func (w *pendingWrite) growsDatabase() bool {
	r := w.record
	isData := !replication.IsInternalKey(r.Key) || strings.HasPrefix(r.Key, replication.PagePrefix)
	return r.Version.IsWriteBack() && isData && r.Meta().AddsData(w.stored.Meta)
}

package disk

import (
	"strings"

	"github.com/protocol7/snakes/replication"
)

// isDatabaseRecord reports whether a record is a live head or write-back.
func isDatabaseRecord(key string, m replication.Meta) bool {
	return !m.Deleted && (m.Version.IsWriteBack() || replication.IsHeadKey(key))
}

// zeroPrefix is the prefix of the keys of a database 0.
const zeroPrefix = "0/"

// markDatabaseWrites durably sets the format to databaseFormat or zeroFormat if any of the writes needs that. If it
// cannot, it fails those writes.
func (s *Store) markDatabaseWrites(writes []*pendingWrite) {
	m := &s.formatMark
	if m.isZeroSynced.Load() {
		return
	}
	for _, w := range writes {
		isZero := w.record.Key == replication.ZeroHeadKey || strings.HasPrefix(w.record.Key, zeroPrefix)
		if w.err == nil && (isZero || !m.isDatabaseSynced.Load()) && isDatabaseRecord(w.record.Key, w.record.Meta()) {
			w.err = s.markDatabase(isZero)
		}
	}
}

func (s *Store) markDatabase(isZero bool) error {
	m := &s.formatMark
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isZeroSynced.Load() || m.isDatabaseSynced.Load() && !isZero {
		return nil
	}
	m.isDatabase.Store(true)
	if isZero {
		m.isZero.Store(true)
	}
	return s.volume.RetryWithBallast(s.writeMark)
}

// HasAtomicDatabase reports whether the store has the head of a database, or may have one in an
// unreadable file. It does no I/O. In data format 4, it blocks after Open until the keys are sorted.
func (s *Store) HasAtomicDatabase() bool {
	span := replication.Span{Prefix: replication.HeadPrefix, Limit: 16}
	for more := s.formatMark.isDatabase.Load(); more; {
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

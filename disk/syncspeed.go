package disk

import "time"

const (
	// A disk counts as slow after minSlowSyncs consecutive journal syncs of slowJournalSync or more. A lack of CPU time
	// lengthens only some syncs, so a single fast one shows that the disk is not the cause.
	slowJournalSync = time.Millisecond
	minSlowSyncs    = 16
	// activeTime is how long after a write further ones are expected.
	activeTime = time.Second
)

// noteJournalSync implements journal.Config.OnSync.
func (s *Store) noteJournalSync(took time.Duration) {
	if took < slowJournalSync {
		s.slowSyncs.Store(0)
	} else {
		s.slowSyncs.Add(1)
	}
	if s.onSync != nil {
		s.onSync(took)
	}
}

// HasSlowSyncs reports whether the store is receiving writes, and all recent ones have waited for the disk for a
// millisecond or more, as on a network volume. It does no I/O.
func (s *Store) HasSlowSyncs() bool {
	return s.slowSyncs.Load() >= minSlowSyncs && s.journal.IdleTime() < activeTime
}

package engine

import "strings"

// HasLiveKeys reports whether this node's copy of a database has a key that has not expired, or an element
// that awaits redelivery. Unreadable data counts. stored is the number of values under the database's prefix,
// which matters only if it has no head.
func (s *Store) HasLiveKeys(number int, stored int64) bool {
	h := s.localHead(number, nil)
	if h == nil || len(h.holds) > 0 || h.State == Converting {
		return true
	}
	isCounted := h.State == Ready || h.State == Restoring
	remaining := stored
	if isCounted {
		remaining = h.Keys
	}
	if h.State == Dropping || remaining == 0 {
		return false
	}
	now := s.cfg.Replica.Instant()
	for key, e := range h.entries {
		if strings.HasPrefix(key, Prefix(number)) && !e.isDeleted && now.IsExpired(e.ends) {
			remaining--
		}
	}
	for key, meta := range s.localRecords(Prefix(number)) {
		if meta.Deleted || isCounted && (h.entries[key] != nil || !h.isVisible(meta)) {
			continue
		}
		if !now.IsExpired(meta.Ends) {
			return true
		}
		remaining--
	}
	return remaining > 0
}

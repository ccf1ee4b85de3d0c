package engine

import "strings"

// HasLiveKeys reports whether this node's copy of a database has a key that has not expired, or an element
// that awaits redelivery. Unreadable data counts. stored is the number of values under the database's prefix,
// which matters only if it has no head.
func (s *Store) HasLiveKeys(number int, stored int64) bool {
	h := s.LocalHead(number, nil)
	if h == nil || len(h.Holds) > 0 || h.State == Converting {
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
	for key, e := range h.Entries {
		if strings.HasPrefix(key, Prefix(number)) && !e.IsDeleted && now.IsExpired(e.Ends) {
			remaining--
		}
	}
	for key, meta := range s.LocalRecords(Prefix(number)) {
		if meta.Deleted || isCounted && (h.Entries[key] != nil || !h.IsVisible(meta)) {
			continue
		}
		if !now.IsExpired(meta.Ends) {
			return true
		}
		remaining--
	}
	return remaining > 0
}

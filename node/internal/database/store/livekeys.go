package store

import (
	"strings"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// HasLiveKeys reports whether this node's copy of a database has a key that has not expired, or an element
// that awaits redelivery. Unreadable data counts. stored is the number of values under the database's prefix,
// which matters only if it has no head.
func (s *Store) HasLiveKeys(number int, stored int64) bool {
	h := s.LocalHead(number, nil)
	if h == nil || len(h.Holds) > 0 || h.State == head.Converting {
		return true
	}
	isCounted := h.State == head.Ready || h.State == head.Restoring
	remaining := stored
	if isCounted {
		remaining = h.Keys
	}
	if h.State == head.Dropping || remaining == 0 {
		return false
	}
	now := s.cfg.Replica.Instant()
	for key, e := range h.Entries {
		if strings.HasPrefix(key, head.Prefix(number)) && !e.IsDeleted && now.IsExpired(e.Ends) {
			remaining--
		}
	}
	for key, meta := range s.LocalRecords(head.Prefix(number)) {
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

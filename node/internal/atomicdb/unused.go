package atomicdb

import "github.com/protocol7/snakes/replication"

// HasOnlyEmptyHeads reports whether this node stores nothing but the heads of empty databases. A client's write
// leaves at least an entry in a head or a tombstone.
func (s *Store) HasOnlyEmptyHeads() bool {
	for range s.localRecords("") { // this omits internal keys
		return false
	}
	for key := range s.localRecords(replication.InternalPrefix) {
		if !replication.IsHeadKey(key) {
			return false
		}
		h := s.localHead(numberOfHead(key), nil)
		if h == nil || h.Keys > 0 || len(h.entries) > 0 || len(h.holds) > 0 {
			return false
		}
	}
	return true
}

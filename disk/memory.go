package disk

import "github.com/protocol7/snakes/disk/index"

// IndexMemory returns an estimate of the memory for the index of keys and tombstones. It does no I/O,
// and its cost does not depend on the number of keys.
func (s *Store) IndexMemory() index.Memory { return s.index.Memory() }

// IndexGrowth reports whether a record of key, which must be valid, would add an entry to the index,
// and whether that entry would need more memory than the index has allocated.
func (s *Store) IndexGrowth(key string) (isNew, allocates bool) {
	if _, found := s.index.Find(key); found {
		return false, false
	}
	return true, !s.index.CanReuse(key)
}

package store

import (
	"strings"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// TreeOf returns the prefix of the pages of this node's record of key, or "" if it has none.
func (s *Store) TreeOf(key string) string {
	r, _ := s.LocalRecord(key) // an unreadable record is empty
	return collection.TreeOf(r.ContentType, r.Value)
}

// Garbage returns the prefixes of the pages that belonged to keys with the given prefix, and are waiting to
// be swept.
func (s *Store) Garbage(prefix string) (trees []string) {
	for key, meta := range s.LocalRecords(head.GarbagePrefix) {
		if meta.Deleted {
			continue
		}
		marker, _ := s.LocalRecord(key)
		if tree := string(marker.Value); strings.HasPrefix(tree, replication.PagePrefix+prefix) {
			trees = append(trees, tree)
		}
	}
	return trees
}

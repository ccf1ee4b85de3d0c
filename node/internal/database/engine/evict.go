package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/replication"
)

// DeleteVersions deletes the values with the given versions, and returns their number, even with an error. It
// keeps the keys that have been written since. The keys of databases are deleted in transactions, and
// the others by the coordinator.
func (e *Engine) DeleteVersions(ctx context.Context, entries []replication.Entry) (deleted int, err error) {
	var writeBacks, others []replication.Entry
	for _, listed := range entries {
		if listed.Version.IsWriteBack() {
			writeBacks = append(writeBacks, listed)
		} else {
			others = append(others, listed)
		}
	}
	// The tombstone of a plain value is just above the value, and so below every later write-back.
	// The creation of a database therefore does not have to wait for it.
	if len(others) > 0 {
		if deleted, err = e.cfg.Coordinator.DeleteVersions(ctx, others); err != nil {
			return deleted, err
		}
	}
	slices.SortFunc(writeBacks, func(a, b replication.Entry) int { return strings.Compare(a.Key, b.Key) })
	more, err := e.DeleteListed(ctx, writeBacks, true)
	return deleted + more, err
}

// TreeOf returns the prefix of the pages of this node's record of key, or "" if it has none.
func (s *Store) TreeOf(key string) string {
	r, _ := s.LocalRecord(key) // an unreadable record is empty
	return collection.TreeOf(r.ContentType, r.Value)
}

// Garbage returns the prefixes of the pages that belonged to keys with the given prefix, and are waiting to
// be swept.
func (s *Store) Garbage(prefix string) (trees []string) {
	for key, meta := range s.LocalRecords(GarbagePrefix) {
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

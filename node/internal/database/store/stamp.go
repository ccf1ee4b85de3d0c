package store

import (
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// FirstStamp returns the stamp from which a round on base counts.
func FirstStamp(base *head.Head, replica *replication.Replica) int64 {
	return max(base.Stamp, replica.BoundedTimestamp().Wall)
}

// HighestLocalWall returns the highest wall time among this node's values and tombstones in a database.
func (s *Store) HighestLocalWall(number int) (wall int64) {
	for _, prefix := range head.Prefixes(number) {
		for _, meta := range s.LocalRecords(prefix) {
			wall = max(wall, meta.Version.Wall)
		}
	}
	return wall
}

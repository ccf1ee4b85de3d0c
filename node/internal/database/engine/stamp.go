package engine

import (
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// This file keeps the stamps of a database above the versions of its records (A9). Otherwise a write-back
// would lose against a record of the past, such as a tombstone that a node with a fast clock has written
// before the database was created.

// FirstStamp returns the stamp from which a round on base counts.
func FirstStamp(base *Head, replica *replication.Replica) int64 {
	return max(base.Stamp, replica.BoundedTimestamp().Wall)
}

// HighestLocalWall returns the highest wall time among this node's values and tombstones in a database.
func (s *Store) HighestLocalWall(number int) (wall int64) {
	for _, prefix := range Prefixes(number) {
		for _, meta := range s.LocalRecords(prefix) {
			wall = max(wall, meta.Version.Wall)
		}
	}
	return wall
}

// IsBelow reports whether the write-back of e loses against a record with the given timestamp.
func (e *Entry) IsBelow(t version.Timestamp) bool {
	return version.WriteBackAt(e.Stamp, e.Cause).Compare(t) < 0
}

// restampBlocked writes the entries whose write-backs have lost once more, with a stamp above the winners.
func (r *round) restampBlocked() {
	var tx *Tx
	for key, winner := range r.writeBacks.blockedIn(r.base) {
		if tx == nil {
			tx = r.begin(&Transaction{isInternal: true})
		}
		it := tx.load(key)
		cause := it.cause
		tx.write(it, it.Value)
		it.cause = cause
		r.newest = max(r.newest, winner.Wall)
	}
	if tx != nil {
		tx.finish()
	}
}

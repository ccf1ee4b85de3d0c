package engine

// This file keeps the stamps of a database above the versions of its records (A9). Otherwise a write-back
// would lose against a record of the past, such as a tombstone that a node with a fast clock has written
// before the database was created.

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

package engine

import (
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// Applications clear a cache with one DEL of all its keys. A delete needs a value only to find its pages, so it frees
// the value immediately, and does not read it at all if a preload has shown that it has no pages.

// maxDiskTime is how long a transaction may read files in the lane before its deleted values count towards the limit
// on reads. That limit then bounds how long the other clients wait.
const maxDiskTime = time.Second

// Delete deletes a key together with its holds, and reports whether it existed.
func (tx *Tx) Delete(key string) (existed bool) {
	tx.authorize(Policy.CheckWrite, key)
	r := tx.round
	before := len(tx.read)
	it := tx.loadToDelete(key)
	if len(tx.read) > before && r.forgetRecord(key) {
		tx.freedBytes += it.size
	}
	existed = tx.expire(it).Exists
	if existed {
		tx.write(it, Value{})
		tx.changesHead = true
	}
	it.recorded = recordedValue{}
	r.cache.measure(it)
	tx.dropHolds(key)
	return existed
}

// loadToDelete is load, except that the item may lack its content.
func (tx *Tx) loadToDelete(key string) *item {
	r := tx.round
	meta, isPreloaded := tx.transaction.preloaded[key]
	if !isPreloaded || !r.wouldRead(key, meta) {
		return tx.load(key)
	}
	tx.checkPace()
	r.noteVersion(meta.Version)
	if !r.coverage.covers(key) {
		r.unconfirmed = append(r.unconfirmed, replication.KeyVersion{Key: key, Version: meta.Version})
	}
	it := &item{key: key, stamp: meta.Version.Wall, isUnreadable: true}
	it.Value = Value{Exists: true, Ends: meta.Ends}
	r.cache.add(it)
	it.size = meta.Size
	return tx.noteRead(it)
}

// wouldRead reports whether load would take the value of key from a live local record with the given metadata.
func (r *round) wouldRead(key string, meta replication.Meta) bool {
	_, hasRecord := r.records[key]
	it := r.cache.items[key]
	if hasRecord || it != nil && it.epoch == r.cache.epoch || r.base.Entries[key] != nil {
		return false
	}
	local, err := r.cfg.Replica.Store.Lookup(key)
	return err == nil && local == meta && r.pass.next.IsVisible(meta) && r.stalePasses < maxStalePasses
}

// forgetRecord frees the round's copy of a record. It returns false if a further pass would need that copy, because
// this node lacks the record or confirms each read separately.
func (r *round) forgetRecord(key string) bool {
	stored, found := r.records[key]
	if !found {
		return true
	}
	local, err := r.cfg.Replica.Store.Lookup(key)
	if err != nil || local != stored.Meta() || r.stalePasses >= maxStalePasses {
		return false
	}
	delete(r.records, key)
	return true
}

// chargeDiskTime accounts for a file that the transaction has read in the lane.
func (tx *Tx) chargeDiskTime(took time.Duration) {
	tx.diskTime += took
	limit := tx.raiseLimit(tx.round.maxRead)
	if tx.diskTime > maxDiskTime && tx.freedBytes > 0 && tx.readBytes > limit && !tx.transaction.isInternal {
		tx.Abort(errkind.Errorf(errkind.ErrTransactionSize,
			"On this node, a transaction or script that has waited for the disk for %v may read and delete at most "+
				"%d bytes. Nothing was written. Pass the keys as arguments, or delete fewer at a time.",
			maxDiskTime, limit))
	}
}

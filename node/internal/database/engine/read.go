package engine

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxConfirmTime is how long a client's transaction may confirm records one at a time, which a node that is
	// catching up has to do. The other clients of the database wait meanwhile.
	maxConfirmTime = time.Second
	// finishTime is the time that a round needs to finish after it has rejected a slow transaction.
	finishTime = 500 * time.Millisecond
)

// load returns the item of a key, whether or not its value has expired.
func (tx *Tx) load(key string) *item {
	tx.checkPace()
	r := tx.round
	it := r.cache.items[key]
	if it == nil || it.epoch != r.cache.epoch || it.isUnreadable {
		it = r.newItem(tx.readRecord(key), it)
		r.cache.add(it)
		r.loadedBytes += it.size
	}
	return tx.noteRead(it)
}

// noteRead accounts for an item unless the transaction has used it before, and returns it.
func (tx *Tx) noteRead(it *item) *item {
	if it.readBy == tx.serial {
		return it
	}
	it.readBy = tx.serial
	it.isRecent = true
	tx.read = append(tx.read, it)
	tx.largestRead = max(tx.largestRead, it.size)
	tx.chargeRead(it.size + head.EntryOverhead)
	if len(tx.read) > exclusiveKeyLimit && tx.round.isExclusive {
		tx.Abort(errkind.Errorf(errkind.ErrTransactionSize,
			"A command, transaction or script may use at most %d keys and pages. Nothing was written.",
			exclusiveKeyLimit))
	}
	return it
}

func (tx *Tx) chargeRead(bytes int64) {
	tx.readBytes += bytes
	tx.checkRead(tx.readBytes - tx.freedBytes)
}

// ChargeMembers accounts for the memory of the members that the caller has just decoded from the value of key.
// They have a limit of their own, of which one value uses at most half, so that every value remains usable.
func (tx *Tx) ChargeMembers(key string, bytes int64) {
	r := tx.round
	r.cache.measure(tx.load(key))
	r.loadedBytes += bytes
	tx.memberBytes += min(bytes, r.maxRead/2)
	tx.checkRead(tx.memberBytes)
}

func (tx *Tx) checkRead(total int64) {
	if total > maxDirectBytes {
		tx.requireLane()
	}
	limit := tx.raiseLimit(tx.round.maxRead)
	if total > limit && !tx.transaction.isInternal && (total-tx.replyBytes > limit || !tx.mayBecomeExclusive()) {
		tx.Abort(errkind.Errorf(errkind.ErrTransactionSize,
			"On this node, a command, transaction or script may read at most %d bytes. Nothing was written. "+
				"Use smaller ranges, or the SCAN commands.", limit))
	}
	if total > largeRound {
		tx.reserveMemory()
	}
}

// newItem returns the item for a record. It keeps the decoded form of stale, which may be nil, if the value
// is the same.
func (r *round) newItem(stored record, stale *item) *item {
	it := &item{key: stored.Key}
	if stored.Version.IsWriteBack() {
		it.stamp = stored.Version.Wall
		it.cause = stored.Version.Cause()
	}
	if !r.pass.next.IsVisible(stored.Meta()) {
		it.isHidden = !stored.Deleted && !stored.Version.IsZero()
		return it
	}
	it.isUnreadable = r.unreadable[it.key]
	if stale != nil && !stale.isUnreadable && stale.ContentType == stored.ContentType &&
		bytes.Equal(stale.Bytes, stored.Value) {
		it.Value = stale.Value
	} else if r.base.Entries[it.key] != nil {
		it.Bytes = bytes.Clone(stored.Value) // it would keep the whole head in memory
	} else {
		it.Bytes = stored.Value
	}
	it.Exists = true
	it.ContentType = stored.ContentType
	it.Ends = stored.Ends
	it.size = int64(len(it.Bytes))
	it.tree = collection.TreeOf(it.ContentType, it.Bytes)
	return it
}

// readRecord returns the entry of a key in the base, or else its record. That is normally the local one,
// which the round confirms after the pass.
func (tx *Tx) readRecord(key string) record {
	switch e := tx.base.Entries[key]; {
	case e == nil:
		return tx.readStored(key)
	case e.LacksValue():
		return tx.readOmitted(key, e)
	default:
		return e.Record(key)
	}
}

// readStored is readRecord without the entries.
func (tx *Tx) readStored(key string) record {
	r := tx.round
	if stored, found := r.records[key]; found {
		return stored
	}
	local, isReadable := tx.readLocal(key)
	if r.cfg.Replica.IsStray(key, local.Meta()) {
		local = record{Key: key}
		isReadable = false
	}
	if !local.Version.IsZero() { // a script can name very many missing keys, and those are cheap to look up again
		r.noteRecord(local)
	}
	if isReadable && r.coverage.covers(key) {
		return local
	}
	known := replication.KeyVersion{Key: key, Version: local.Version}
	if isReadable && r.stalePasses < maxStalePasses {
		r.unconfirmed = append(r.unconfirmed, known)
		return local
	}
	tx.requireLane()
	if replication.TimeLeft(r.ctx) < finishTime ||
		tx.confirmTime > maxConfirmTime && !tx.transaction.isInternal {
		tx.Abort(store.ErrContended)
	}
	r.noteRecord(local)
	began := time.Now()
	differing, _, err := r.cfg.Coordinator.Confirm(r.ctx, []replication.KeyVersion{known}, 0)
	if store.IsDamage(err) {
		err = r.noteUnreadable(key)
	}
	tx.confirmTime += time.Since(began)
	if err != nil {
		tx.Abort(roundFailure{err})
	}
	for _, stored := range differing {
		r.noteRecord(stored)
	}
	return r.records[key]
}

func (r *round) noteRecord(stored record) {
	if !r.isDirect { // a direct read has only one pass
		r.records[stored.Key] = stored
	}
	r.noteVersion(stored.Version)
}

func (r *round) noteVersion(v version.Version) {
	r.newest = max(r.newest, v.Wall)
	if v.IsWriteBack() && v.Wall > r.base.Stamp {
		r.hasSeenNewer = true
	}
}

// confirm compares the local records that were read with those of a majority, and replaces the stale ones.
//
// The pass has checked its limits only against the local values, so confirm fetches no more than the round may hold.
// The next pass reads the remaining keys again, unless the fetched values make it stop earlier.
func (r *round) confirm() (isCurrent bool, _ error) {
	if len(r.unconfirmed) == 0 {
		return true, nil
	}
	unconfirmed := r.unconfirmed
	r.unconfirmed = nil
	maxBytes := int64(largeRound)
	if r.memory.hasSlot {
		maxBytes = r.maxRead
	}
	differing, remaining, err := r.cfg.Coordinator.Confirm(r.ctx, unconfirmed, maxBytes)
	if store.IsDamage(err) { // the next pass confirms each key separately, to find the corrupt ones
		remaining = unconfirmed
		r.stalePasses = maxStalePasses
		err = nil
	}
	for _, known := range remaining {
		delete(r.records, known.Key)
		r.cache.remove(known.Key)
	}
	for _, stored := range differing {
		r.noteRecord(stored)
		r.cache.remove(stored.Key)
	}
	return len(differing)+len(remaining) == 0, err
}

// List returns a page of the keys in span, which must be within the database. The entries have only their
// keys, and there may be more than span.Limit. Each call takes a round trip. It leaves the deletion of expired keys to
// maintenance, which pauses between its batches.
func (tx *Tx) List(span replication.Span) replication.Listing {
	tx.requireLane()
	tx.authorize(Policy.CheckRead, span.Prefix)
	r := tx.round
	page, err := r.cfg.Coordinator.ListStored(r.ctx, span, replication.LevelQuorum)
	if err != nil {
		tx.Abort(roundFailure{err})
	}
	r.pass.writes = true // a listing has no tombstones, so only a commit shows that no newer head has affected it
	exists := make(map[string]bool)
	note := func(key string, isLive bool, ends int64) {
		if strings.HasPrefix(key, span.Prefix) && key > span.After && (page.Next == "" || key <= page.Next) {
			exists[key] = isLive && !tx.now.CanExpire(ends) && (!tx.now.IsExpired(ends) || tx.Get(key).Exists)
		}
	}
	for _, e := range page.Keys {
		note(e.Key, r.pass.next.IsVisible(e.Meta), e.Ends)
	}
	for key, e := range r.base.Entries {
		note(key, !e.IsDeleted, e.Ends)
	}
	for _, it := range r.pass.dirty {
		note(it.key, it.Exists, it.Ends)
	}
	page.Keys = nil
	for _, key := range slices.Sorted(maps.Keys(exists)) {
		if exists[key] {
			tx.chargeRead(int64(len(key)) + head.EntryOverhead)
			page.Keys = append(page.Keys, replication.Entry{Key: key})
		} else {
			tx.skippedBytes += int64(len(key)) + head.EntryOverhead
		}
	}
	return page
}

// noteUnreadable adds the metadata of a key whose confirmation has failed with damage to the round. Such a key
// can still be replaced and deleted, because its metadata is in the index.
func (r *round) noteUnreadable(key string) error {
	span := replication.Span{Prefix: key, Limit: 1}
	page, err := r.cfg.Coordinator.ListStored(r.ctx, span, replication.LevelQuorum)
	if err != nil {
		return err
	}
	r.hasSeenNewer = true // a listing has no tombstones
	if len(page.Keys) == 0 || page.Keys[0].Key != key {
		r.noteRecord(record{Key: key, Deleted: true})
		return nil
	}
	r.noteRecord(record{Key: key, Version: page.Keys[0].Version, Ends: page.Keys[0].Ends})
	r.setUnreadable(key, true)
	return nil
}

func (r *round) setUnreadable(key string, isUnreadable bool) {
	if r.unreadable == nil {
		r.unreadable = make(map[string]bool)
	}
	r.unreadable[key] = isUnreadable
}

func errUnreadableKey(key string) error {
	return errkind.Errorf(errkind.ErrDatabaseBusy,
		"The record %s is corrupt, and too few members have a readable copy. Nothing was written. "+
			"Start all members and retry. If that fails, replace or delete the key, or restore the database.", key)
}

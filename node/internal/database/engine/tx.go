package engine

import (
	"slices"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Decoded is the form of a value that commands work on.
type Decoded interface {
	// Encode returns the bytes to store, and Size their approximate length.
	Encode() []byte
	Size() int64
}

// memberHolder is a Decoded whose members can take many times the memory of their encoding.
type memberHolder interface{ MemberBytes() int64 }

// Value is the value of a key. The zero Value is a missing key.
type Value struct {
	Exists      bool
	ContentType string
	// Ends is the expiry time, as in replication.Record.
	Ends int64
	// Bytes must not be modified. It is out of date if Decoded has been changed in this round.
	Bytes []byte
	// Decoded may be nil. It is kept for later transactions, and encoded once per round.
	Decoded Decoded
}

// Encode returns the current bytes of the value.
func (v *Value) Encode() []byte {
	if v.Decoded != nil {
		return v.Decoded.Encode()
	}
	return v.Bytes
}

// Tx is one run of a transaction. Its methods abort the transaction with a panic if it exceeds a limit or the
// scope of its policy, or if a record cannot be read. All keys must belong to the database.
type Tx struct {
	// head is the state that the transaction sees and changes. base is the committed head that precedes it.
	head, base *head.Head
	cfg        *config

	round       *round
	transaction *Transaction
	serial      uint64
	now         replication.Instant
	began       time.Duration // see roundClock.elapsed

	read, written         []*item
	readBytes, writeBytes int64
	largestRead           int64         // the size of the largest value or page in read
	replyBytes            int64         // see NoteReply
	freedBytes            int64         // the part of readBytes that Delete has freed
	skippedBytes          int64         // of the dead keys that List has skipped, which count toward no limit
	diskTime              time.Duration // see maxDiskTime
	preloadCheck          *bool         // the result of needsPreload, or nil
	memberBytes           int64         // see ChargeMembers
	confirmTime           time.Duration // see maxConfirmTime
	uses                  int           // see checkPace
	// growth is the disk space that the writes add, and created holds their new keys.
	growth  int64
	created []string
	// removalGrowth is the part of growth that removals have caused.
	removalGrowth               int64
	isRemoval, isPush, isWorker bool
	// changesHead is set if the transaction has an effect other than expiry.
	changesHead bool
}

func (r *round) begin(t *Transaction) *Tx { return r.beginIn(new(Tx), t) }

// beginIn is like begin, but reuses the memory of a run that has finished.
func (r *round) beginIn(tx *Tx, t *Transaction) *Tx {
	r.cache.serial++
	now := r.instant()
	*tx = Tx{
		head: r.pass.next, base: r.base, cfg: r.cfg,
		round: r, transaction: t, serial: r.cache.serial, now: now, began: r.elapsed,
		read: tx.read[:0], written: tx.written[:0],
	}
	r.cache.tx = tx
	return tx
}

// Get returns the value of a key. The caller may set Decoded. If it modifies the decoded value, it must call
// Put.
func (tx *Tx) Get(key string) *Value {
	it := tx.get(key)
	if it.isUnreadable {
		tx.Abort(errUnreadableKey(key))
	}
	if tx.now.IsUnverifiable(it.Ends) && !tx.transaction.usesOwnClock {
		tx.Abort(replication.ErrClusterTimeUnknown)
	}
	return &it.Value
}

// GetToReplace is Get for a caller that replaces or deletes the key whatever its content is. If the record is
// corrupt, the result is an empty value.
func (tx *Tx) GetToReplace(key string) *Value { return &tx.get(key).Value }

// get returns the item of a key, which it deletes if it has expired.
func (tx *Tx) get(key string) *item {
	tx.authorize(Policy.CheckRead, key)
	return tx.expire(tx.load(key))
}

// expire deletes an item if it has expired, and returns it.
func (tx *Tx) expire(it *item) *item {
	if it.Ends == 0 {
		return it
	}
	switch {
	case tx.now.IsInDoubt(it.Ends):
		tx.Abort(replication.ErrClusterTimeUnknown)
	case tx.now.CanExpire(it.Ends):
		tx.write(it, Value{})
		it.cause = version.ByExpiry
		tx.dropHolds(it.key)
	case tx.now.IsExpired(it.Ends) && !tx.transaction.hasWaited:
		// The clocks of other members may not have reached the expiry time.
		tx.Abort(postponement(max(time.Millisecond, tx.now.ExpiryWait(it.Ends))))
	}
	return it
}

func (tx *Tx) requireTime() {
	if _, isKnown := tx.cfg.Replica.ClusterTime(); !isKnown {
		tx.Abort(replication.ErrClusterTimeUnknown)
	}
}

// Put replaces the value of a key, or deletes the key if v does not exist.
func (tx *Tx) Put(key string, v Value) {
	tx.authorize(Policy.CheckWrite, key)
	it := tx.load(key)
	if v.Ends != 0 && v.Ends != it.Ends {
		tx.requireTime()
	}
	if v.Exists || it.Exists {
		tx.write(it, v)
		tx.changesHead = true
	}
}

// Rename moves an existing value, with its pages and holds, to another key.
func (tx *Tx) Rename(from, to string) {
	v := *tx.Get(from)
	tx.Delete(to)
	tx.Put(from, Value{})
	tx.load(from).cause = version.ByRename
	tx.Put(to, v)
	tx.head.Holds.Rename(from, to)
}

// overwrite writes an internal key without reading it.
func (tx *Tx) overwrite(key string, v Value) {
	c := tx.round.cache
	it := c.items[key]
	if it == nil || it.epoch != c.epoch {
		it = &item{key: key}
		c.add(it)
	}
	tx.write(it, v)
}

func (tx *Tx) write(it *item, v Value) {
	tx.requireLane()
	if it.Exists && !v.Exists {
		tx.dropName(it.key)
	}
	r := tx.round
	size := int64(len(v.Bytes))
	if v.Decoded != nil {
		size = v.Decoded.Size()
	}
	overhead := int64(len(it.key)) + head.EntryOverhead
	if !it.isDirty {
		it.isDirty = true
		it.recorded = tx.findRecorded(it)
		r.pass.dirty = append(r.pass.dirty, it)
		r.pass.headBytes += it.size + overhead
	}
	if it.writtenBy != tx.serial {
		it.writtenBy = tx.serial
		tx.written = append(tx.written, it)
		tx.writeBytes += it.size + overhead
	}
	r.pass.headBytes += size - it.size
	tx.writeBytes += size - it.size
	tx.countUsage(it, v.Exists, size)
	it.Value = v
	it.size = size
	it.cause = version.ByClient
	it.isHidden = false
	it.isUnreadable = false
	if limit := tx.raiseLimit(r.maxWrite); tx.writeBytes > limit && !tx.transaction.isInternal {
		tx.Abort(errkind.Errorf(errkind.ErrTransactionSize,
			"A command, transaction or script may write at most %d bytes. Nothing was written. "+
				"Split it into smaller ones.", limit))
	}
	if tx.writeBytes > largeRound {
		tx.reserveMemory()
	}
}

// countUsage accounts for the keys and the disk space of a write that is about to replace the value of it.
func (tx *Tx) countUsage(it *item, exists bool, size int64) {
	var keys, growth int64
	if it.Exists {
		keys--
		growth -= disk.FileBytes(it.key, it.size)
	}
	if exists {
		keys++
		growth += disk.FileBytes(it.key, size)
	}
	if keys > 0 {
		tx.created = append(tx.created, it.key)
	}
	if !replication.IsInternalKey(it.key) {
		tx.head.Keys += keys
	}
	it.growth += growth
	tx.growth += growth
	for i := range tx.round.pass.scopes {
		tx.round.pass.scopes[i].count(it.key, growth)
	}
}

// finish gives the writes their stamp.
func (tx *Tx) finish() {
	r := tx.round
	if len(tx.written) == 0 && !tx.changesHead {
		return
	}
	r.pass.writes = true
	r.pass.growth += tx.growth
	r.pass.next.Stamp = max(r.pass.next.Stamp, r.newest) + 1
	if tx.changesHead {
		tx.transaction.Stamp = r.pass.next.Stamp
	}
	for _, it := range tx.written {
		it.stamp = r.pass.next.Stamp
		r.pass.serving.noteWrite(it.key)
	}
}

// control returns the state of the database for a transaction that changes it.
func (tx *Tx) control() *head.Control {
	tx.requireLane()
	tx.changesHead = true
	return &tx.head.Control
}

// Settings returns the settings of the database.
func (tx *Tx) Settings() head.Settings { return tx.head.Settings }

// Len returns the number of keys. An expired value counts until it has been deleted.
func (tx *Tx) Len() int64 {
	tx.requireLane()
	tx.authorize(Policy.CheckRead, tx.round.prefix)
	return tx.head.Keys
}

// Flush deletes all keys in constant time. Their records are removed in the background.
func (tx *Tx) Flush() {
	tx.requireLane()
	r := tx.round
	tx.authorize(checkFlush, r.prefix)
	// Entries get tombstones, because their write-backs could arrive after the records have been listed.
	for key, e := range r.base.Entries {
		if !e.IsDeleted {
			tx.overwrite(key, Value{})
		}
	}
	r.cache.epoch++
	for _, it := range slices.Clone(r.pass.dirty) {
		it.epoch = r.cache.epoch
		it.tree = ""
		tx.write(it, Value{})
	}
	r.pass.trees = nil
	r.pass.next.Holds = nil
	c := tx.control()
	c.Floor = r.pass.next.Stamp
	c.Keys = 0
	r.pass.serving.noteFlush()
}

// Watch is the state of a key at some time.
type Watch struct {
	key    string
	exists bool
	stamp  int64 // of the key
	asOf   int64 // the stamp of the database
}

// Watch returns the current state of a key.
func (tx *Tx) Watch(key string) Watch {
	exists := tx.Get(key).Exists
	it := tx.load(key)
	r := tx.round
	w := Watch{key: key, exists: exists, stamp: it.stamp, asOf: max(r.base.Stamp, it.stamp)}
	// The stamp of the item reveals a later deletion even after the tombstone has been purged.
	it.watchedUntil = r.began.Add(watchTime).UnixMilli()

	if it.isHidden { // otherwise the sweep's tombstone would look like a client's write
		tx.write(it, Value{})
	}
	if it.writtenBy == tx.serial { // it has just got a tombstone
		tx.finish()
		tx.written = nil
		w.asOf = it.stamp
	}
	return w
}

// HasChanged reports whether a key has been written, flushed or has expired since w. A missing key that was
// created and deleted counts as unchanged once its tombstone has been collected.
func (tx *Tx) HasChanged(w Watch) bool {
	exists := tx.Get(w.key).Exists
	stamp := tx.load(w.key).stamp
	if exists || w.exists {
		return exists != w.exists || stamp != w.stamp
	}
	return stamp > w.asOf
}

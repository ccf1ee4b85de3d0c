package atomicdb

import (
	"strings"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

// maxRemovalGrowth is the disk space that a removal may add when space has run out. A worker that takes a job
// also writes a lock, a result and an event.
const maxRemovalGrowth = 256 << 10

// NoteRemoval records that the transaction has removed a member of a collection. It may then use a little
// space even if the disk, the quota or the index is full, so that workers can drain a queue.
//
// growth is the space that the removal itself has added, which is allowed unless the disk is full. A large
// removal copies the remaining members to a new tree, and the old one is freed later.
func (tx *Tx) NoteRemoval(growth int64) {
	tx.isRemoval = true
	tx.removalGrowth += max(0, growth)
}

// Growth returns the disk space that the writes of the transaction have added so far.
func (tx *Tx) Growth() int64 { return tx.growth }

// checkSpace returns an error if there is no space for the writes. Heads and write-backs may use the headroom
// of a disk, so this is the only check.
func (tx *Tx) checkSpace() error {
	if tx.transaction.isInternal || !tx.changesHead {
		return nil
	}
	return tx.checkGrowth()
}

// checkGrowth is checkSpace for any transaction.
func (tx *Tx) checkGrowth() error {
	err := tx.admit(tx.isRemoval && tx.growth-tx.removalGrowth <= maxRemovalGrowth)
	if err != nil && tx.spendCredit() {
		return tx.admit(true)
	}
	return err
}

// admit checks the writes against the index, the disk and the quota. A removal may use their reserves.
func (tx *Tx) admit(isRemoval bool) error {
	r := tx.round
	t := tx.transaction
	for _, key := range tx.created {
		if isRemoval && !replication.IsInternalKey(key) {
			key = replication.InternalPrefix + key // internal tombstones may use the reserve of the index
		}
		if err := r.cfg.Replica.Admit(key, isRemoval); err != nil {
			return err
		}
	}
	if tx.growth <= 0 {
		return nil
	}
	// The headroom of a disk is small. Entries that do not fit stay in the head, which must keep space for deletes.
	fitsHeadroom := isRemoval && tx.growth <= maxRemovalGrowth && (tx.isRemoval || r.headBytes < maxHeadBytes/2)
	if err := r.cfg.Coordinator.Writable(); err != nil && !fitsHeadroom && isOutOfSpace(err) {
		return err
	}
	if t.Policy == nil {
		return nil
	}
	return t.Policy.CheckGrowth(tx.growth, tx.unstoredGrowth(), isRemoval)
}

// scopeGrowth is the disk space that the entries and the writes of a pass add to the keys with a prefix.
type scopeGrowth struct {
	prefix string
	bytes  int64
}

func (s *scopeGrowth) count(key string, growth int64) {
	if strings.HasPrefix(strings.TrimPrefix(key, replication.PagePrefix), s.prefix) {
		s.bytes += growth
	}
}

// unstoredGrowth returns the disk space that earlier transactions will add to the scope of the quota.
func (tx *Tx) unstoredGrowth() int64 {
	r := tx.round
	prefix, isLimited := tx.transaction.Policy.Scope()
	if !isLimited || len(prefix) <= len(r.prefix) {
		return r.growth
	}
	for _, s := range r.scopes {
		if s.prefix == prefix {
			return s.bytes - tx.growth
		}
	}
	s := scopeGrowth{prefix: prefix}
	for key, e := range r.base.entries {
		if !r.writeBacks.isStored(key, e) {
			s.count(key, e.growth)
		}
	}
	for _, it := range r.dirty {
		s.count(it.key, it.growth)
	}
	r.scopes = append(r.scopes, s)
	return s.bytes - tx.growth
}

func isOutOfSpace(err error) bool { return errkind.Of(err).Class == errkind.NoSpace }

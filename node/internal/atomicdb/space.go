package atomicdb

import (
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

// maxRemovalGrowth is the disk space that a removal may add when space has run out. A worker that takes a job
// also writes a lock, a result and an event.
const maxRemovalGrowth = 256 << 10

// Quota is the size limit of a token. See access.Policy.
type Quota interface {
	CheckGrowth(growth, unstored int64, isRemoval bool) error
}

// NoteRemoval records that the transaction has removed a member of a collection. It may then use a little
// space even if the disk, the quota or the index is full, so that workers can drain a queue.
func (tx *Tx) NoteRemoval() { tx.isRemoval = true }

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
	r := tx.round
	t := tx.transaction
	isRemoval := tx.isRemoval && tx.growth <= maxRemovalGrowth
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
	if err := r.cfg.Coordinator.Writable(); err != nil && !isRemoval && isOutOfSpace(err) {
		return err
	}
	if t.Quota == nil {
		return nil
	}
	return t.Quota.CheckGrowth(tx.growth, r.growth, isRemoval)
}

func isOutOfSpace(err error) bool { return errkind.Of(err).Class == errkind.NoSpace }

package engine

import (
	"strings"

	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// When the disk, the index or a size limit is exhausted, a transaction can add data only from an allowance. Removing
// members from a collection earns one, see earned. The transaction spends it itself, except that a pop, which cannot
// record its job, shares it with its scope. Allowances are paid from reserves, which bound them, see admit.

// NoteRemoval records that the transaction has removed members from a collection, and has earned an allowance.
//
// growth is the space that the removal itself has added, which is not deducted. A large removal copies the
// remaining members to a new tree, and the old one is freed later.
func (tx *Tx) NoteRemoval(growth int64) {
	tx.isRemoval = true
	tx.removalGrowth += max(0, growth)
}

// NotePush records that the transaction has added to a list. It then cannot use the shared allowance, which
// producers would otherwise take from the workers.
func (tx *Tx) NotePush() { tx.isPush = true }

// NoteWorker records that the transaction has written a key with which a known worker registers. It then has an
// allowance even before the first pop.
func (tx *Tx) NoteWorker() { tx.isWorker = true }

// ShareAllowance passes the allowance of a transaction that has only popped a job to the clients of its scope.
func (tx *Tx) ShareAllowance() {
	tx.requireLane()
	switch t := tx.transaction; {
	case t.isRemote: // a write that lacks space here is handed back to the node of the client
		t.earned += tx.earned()
	case t.Policy != nil:
		scope, _ := t.Policy.Scope()
		tx.round.allowances.add(scope, tx.earned())
	}
}

// earned returns the size of the allowance for a removal.
func (tx *Tx) earned() int64 { return baseAllowance + tx.readBytes }

// Growth returns the disk space that the writes of the transaction have added so far.
func (tx *Tx) Growth() int64 { return tx.growth }

// checkSpace returns an error if there is no space for the writes. Heads and write-backs may use the headroom
// of a disk, so this is the only check.
func (tx *Tx) checkSpace() error {
	if err := tx.round.commitErr; err != nil && tx.needsCommit() {
		return err
	}
	if tx.transaction.isInternal || !tx.changesHead {
		return nil
	}
	return tx.checkGrowth()
}

// checkGrowth is checkSpace for any transaction.
func (tx *Tx) checkGrowth() error {
	if tx.isRemoval && tx.growth-tx.removalGrowth <= tx.earned() {
		return tx.admit(true)
	}
	err := tx.admit(false)
	if err == nil || tx.isPush || tx.transaction.Policy == nil {
		return err
	}
	scope, _ := tx.transaction.Policy.Scope()
	cost := max(tx.growth, itemOverhead*int64(len(tx.created))) // new keys need memory even without growth
	if !tx.round.allowances.spend(scope, cost, tx.isWorker) {
		return err
	}
	return tx.admit(true)
}

// admit checks the writes against the index, the disk and the size limit, or against their reserves.
func (tx *Tx) admit(usesReserve bool) error {
	r := tx.round
	t := tx.transaction
	for _, key := range tx.created {
		if usesReserve && !replication.IsInternalKey(key) {
			key = replication.InternalPrefix + key // internal tombstones may use the reserve of the index
		}
		if err := r.cfg.Replica.Admit(key, usesReserve); err != nil {
			return err
		}
	}
	if tx.growth <= 0 {
		return nil
	}
	// The headroom of a disk is small. Entries that do not fit stay in the head, which must keep space for deletes.
	fitsHeadroom := usesReserve && tx.growth <= baseAllowance && (tx.isRemoval || r.pass.headBytes < MaxHeadBytes/2)
	if err := r.cfg.Coordinator.Writable(); err != nil && !fitsHeadroom && store.IsOutOfSpace(err) {
		return err
	}
	if t.Policy == nil {
		return nil
	}
	return t.Policy.CheckGrowth(tx.growth, tx.unstoredGrowth(), usesReserve)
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
		return r.pass.growth
	}
	for _, s := range r.pass.scopes {
		if s.prefix == prefix {
			return s.bytes - tx.growth
		}
	}
	s := scopeGrowth{prefix: prefix}
	for key, e := range r.base.Entries {
		if !e.IsStored {
			s.count(key, e.Growth)
		}
	}
	for _, it := range r.pass.dirty {
		s.count(it.key, it.growth)
	}
	r.pass.scopes = append(r.pass.scopes, s)
	return s.bytes - tx.growth
}

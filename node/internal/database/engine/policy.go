package engine

import "github.com/protocol7/snakes/replication"

// Policy is the scope and the size limit of a client. See access.Policy.
type Policy interface {
	CheckRead(key string) error
	CheckWrite(key string) error
	NarrowWrite(prefix string) (string, error)
	CheckGrowth(growth, unstored int64, usesReserve bool) error
	Scope() (prefix string, isLimited bool)
	CountKey(key string, isWrite bool)
}

// authorize aborts the transaction unless its policy passes check, for a key or for all keys with a prefix. Every
// exported method of Tx that reveals or changes keys calls it.
func (tx *Tx) authorize(check func(Policy, string) error, key string) {
	if policy := tx.transaction.Policy; policy != nil {
		if err := check(policy, key); err != nil {
			tx.Abort(err)
		}
	}
}

// checkFlush returns an error unless policy allows deleting all keys with a prefix.
func checkFlush(policy Policy, prefix string) error {
	if _, err := policy.NarrowWrite(prefix); err != nil {
		return err
	}
	return policy.CheckWrite(prefix)
}

// countKeys passes the keys of a transaction's first run to the sampling of the busiest keys. As for a plain
// key, a write that changes nothing still counts as one.
func (tx *Tx) countKeys() {
	t := tx.transaction
	if t.Policy == nil || t.isCounted || isMiss(t.Err) {
		return
	}
	t.isCounted = true
	isNoOp := !t.ReadOnly && len(tx.written) == 0
	for _, it := range tx.read {
		if !replication.IsInternalKey(it.key) {
			t.Policy.CountKey(it.key, isNoOp || it.writtenBy == tx.serial)
		}
	}
}

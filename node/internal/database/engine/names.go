package engine

import (
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/longname"
)

// This file keeps the whole names of shortened keys. Package longname describes their records.

// KeepName stores the whole name of a shortened key, if the key exists and the transaction may write it. A
// removal stores nothing, because it must succeed without disk space.
func (tx *Tx) KeepName(key, name string) {
	tx.authorize(Policy.CheckRead, key)
	policy := tx.transaction.Policy
	if tx.isRemoval && len(tx.created) == 0 || policy != nil && policy.CheckWrite(key) != nil || !tx.load(key).Exists {
		return
	}
	recordKey, _ := longname.RecordKey(key)
	if it := tx.load(recordKey); string(it.Bytes) != name {
		tx.write(it, Value{Exists: true, ContentType: head.BinaryType, Bytes: []byte(name)})
	}
}

// dropName is called when key is deleted.
func (tx *Tx) dropName(key string) {
	if recordKey, isShortened := longname.RecordKey(key); isShortened {
		tx.overwrite(recordKey, Value{})
	}
}

// Name returns the decoded form of a key, or its whole name if it is shortened and has a name record.
func (tx *Tx) Name(key string) string {
	tx.authorize(Policy.CheckRead, key)
	var stored []byte
	if recordKey, isShortened := longname.RecordKey(key); isShortened {
		it := tx.load(recordKey)
		if it.isUnreadable {
			tx.Abort(errUnreadableKey(key))
		}
		stored = it.Bytes
	}
	return longname.Name(key, stored)
}

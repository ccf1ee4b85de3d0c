package atomicdb

import (
	"context"
	"errors"

	"github.com/protocol7/snakes/node/internal/longname"
	"github.com/protocol7/snakes/replication"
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
		tx.write(it, Value{Exists: true, ContentType: binaryType, Bytes: []byte(name)})
	}
}

// dropName is called when key is deleted.
func (tx *Tx) dropName(key string) {
	if recordKey, isShortened := longname.RecordKey(key); isShortened {
		tx.overwrite(recordKey, Value{})
	}
}

// Name returns the decoded form of a key, or its whole name if it is shortened and that is known.
func (tx *Tx) Name(key string) string {
	tx.authorize(Policy.CheckRead, key)
	var stored []byte
	if recordKey, isShortened := longname.RecordKey(key); isShortened {
		stored = tx.load(recordKey).Bytes
	}
	return longname.Name(key, stored)
}

// Name is like Tx.Name for a key of any database that has just been listed. d may be nil.
func (d *Databases) Name(ctx context.Context, key string, l level) (string, error) {
	recordKey, isShortened := longname.RecordKey(key)
	if !isShortened {
		return longname.Name(key, nil), nil
	}
	if isAtomic, err := d.IsAtomic(ctx, NumberOf(key), l); !isAtomic {
		return longname.Name(key, nil), err
	}
	stored, _ := d.readLocal(recordKey)
	if len(stored.Value) > 0 {
		return longname.Name(key, stored.Value), nil
	}
	stored, _, err := d.cfg.Coordinator.Get(ctx, recordKey, l)
	if errors.Is(err, replication.ErrNotFound) || isDamage(err) {
		err = nil
	}
	return longname.Name(key, stored.Value), err
}

// isUnusedName reports whether a name record has outlived its key.
func (c *checker) isUnusedName(recordKey string) bool {
	stored, err := c.read(recordKey)
	if err != nil {
		return false
	}
	key := longname.KeyOf(string(stored.Value))
	if own, _ := longname.RecordKey(key); own != recordKey {
		return true // it comes from the backup of another database
	}
	_, err = c.read(key) // checkKeys has found no corrupt key
	_, isMissing := errors.AsType[corruption](err)
	return isMissing
}

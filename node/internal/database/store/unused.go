package store

import (
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// HasOnlyEmptyHeads reports whether a store has nothing but the heads of empty databases. A client's write leaves at
// least an entry in a head or a tombstone.
func HasOnlyEmptyHeads(store replication.Store) bool {
	if first, err := store.Range(replication.Span{Limit: 1}); err != nil || len(first.Entries) > 0 {
		return false // that range omits internal keys
	}
	for key := range RecordsIn(store, replication.Span{Prefix: replication.InternalPrefix}) {
		r, err := store.Get(key)
		if err != nil || !IsEmptyHead(r) {
			return false
		}
	}
	return true
}

// IsEmptyHead reports whether a record is the head of a database without keys and without recent writes.
func IsEmptyHead(r replication.Record) bool {
	if !replication.IsHeadKey(r.Key) {
		return false
	}
	h, err := head.Decode(r, nil)
	return err == nil && h.Keys == 0 && len(h.Entries) == 0 && len(h.Holds) == 0 && h.State != head.Converting
}

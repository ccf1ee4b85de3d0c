// Package indexguard keeps the index of keys and tombstones within its share of the memory.
//
// As the index fills, a [Guard] first lets tombstones be purged early, then rejects new keys of the
// applications with too many tombstones, and finally rejects all new keys. It never rejects a write
// to a key that the index already has. Replicated writes do not pass through it.
package indexguard

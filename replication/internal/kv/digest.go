package kv

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/protocol7/snakes/replication/version"
)

// DigestOf returns a 64-bit hash of key and version. The digest of a store is the XOR of the hashes
// of its live records, so it does not depend on their order, and adding a hash a second time
// removes it.
func DigestOf(key string, v version.Version) uint64 {
	b := make([]byte, 0, version.Size+MaxKeyBytes)
	b, _ = v.AppendBinary(b) // the error is always nil; the fixed size makes the input unambiguous
	hash := sha256.Sum256(append(b, key...))
	return binary.BigEndian.Uint64(hash[:])
}

// DigestBuckets is the number of buckets in a digest. Only the API of package disk uses them.
const DigestBuckets = 1 << bucketBits

const bucketBits = 12

// BucketOf returns the digest bucket of key, from 0 to DigestBuckets-1. It consists of the first
// bits of the key's SHA-256 hash and is the same on every node.
func BucketOf(key string) int {
	hash := sha256.Sum256([]byte(key))
	return int(binary.BigEndian.Uint16(hash[:]) >> (16 - bucketBits))
}

// KeyVersion identifies the current record of a key, without its value.
type KeyVersion struct {
	Key     string
	Version version.Version
	// Deleted reports whether the record is a tombstone.
	Deleted bool
}

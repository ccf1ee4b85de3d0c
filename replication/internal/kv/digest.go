package kv

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/protocol7/snakes/replication/version"
)

// DigestOf returns a 64-bit hash of key and version. The digest of a store is the XOR of the hashes
// of its live records: order plays no part, and a record is removed by adding it once more.
func DigestOf(key string, v version.Version) uint64 {
	b := make([]byte, 0, version.Size+MaxKeyBytes)
	b, _ = v.AppendBinary(b) // the error is always nil, and the fixed size keeps forms apart
	hash := sha256.Sum256(append(b, key...))
	return binary.BigEndian.Uint64(hash[:])
}

// DigestBuckets is how many buckets a digest has. Nodes of commit 9b1b01d compare them if their
// digests differ, so that they need not compare all keys.
const DigestBuckets = 1 << bucketBits

const bucketBits = 12

// BucketOf returns the bucket of key, from 0 to DigestBuckets-1: the first bits of the SHA-256 of
// the key, the same on every node.
func BucketOf(key string) int {
	hash := sha256.Sum256([]byte(key))
	return int(binary.BigEndian.Uint16(hash[:]) >> (16 - bucketBits))
}

// BucketsOf returns the digest of each of the DigestBuckets buckets: the XOR of DigestOf over its
// live records. It goes through all records.
func BucketsOf(s Store) []uint64 {
	buckets := make([]uint64, DigestBuckets)
	for key, meta := range s.Scan("") {
		if !meta.Deleted {
			buckets[BucketOf(key)] ^= DigestOf(key, meta.Version)
		}
	}
	return buckets
}

// ContentsOf returns the versions of the undamaged records in the given buckets, ascending by key,
// tombstones included. Numbers that are no bucket are ignored. It goes through all records.
func ContentsOf(s Store, buckets []int) (contents []Held) {
	for key, meta := range s.Scan("") {
		if slices.Contains(buckets, BucketOf(key)) {
			contents = append(contents, Held{Key: key, Version: meta.Version, Deleted: meta.Deleted})
		}
	}
	return contents
}

// Held identifies the current record of a key, without its value.
type Held struct {
	Key     string
	Version version.Version
	// Deleted reports whether the record is a tombstone.
	Deleted bool
}

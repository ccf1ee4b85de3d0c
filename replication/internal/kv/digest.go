package kv

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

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

// BucketsOf returns the digest of each of the DigestBuckets buckets, which is the XOR of DigestOf
// over the bucket's live records. It scans the whole store.
func BucketsOf(s Store) []uint64 {
	buckets := make([]uint64, DigestBuckets)
	for key, meta := range s.Scan("") {
		if !meta.Deleted {
			buckets[BucketOf(key)] ^= DigestOf(key, meta.Version)
		}
	}
	return buckets
}

// ContentsOf returns the versions of the intact records in the given buckets, including tombstones,
// in ascending key order. It ignores invalid bucket numbers. It scans the whole store.
func ContentsOf(s Store, buckets []int) (contents []KeyVersion) {
	for key, meta := range s.Scan("") {
		if slices.Contains(buckets, BucketOf(key)) {
			contents = append(contents, KeyVersion{Key: key, Version: meta.Version, Deleted: meta.Deleted})
		}
	}
	return contents
}

// KeyVersion identifies the current record of a key, without its value.
type KeyVersion struct {
	Key     string
	Version version.Version
	// Deleted reports whether the record is a tombstone.
	Deleted bool
}

package disk

import (
	"math/rand/v2"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/replication"
)

// Usage is the total of a set of values on this node: Keys is their number, Expiring is how many of
// them have a TTL, and Bytes is the disk space of their files (see [FileBytes]). It excludes
// tombstones, damaged records and the store's own keys. An expired value counts until its tombstone
// is stored. The pages of a large collection add to the bytes of its key.
type Usage = index.Usage

// FileBytes returns the disk space that [Usage] counts for a value: its file, including the header
// line, rounded up to whole blocks of 4 KiB.
func FileBytes(key string, valueBytes int64) int64 { return index.FileBytes(len(key), valueBytes) }

// Usage returns the usage of the keys that start with prefix. It does no I/O. It takes constant
// time for the empty prefix and for the prefix of a Redis database, such as "1/". Other prefixes
// take one addition per 200 keys, and block after Open until the keys are sorted.
func (s *Store) Usage(prefix string) Usage { return s.index.Usage(prefix) }

// Databases returns the usage of each Redis database that has keys. Database N, from 0 to 9999, has
// the keys that start with "N/". Unless database 0 exists, it also has all other keys. The caller owns
// the map.
func (s *Store) Databases() map[int]Usage { return s.index.Databases() }

// RandomKey returns one of the keys that Usage(prefix) counts, each with the same probability, or
// false if there is none. It does no I/O, and takes two additions per 200 keys.
func (s *Store) RandomKey(prefix string) (key string, found bool) {
	return s.index.PickKey(prefix, rand.Int64N)
}

// Sample returns about size of the keys that Usage(prefix) counts, each with the same probability, except for
// those that start with one of the sorted prefixes in except. isComplete is set if it has returned all of them.
// It does no I/O.
func (s *Store) Sample(prefix string, except []string, size int) (entries []replication.Entry, isComplete bool) {
	return s.index.Sample(prefix, except, size, rand.IntN)
}

// SampleExpiring is like Sample for the keys with a TTL.
func (s *Store) SampleExpiring(
	prefix string, except []string, size int,
) (entries []replication.Entry, isComplete bool) {
	return s.index.SampleExpiring(prefix, except, size, rand.IntN)
}

// Expired returns how many expired values were removed or overwritten on this node since Open.
func (s *Store) Expired() uint64 { return s.index.Expired() }

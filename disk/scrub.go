package disk

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/replication"
)

const (
	// scrubPeriod is about how long the scrub takes to read everything once. If it were shorter, it
	// would wear the disk for nothing. If it were longer, a second copy might be damaged before the
	// first is found.
	scrubPeriod = 7 * 24 * time.Hour
	// maxScrubPause is the longest pause between two records, so that the scrub adapts soon when
	// there are more keys.
	maxScrubPause = time.Minute
	// scrubBytes limits how many bytes the scrub reads per second, whatever the period.
	scrubBytes = 8 << 20
	// scrubBatch is how many keys the scrub takes from the index at a time.
	scrubBatch = 256
)

// runScrub slowly and continuously reads all files until s.stop is closed, so that damage is found
// while other nodes still have the record. It starts at a random key, so that a node that is
// restarted every day reaches the last key as often as the first.
func (s *Store) runScrub() {
	if !s.pause(maxScrubPause) { // a starting node has enough to do
		return
	}
	for after := s.randomKey(); ; {
		entries := s.scrubEntries(after)
		for _, e := range entries {
			if !s.pause(s.scrubPause(e.Meta.Size)) {
				return
			}
			s.verifyRecord(e.Key)
		}
		if len(entries) == scrubBatch {
			after = entries[scrubBatch-1].Key
			continue
		}
		after = ""
		if !s.pause(maxScrubPause) {
			return
		}
	}
}

// randomKey returns a random key with equal probability for each. A random string would not do:
// keys have common prefixes, so that most strings are below or above all of them. randomKey visits
// half of the index on average; it is called once.
func (s *Store) randomKey() string {
	skip := rand.IntN(s.index.Len() + 1)
	for e := range s.index.Scan("") {
		if skip == 0 {
			return e.Key
		}
		skip--
	}
	return ""
}

// scrubEntries returns the next entries to scrub: up to scrubBatch, beginning after a key. A single
// scan over a whole period would keep a snapshot of the index for a week.
func (s *Store) scrubEntries(after string) []index.Entry {
	var next []index.Entry
	for e := range s.index.Scan(after) {
		next = append(next, e)
		if len(next) == scrubBatch {
			break
		}
	}
	return next
}

// scrubPause returns how long to wait before reading a record of the given size. The pace is even,
// unless that is too slow to notice additional keys, or too fast for the disk.
func (s *Store) scrubPause(size int64) time.Duration {
	even := scrubPeriod / time.Duration(s.index.Len()+1)
	return max(min(even, maxScrubPause), time.Duration(size)*time.Second/scrubBytes)
}

// verifyRecord reads the record of key from its file, bypassing the cache. If the key is deleted,
// it makes sure that there is no file.
func (s *Store) verifyRecord(key string) {
	if !s.use.TryRLock() { // beginOperation would deadlock: Close holds s.use and waits for the scrub
		return
	}
	defer s.endOperation()
	r, err := s.getRecord(key, new(cache))
	if err == nil && r.Deleted {
		err = s.verifyDeleted(key)
	}
	switch {
	case err == nil, errors.Is(err, replication.ErrNotFound):
		s.readFailures.remove(key)
	case !errors.Is(err, replication.ErrDamaged): // getRecord has logged those
		s.logger.Debug("cannot verify record", "key", key, "error", err)
	}
}

package disk

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
)

// applyMany applies records for the keys k0, k1, ... in batches. Their counters start after first.
func applyMany(t *testing.T, s *Store, count, first int, record func(key string, n int) replication.Record) {
	t.Helper()
	for from := 0; from < count; from += maxBatch {
		var batch []replication.Record
		for i := from; i < min(count, from+maxBatch); i++ {
			batch = append(batch, record(fmt.Sprint("k", i), first+i+1))
		}
		for _, out := range s.Apply(batch) {
			if out.Err != nil {
				t.Fatal(out.Err)
			}
		}
	}
}

func shortValue(key string, n int) replication.Record { return put(key, n, "v") }

func TestWritersWaitWhileTheDirtySetIsAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, Config{fs: newMemFS(), DirtyBytes: 1, noGoroutines: true})
		waited := func(write func()) time.Duration {
			began := time.Now()
			write()
			return time.Since(began)
		}
		if got := waited(func() { applyMany(t, s, s.throttleRecords, 0, shortValue) }); got >= maxFlushWait || !s.mustFlush() {
			t.Errorf("below the limit: waited %v, flush due: %v", got, s.mustFlush())
		}
		if got := waited(func() { apply(t, s, tombstone("more", 10_000)) }); got < maxFlushWait {
			t.Errorf("a write at the limit waited %v, want %v", got, maxFlushWait)
		}
		drop(t, s, "more", 10_000, true) // the write has let one drop pass
		if got := waited(func() { drop(t, s, "more", 10_000, false) }); got < maxFlushWait {
			t.Errorf("a drop at the limit waited %v, want %v", got, maxFlushWait)
		}
		if err := s.flushRound(); err != nil {
			t.Fatal(err)
		}
		if got := waited(func() { apply(t, s, put("more", 10_001, "v")) }); got >= maxFlushWait {
			t.Errorf("after a flush: waited %v", got)
		}
	})
}

func TestReplayOfManyDeletesStaysWithinTheDirtyLimit(t *testing.T) {
	const keys = 4 * maxBatch
	files := newMemFS()
	s := mustOpen(t, Config{fs: files, noGoroutines: true})
	applyMany(t, s, keys, 0, shortValue)
	applyMany(t, s, keys, keys, func(key string, n int) replication.Record { return tombstone(key, n) })
	drop(t, s, fmt.Sprint("k", keys-1), 2*keys, true)
	apply(t, s, put("last", 3*keys, "v"))
	if err := s.flushing.run(s.flush); err != nil {
		t.Fatal(err)
	}
	apply(t, s, tombstone("last", 3*keys+1)) // its file is still there

	s = mustOpen(t, Config{fs: files.kill(), DirtyBytes: 1, noGoroutines: true})
	if got := s.Stats().Unfiled; got > s.throttleRecords || s.TombstoneCount() != keys || s.Len() != 0 {
		t.Errorf("got %d dirty records, %d tombstones and %d keys, want at most %d, %d and 0", got, s.TombstoneCount(), s.Len(), s.throttleRecords, keys)
	}
	if s.dirty.get("last") == nil {
		t.Error("the file of a deleted key will not be removed")
	}
}

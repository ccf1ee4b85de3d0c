package disk

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
)

// The writer could add keys five times as fast as the disk creates files.
func TestSustainedWritesSlowDownWithoutStalls(t *testing.T) {
	const (
		keys     = 8000
		fileTime = time.Millisecond
	)
	for name, cfg := range map[string]Config{
		"limited by the journal": {CheckpointBytes: MinCheckpointBytes},
		"limited by memory":      {DirtyBytes: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files := newMemFS()
				cfg.fs = slowFS{files, fileTime}
				cfg.segmentBytes = 64 << 10
				s, err := Open(cfg)
				must(t, err)
				defer s.Close()
				value := strings.Repeat("v", 1000)
				began := time.Now()
				for i := range keys {
					if s.journal.Size() >= maxJournalFactor*s.checkpointThreshold() {
						t.Fatalf("write %d would have to wait for a whole checkpoint", i)
					}
					sent := time.Now()
					apply(t, s, put(fmt.Sprint("k", i), i+1, value))
					if latency := time.Since(sent); latency > 20*fileTime {
						t.Fatalf("write %d took %v", i, latency)
					}
					time.Sleep(fileTime / 5) // paces the writer on the fake clock
				}
				if took := time.Since(began); took > keys*fileTime {
					t.Errorf("the writes took %v, although the disk needs only %v", took, keys*fileTime)
				}
				reopened := mustOpen(t, Config{fs: files.cut(1), noGoroutines: true})
				for i := range keys {
					if r, err := reopened.Get(fmt.Sprint("k", i)); err != nil || string(r.Value) != value {
						t.Fatalf("after a power cut, key %d has %d bytes: %v", i, len(r.Value), err)
					}
				}
			})
		})
	}
}

func checkNoDelay(t *testing.T, s *Store) {
	t.Helper()
	began := time.Now()
	for range 10 {
		s.waitForFlush(maxBatch, 0)
	}
	if waited := time.Since(began); waited > 0 {
		t.Errorf("writers waited %v", waited)
	}
}

func TestBurstIsNotDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, Config{fs: newMemFS(), DirtyBytes: 1, noGoroutines: true})
		applyMany(t, s, s.throttleRecords*3/4, 0, shortValue)
		checkNoDelay(t, s)
	})
}

func TestBurstBeyondOneCheckpointIsNotDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, Config{fs: newMemFS(), CheckpointBytes: MinCheckpointBytes, segmentBytes: 64 << 10})
		for i := 1; s.journal.Size() < MinCheckpointBytes*5/4; i++ {
			apply(t, s, put(fmt.Sprint("k", i), i, strings.Repeat("v", 4000)))
		}
		checkNoDelay(t, s)
	})
}

func TestDropsKeepUpWithWritesAboveTheLimitOfTheBacklog(t *testing.T) {
	const writes = 100
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, Config{fs: newMemFS(), DirtyBytes: 1, noGoroutines: true})
		last := 0
		addTombstone := func() {
			last++
			apply(t, s, tombstone(fmt.Sprint("k", last), last))
		}
		for s.backlogFill() < 1 {
			addTombstone()
		}
		for range writes {
			addTombstone()
		}
		began := time.Now()
		for i := 1; i <= writes; i++ {
			drop(t, s, fmt.Sprint("k", i), i, true)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("as many drops as writes waited %v", waited)
		}
		drop(t, s, fmt.Sprint("k", last), last, true)
		if time.Since(began) == 0 {
			t.Error("a further drop did not wait, so drops could fill the memory")
		}
	})
}

// Tombstones are dropped one at a time. If each waited behind a whole batch of writes, they would fill the index.
func TestDropsKeepUpWithSustainedWrites(t *testing.T) {
	const (
		tombstones = 4 * maxBatch
		batchSize  = 250
	)
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(Config{fs: slowFS{newMemFS(), 200 * time.Microsecond}, DirtyBytes: 4 << 20})
		must(t, err)
		defer s.Close()
		var old []replication.Record
		for i := 1; i <= tombstones; i++ {
			old = append(old, tombstone(fmt.Sprint("old", i), i))
		}
		for _, outcome := range s.Apply(old) { // in one call, because memFS copies the segment after each sync
			must(t, outcome.Err)
		}
		written := 0
		writeBatch := func() {
			var batch []replication.Record
			for range batchSize {
				written++
				batch = append(batch, put(fmt.Sprint("new", written), tombstones+written, "v"))
			}
			for _, outcome := range s.Apply(batch) {
				must(t, outcome.Err)
			}
		}
		for s.backlogFill() < (1+delayFill)/2 {
			writeBatch()
		}
		var collector sync.WaitGroup
		defer collector.Wait()
		collector.Go(func() {
			for i := 1; i <= tombstones; i++ {
				drop(t, s, fmt.Sprint("old", i), i, true)
			}
		})
		for range 2 * tombstones / batchSize {
			writeBatch()
		}
		if left := s.TombstoneCount(); left > 0 {
			t.Errorf("%d of %d tombstones are left after twice as many writes", left, tombstones)
		}
	})
}

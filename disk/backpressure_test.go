package disk

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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

func TestBurstIsNotDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, Config{fs: newMemFS(), DirtyBytes: 1, noGoroutines: true})
		applyMany(t, s, s.throttleRecords*3/4, 0, shortValue)
		began := time.Now()
		for range 10 {
			s.waitForFlush(maxBatch, 0)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("writers waited %v", waited)
		}
	})
}

func TestBurstBeyondOneCheckpointIsNotDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, Config{fs: newMemFS(), CheckpointBytes: MinCheckpointBytes, segmentBytes: 64 << 10})
		for i := 1; s.journal.Size() < MinCheckpointBytes*5/4; i++ {
			apply(t, s, put(fmt.Sprint("k", i), i, strings.Repeat("v", 4000)))
		}
		began := time.Now()
		for range 10 {
			s.waitForFlush(maxBatch, 0)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("writers waited %v", waited)
		}
	})
}

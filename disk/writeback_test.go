package disk

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFilesAreSyncedInPortionsUnderLoad(t *testing.T) {
	const (
		keys     = 8 * portionFiles
		fileTime = 100 * time.Microsecond
	)
	for name, row := range map[string]struct {
		cfg       Config
		isIdle    bool
		syncTime  time.Duration
		wantSyncs int
	}{
		"under load":              {wantSyncs: 8},
		"without load":            {isIdle: true},
		"files are synced singly": {cfg: Config{flushWorkers: 2}},
		"slow syncs":              {syncTime: 7 * portionFiles * fileTime, wantSyncs: 3},
		"backlog near its limit":  {cfg: Config{DirtyBytes: keys * dirtyRecordBytes}, wantSyncs: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files := newMemFS()
				row.cfg.fs = files
				row.cfg.noGoroutines = true
				s := mustOpen(t, row.cfg)
				applyMany(t, s, keys, 0, shortValue)
				if s.throttleRecords > 0 {
					s.pendingDrops.count.Add(keys) // keeps the backlog full
					defer s.pendingDrops.count.Add(-keys)
				}
				syncs := 0
				files.on = func(done step) error {
					if done.op == "syncall" {
						syncs++
						time.Sleep(row.syncTime) // a slow disk on the fake clock
					} else if done.op == "write" && strings.HasPrefix(done.name, "keys/") && row.syncTime > 0 {
						time.Sleep(fileTime) // lets the fake clock advance between syncs
					}
					return nil
				}
				must(t, s.flushInChunks(s.dirty.flushableKeys(), math.MaxUint64, 0, func() bool {
					if !row.isIdle {
						s.operations.Add(flushChunk)
					}
					return true
				}))
				files.on = nil
				if syncs != row.wantSyncs {
					t.Errorf("got %d syncs for %d files, want %d", syncs, keys, row.wantSyncs)
				}
			})
		})
	}
}

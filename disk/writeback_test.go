package disk

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
)

// modelledDisk makes the steps of a flush take time on the fake clock, and counts them.
type modelledDisk struct {
	// A sync takes foreignTime, and for each file mergedTime if it was emptied, or else randomTime.
	foreignTime, mergedTime, randomTime time.Duration
	truncateTime                        time.Duration

	emptied     int
	lastEmptied string
	pending     time.Duration
	syncs       []time.Duration
}

func (d *modelledDisk) on(done step) error {
	switch {
	case done.op == "syncall":
		d.syncs = append(d.syncs, d.foreignTime+d.pending)
		time.Sleep(d.foreignTime + d.pending)
		d.pending = 0
	case !strings.HasPrefix(done.name, "keys/"):
	case done.op == "truncate":
		d.emptied++
		d.lastEmptied = done.name
		time.Sleep(d.truncateTime)
	case done.op == "write" && done.name == d.lastEmptied:
		d.pending += d.mergedTime
	case done.op == "write":
		d.pending += d.randomTime
	}
	return nil
}

func TestPortionsAdaptToTheDisk(t *testing.T) {
	const (
		keys = 8 * portionFiles
		µs   = time.Microsecond
	)
	fast := modelledDisk{mergedTime: 20 * µs, randomTime: 30 * µs, truncateTime: 200 * µs}
	for name, row := range map[string]struct {
		cfg    Config
		disk   modelledDisk
		isIdle bool
		// backlog is the part of the limit that other records take.
		backlog                float64
		minSyncs, maxSyncs     int
		minEmptied, maxEmptied int
		maxMedianSync          time.Duration
	}{
		"fast disk":               {disk: fast, minSyncs: 8, maxSyncs: 10},
		"idle store":              {disk: fast, isIdle: true},
		"files are synced singly": {cfg: Config{flushWorkers: 2}},
		"few IOPS": {
			disk:     modelledDisk{mergedTime: 400 * µs, randomTime: 2000 * µs},
			minSyncs: 30, maxSyncs: 50, minEmptied: keys * 9 / 10, maxEmptied: keys, maxMedianSync: portionTime,
		},
		"few IOPS and slow discards": {
			disk:     modelledDisk{randomTime: 400 * µs, truncateTime: 2000 * µs},
			minSyncs: 30, maxSyncs: 50, minEmptied: 1, maxEmptied: keys / 10, maxMedianSync: portionTime,
		},
		"other writers, no slack": {
			disk: modelledDisk{foreignTime: time.Second}, backlog: 0.8, minSyncs: 1, maxSyncs: 12, maxEmptied: keys,
		},
		"other writers, backlog near its limit": {
			disk: modelledDisk{foreignTime: time.Second}, backlog: 1, maxSyncs: 3, maxEmptied: keys,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files := newMemFS()
				row.cfg.fs = files
				row.cfg.DirtyBytes = 100 * keys * dirtyRecordBytes
				s := mustOpen(t, row.cfg)
				applyMany(t, s, keys, 10_000, shortValue)
				must(t, s.flush())
				applyMany(t, s, keys, 20_000, shortValue)
				others := int64(row.backlog * float64(s.throttleRecords))
				s.pendingDrops.count.Add(others)
				defer s.pendingDrops.count.Add(-others)
				time.Sleep(idleTime)
				d := &row.disk
				files.on = d.on
				commit := func() bool { return row.isIdle || s.Probe() == nil }
				must(t, s.flushInChunks(s.dirty.flushableKeys(), math.MaxUint64, true, commit))
				files.on = nil
				if n := len(d.syncs); n < row.minSyncs || n > row.maxSyncs {
					t.Fatalf("got %d syncs for %d files, want %d to %d", n, keys, row.minSyncs, row.maxSyncs)
				}
				if d.emptied < row.minEmptied || d.emptied > row.maxEmptied {
					t.Errorf("%d files were emptied, want %d to %d", d.emptied, row.minEmptied, row.maxEmptied)
				}
				slices.Sort(d.syncs)
				if row.maxMedianSync > 0 && d.syncs[len(d.syncs)/2] > row.maxMedianSync*5/4 {
					t.Errorf("got syncs of %v, want about %v", d.syncs, row.maxMedianSync)
				}
			})
		})
	}
}

func TestTrialIgnoresFilesThatACheckpointHasSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 4 * portionFiles
		files, s := openNew(t)
		applyMany(t, s, keys, 10_000, shortValue)
		must(t, s.flush())
		s.portions.files = portionFiles - flushChunk // the incomplete last portion of a checkpoint
		must(t, s.syncFiles(false))
		applyMany(t, s, keys, 20_000, shortValue)
		d := modelledDisk{mergedTime: 400 * time.Microsecond, randomTime: 2 * time.Millisecond}
		files.on = d.on
		commit := func() bool { return s.Probe() == nil }
		must(t, s.flushInChunks(s.dirty.flushableKeys(), math.MaxUint64, true, commit))
		files.on = nil
		if d.emptied < keys*9/10 {
			t.Errorf("%d of %d files were emptied, want most, because that is five times as fast", d.emptied, keys)
		}
	})
}

func TestTrialIgnoresTheWriteTimeOfSyncedFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fileTime = slowFileTime / 10
		_, s := openNew(t)
		_, err := s.syncPortion(1, time.Minute, normalPace)
		must(t, err)
		applyMany(t, s, 1, 10_000, shortValue)
		must(t, s.flush())
		must(t, s.syncFiles(false))
		_, err = s.syncPortion(minPortionFiles, minPortionFiles*fileTime, normalPace)
		must(t, err)
		if got := s.portions.inPlaceTime; got != fileTime {
			t.Errorf("the trial measured %v per file, want %v", got, fileTime)
		}
	})
}

func TestSmallFlushesShareAPortion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openNew(t)
		var d modelledDisk
		files.on = d.on
		for i := range gentlePace.minFiles {
			apply(t, s, put("key", i+1, "value"))
			must(t, s.flushRound())
		}
		if len(d.syncs) != 1 {
			t.Errorf("got %d syncs, want 1", len(d.syncs))
		}
	})
}

func TestLightLoadLeavesASlowDiskMostlyIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files, s := openNew(t)
		d := modelledDisk{mergedTime: 4 * time.Millisecond, randomTime: 4 * time.Millisecond}
		files.on = d.on
		began := time.Now()
		for i := range 2000 {
			apply(t, s, put(fmt.Sprint("k", i%100), i+1, "value"))
			time.Sleep(20 * time.Millisecond) // fifty writes per second
			must(t, s.flushRound())
		}
		var busy time.Duration
		for _, took := range d.syncs {
			busy += took
		}
		if total := time.Since(began); busy == 0 || busy > total/12 {
			t.Errorf("syncs of files took %v of %v, want at most a twelfth", busy, total)
		}
	})
}

// flushBesideWrites runs one round of the flusher on a disk with few IOPS. It calls write up to a hundred times
// per second meanwhile.
func flushBesideWrites(t *testing.T, cfg Config, write func(*Store)) (*Store, *modelledDisk) {
	const keys = maxRestRecords
	files := newMemFS()
	cfg.fs = files
	s := mustOpen(t, cfg)
	applyMany(t, s, keys, 10_000, shortValue)
	must(t, s.flush())
	applyMany(t, s, keys, 20_000, shortValue)
	d := &modelledDisk{mergedTime: 600 * time.Microsecond, randomTime: 1500 * time.Microsecond}
	files.on = d.on
	done := make(chan error, 1)
	go func() { done <- s.flushRound() }()
	for len(done) == 0 {
		synctest.Sleep(10 * time.Millisecond)
		if files.hooks.TryLock() { // fake time would stand still while a write waited for a sync
			files.hooks.Unlock()
			write(s)
		}
	}
	must(t, <-done)
	files.on = nil
	return s, d
}

func TestLightLoadNeitherStopsAFlushNorWaitsForLargePortions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		n := 30_000
		s, d := flushBesideWrites(t, Config{}, func(s *Store) {
			n++
			apply(t, s, put("hot", n, "value"))
		})
		if left := s.dirty.flushableKeys(); len(left) > 1 {
			t.Errorf("the flush has left %d records, want only the hot one", len(left))
		}
		var busy time.Duration
		for _, took := range d.syncs {
			busy += took
		}
		if d.emptied > 0 {
			t.Errorf("%d files were emptied, want all to stay in place", d.emptied)
		}
		longest := slices.Max(d.syncs)
		if total := time.Since(began); busy > total/pauseFactor || longest > flushChunk*d.randomTime {
			t.Errorf("syncs took %v of %v, and up to %v, want small portions and long pauses", busy, total, longest)
		}
	})
}

func TestGentleFlushSpeedsUpWhenWritesStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, d := flushBesideWrites(t, Config{}, func(*Store) {})
		if took, limit := time.Since(began), time.Second+3*maxRestRecords*d.mergedTime; took > limit {
			t.Errorf("the flush took %v of fake time, want at most %v", took, limit)
		}
	})
}

func TestCheckpointInterruptsAGentleFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := 30_000
		leftAtCheckpoint := 0
		flushBesideWrites(t, Config{CheckpointBytes: MinCheckpointBytes}, func(s *Store) {
			if s.checkpointCount.Load() > 0 || leftAtCheckpoint > 0 {
				return
			}
			if !s.uncheckpointed.Load() { // the checkpoint has started
				leftAtCheckpoint = s.flushBacklog()
			} else if !s.isCheckpointDue() {
				n++
				apply(t, s, put("hot", n, strings.Repeat("v", 32<<10)))
			}
		})
		if leftAtCheckpoint < maxRestRecords/2 {
			t.Errorf("the checkpoint has started with %d dirty records, want most of %d", leftAtCheckpoint, maxRestRecords)
		}
	})
}

func TestPortionIsSmallAfterAChangeOfTheMethod(t *testing.T) {
	p := portions{step: trialEmptied + 1, files: portionFiles}
	p.emptiesFiles.Store(true)
	p.truncateTime.Store(int64(time.Second))
	p.noteSync(time.Millisecond)
	p.files = minPortionFiles
	if p.emptiesFiles.Load() || !p.isComplete(normalPace, 1, false) {
		t.Errorf("got no sync after %d files, want one with files that were overwritten in place", p.files)
	}
}

func TestRestDelaysOnlyWritesThatAreNotDue(t *testing.T) {
	for name, endRest := range map[string]func(*testing.T, *Store){
		"idle store":    func(*testing.T, *Store) { time.Sleep(restIdleTime) }, // until the store counts as idle
		"large backlog": func(t *testing.T, s *Store) { applyMany(t, s, maxRestRecords, 10, shortValue) },
		"full disk":     func(_ *testing.T, s *Store) { _ = s.volume.SetFull(replication.ErrDiskFull) },
	} {
		synctest.Test(t, func(t *testing.T) {
			_, s := openNew(t)
			apply(t, s, put("deleted", 1, "value"))
			must(t, s.flushRound())
			s.portions.restUntil = time.Now().Add(restTime)
			apply(t, s, tombstone("deleted", 2), put("written", 3, "value"))
			<-s.flushSignal
			must(t, s.flushRound())
			if left := s.dirty.flushableKeys(); !slices.Equal(left, []string{"written"}) || len(s.flushSignal) == 0 {
				t.Fatalf("got the dirty keys %q and %d signals, want the write and another round", left, len(s.flushSignal))
			}
			endRest(t, s)
			must(t, s.flushRound())
			if s.dirty.get("written") != nil {
				t.Errorf("%s: the file was not written", name)
			}
		})
	}
}

// openForEmptying returns a store that is about to empty the file of "key". Only the journal has the value "new".
func openForEmptying(t *testing.T) (*memFS, *Store) {
	files, s := openTiny(t)
	apply(t, s, put("key", 1, "old"))
	checkpointAll(t, s)
	s.dirty.contentLimit = 0
	apply(t, s, put("key", 2, "new"))
	s.portions.emptiesFiles.Store(true)
	return files, s
}

func TestEmptiedFileLosesNothing(t *testing.T) {
	files, s := openForEmptying(t)
	checkWhileEmpty := func() {
		file, _, _ := files.find(keyPath("key"))
		if len(file.data) > 0 {
			t.Fatalf("the file has %q, want it to be empty", file.data)
		}
		checkValue(t, s, "while the file is empty", "key", "new")
		for seed := range uint64(20) {
			checkValue(t, mustOpen(t, tiny(files.clone().cut(seed))), "after a power cut", "key", "new")
		}
	}
	files.on = func(next step) error {
		if next.op != "write" || next.name != keyPath("key") {
			return nil
		}
		checkWhileEmpty()
		return syscall.ENOSPC
	}
	for range 3 {
		if err := s.checkpoint(); !errors.Is(err, replication.ErrDiskFull) {
			t.Fatalf("got %v from a checkpoint on a full disk, want ErrDiskFull", err)
		}
	}
	checkWhileEmpty()
	files.on = nil
	must(t, s.findSpace())
	checkpointAll(t, s)
	checkValue(t, cutPower(t, files), "after the disk has space again", "key", "new")
}

func TestFileIsNotEmptiedUnlessItCanBeRestored(t *testing.T) {
	for name, prepare := range map[string]func(*memFS, *Store){
		"full disk": func(_ *memFS, s *Store) { _ = s.volume.SetFull(replication.ErrDiskFull) },
		"unreadable journal": func(files *memFS, s *Store) {
			must(t, s.writeFile("key", contentOf(put("key", 2, "new"))))
			files.onRead = func(name string) error {
				if strings.HasPrefix(name, journalDir) {
					return syscall.EIO
				}
				return nil
			}
		},
	} {
		files, s := openForEmptying(t)
		prepare(files, s)
		var d modelledDisk
		files.on = d.on
		if err := s.flush(); err != nil || d.emptied > 0 || s.dirty.get("key") != nil {
			t.Errorf("%s: got %v and %d emptied files, want a write in place", name, err, d.emptied)
		}
	}
}

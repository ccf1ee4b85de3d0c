package disk

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
)

// This holds even without snapshots, and after many segments were removed.
func TestTombstoneNeedsNoFile(t *testing.T) {
	const n = maxBatch + 1 // more than one batch
	files := newMemFS()
	s := mustOpen(t, Config{fs: files, segmentBytes: 1 << 20})
	var values, graves []replication.Record
	for i := range n {
		key := fmt.Sprint("k", i)
		values = append(values, put(key, i+1, "value"))
		graves = append(graves, tombstone(key, n+i+1))
	}
	apply(t, s, values...)
	checkpointAll(t, s)
	apply(t, s, graves...)
	must(t, s.flushRound())
	for _, r := range graves {
		if node, _, _ := files.find(keyPath(r.Key)); node != nil {
			t.Fatalf("%s still has a file", r.Key)
		}
	}
	for _, lost := range []bool{false, true} {
		checkpointAll(t, s)
		checkpointAll(t, s)
		files = files.kill()
		if lost {
			removeSnapshots(files)
		}
		s = mustOpen(t, Config{fs: files, segmentBytes: 1 << 20})
		if got := s.TombstoneCount(); got != n || s.Len() != 0 {
			t.Errorf("saves lost %v: got %d tombstones and %d live keys, want %d and none", lost, got, s.Len(), n)
		}
		if r, err := s.Get("k7"); err != nil || !r.Deleted || r.Version != graves[7].Version {
			t.Errorf("saves lost %v: got %v, %v, want %v", lost, r, err, graves[7])
		}
	}
}

// Relogging would bring the tombstone back.
func TestDroppedTombstoneIsNotRelogged(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, tombstone("foo", 1), tombstone("bar", 2))
	drop(t, s, "foo", 1, true)
	must(t, s.logDrops())
	must(t, s.relogTombstoneBatch([]string{"bar", "foo"}))
	s = mustOpen(t, Config{fs: files.kill()})
	if _, err := s.Lookup("foo"); !errors.Is(err, replication.ErrNotFound) || s.TombstoneCount() != 1 {
		t.Errorf("got %v and %d tombstones, want ErrNotFound and one", err, s.TombstoneCount())
	}
}

// The format 1 preview created files for tombstones. They must not be removed before the tombstones
// are durable elsewhere.
func TestFilesOfTombstonesAreRemoved(t *testing.T) {
	files := newMemFS()
	must(t, mustOpen(t, Config{fs: files}).Close())
	addTombstoneFile(t, files, tombstone("foo", 1))
	removeSnapshots(files)
	s := mustOpen(t, Config{fs: files})
	for _, want := range []bool{true, false} {
		s.verifyRecord("foo")
		if node, _, _ := files.find(keyPath("foo")); (node != nil) != want {
			t.Errorf("the file is there: %v, want %v", node != nil, want)
		}
		checkpointAll(t, s)
	}
	files = files.kill()
	addTombstoneFile(t, files, tombstone("foo", 1))
	removeSnapshots(files)
	s = mustOpen(t, Config{fs: files}) // the tombstone is both in its file and in the journal
	must(t, s.flush())
	if node, _, _ := files.find(keyPath("foo")); node != nil || s.TombstoneCount() != 1 {
		t.Errorf("got the file %v and %d tombstones, want none and the one", node, s.TombstoneCount())
	}
}

// This must hold although each checkpoint relogs the tombstones.
func TestTombstonesCauseNoCheckpoints(t *testing.T) {
	s := mustOpen(t, Config{fs: newMemFS(), segmentBytes: 200 << 10, CheckpointBytes: 400 << 10})
	graves := tombstones(4 * maxBatch)
	apply(t, s, graves...)
	checkpointAll(t, s)
	if got, due := s.bytesSinceCheckpoint(), s.checkpointThreshold(); got < s.checkpointBytes || got >= due {
		t.Errorf("got %d bytes of journal after a checkpoint, want more than %d and less than %d, which are due", got, s.checkpointBytes, due)
	}
}

// slowFS takes some time to open each file that is overwritten in place, like a file system that
// has to sync it.
type slowFS struct {
	*memFS
	moment time.Duration
}

func (f slowFS) OpenFile(name string, flag int) (volume.File, error) {
	if flag == volume.InPlace {
		time.Sleep(f.moment) // of the fake clock
	}
	return f.memFS.OpenFile(name, flag)
}

// Archiving these sequentially would take half a minute.
func TestTombstonesAreArchivedConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 3*maxBatch + 1
		files := newMemFS()
		s := mustOpen(t, Config{fs: slowFS{files, 10 * time.Millisecond}, flushWorkers: flushChunk, noGoroutines: true})
		graves := make(map[string]replication.Record)
		for i := range n {
			r := tombstone(fmt.Sprint("k", i), i+1)
			graves[r.Key] = r
			apply(t, s, r)
		}
		began, before := time.Now(), s.BytesWritten()
		moved := false
		time.AfterFunc(time.Second, func() { moved = s.BytesWritten() != before })
		aside, err := s.Archive(ArchiveOptions{Reason: "removed"})
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("took %v, want a few seconds at most", took)
		}
		synctest.Wait() // for the end of the timer's function
		if !moved {
			t.Error("nobody could see that it got on")
		}
		for r, err := range mustOpen(t, Config{fs: files, noGoroutines: true}).Records(aside) {
			if err != nil || !r.Deleted || r.Version != graves[r.Key].Version {
				t.Fatalf("got %v, %v, want %v", r, err, graves[r.Key])
			}
			delete(graves, r.Key)
		}
		if len(graves) > 0 {
			t.Errorf("%d tombstones are not in the data that was set aside", len(graves))
		}
	})
}

// A single sync at the end could outlast the watchdog timeout.
func TestSetAsideSyncsInBetween(t *testing.T) {
	const n = 5 * maxBatch
	files := newMemFS()
	s := mustOpen(t, Config{fs: files, CheckpointBytes: 1, segmentBytes: 64 << 10, noGoroutines: true})
	graves := tombstones(n)
	apply(t, s, graves...)
	unsynced, most := 0, 0
	files.on = func(s step) error {
		if s.op == "create" && strings.HasPrefix(s.name, keysDir+"/") {
			unsynced++
			most = max(most, unsynced)
		} else if s.op == "syncall" {
			unsynced = 0
		}
		return nil
	}
	if _, err := s.Archive(ArchiveOptions{Reason: "removed"}); err != nil {
		t.Fatal(err)
	}
	if most == 0 || most > maxBatch || unsynced > 0 {
		t.Errorf("up to %d of %d files waited for a sync, and %d at the end; want at most %d, and none", most, n, unsynced, maxBatch)
	}
}

// The next process must remove the file too, although its snapshot already has the tombstone.
func TestFileThatCouldNotBeRemovedIsRemovedLaterOn(t *testing.T) {
	for _, checkpoints := range []int{0, 1, 3} {
		files, s := openNew(t)
		apply(t, s, put("foo", 1, "value"))
		checkpointAll(t, s)
		files.on = failsWith(syscall.EACCES, func(at step) bool { return at.op == "remove" && at.name == keyPath("foo") })
		apply(t, s, tombstone("foo", 2))
		for range checkpoints {
			must(t, s.checkpoints.run(s.checkpoint))
		}
		must(t, s.Close())
		files.on = nil
		s = mustOpen(t, Config{fs: files})
		must(t, s.flushRound())
		if left, _, _ := files.find(keyPath("foo")); left != nil {
			t.Errorf("after %d checkpoints and a restart, the file is there", checkpoints)
		}
		if r, err := s.Get("foo"); err != nil || !r.Deleted || s.TombstoneCount() != 1 || s.Stats().Held > 0 {
			t.Errorf("got %+v, %v and %+v, want the tombstone", r, err, s.Stats())
		}
	}
}

// An earlier release may have left such files behind.
func TestScrubRemovesFilesOfDeletedKeys(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "value"))
	checkpointAll(t, s)
	node, dir, base := files.find(keyPath("foo"))
	apply(t, s, tombstone("foo", 2))
	checkpointAll(t, s)
	dir.set(base, node)
	s.verifyRecord("foo")
	if left, _, _ := files.find(keyPath("foo")); left != nil {
		t.Error("the file is there")
	}
}

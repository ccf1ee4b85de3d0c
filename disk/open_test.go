package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// storeContent is everything that a store returns.
type storeContent struct {
	records map[string]replication.Meta
	seen    string
	values  map[string]string
}

func readAll(t *testing.T, s *Store) storeContent {
	t.Helper()
	all := storeContent{maps.Collect(s.Scan("")), s.Seen().String(), map[string]string{}}
	for key := range all.records {
		r, err := s.Get(key)
		if err != nil {
			t.Fatalf("get %s: %v", key, err)
		}
		all.values[key] = string(r.Value)
	}
	return all
}

func (a storeContent) equal(b storeContent) bool {
	return maps.Equal(a.records, b.records) && a.seen == b.seen && maps.Equal(a.values, b.values)
}

// killedStore returns the files of a store that was killed after two checkpoints and some writes.
func killedStore(t *testing.T) (*memFS, storeContent) {
	files, s := openTiny(t)
	if _, err := s.RegisterOrigin(7); err != nil {
		t.Fatal(err)
	}
	for n := range 3 {
		apply(t, s, put("a", 10*n+2, "value"), put("a", 10*n+1, "superseded"), put(fmt.Sprint("k", n), 10*n+3, "v"))
		apply(t, s, tombstone("gone", 10*n+4), tombstone("dropped", 10*n+5))
		drop(t, s, "dropped", 10*n+5, true)
		must(t, s.Unite(seen.Of(version.Dot{Origin: 9, Counter: uint64(2 * n)})))
		if n == 2 {
			break
		}
		must(t, s.checkpoints.run(s.checkpoint))
	}
	must(t, s.logDrops())
	all := readAll(t, s)
	return files.kill(), all
}

// A checkpoint that has finished flushing may remove the segment from which a corrupt file is to be
// replaced.
func TestRecordFromTheJournalOutlivesItsSegment(t *testing.T) {
	files := newMemFS()
	cfg := tiny(files)
	s := mustOpen(t, cfg)
	value := strings.Repeat("v", int(cfg.dirtyContentBytes)+100)
	apply(t, s, put("foo", 1, value))
	must(t, s.checkpoints.run(s.checkpoint))
	get := func(when string) {
		t.Helper()
		checkValue(t, s, when, "foo", value)
	}
	files.on = func(step step) error {
		if step.op == "syncall" {
			node, _, _ := files.find(keyPath("foo"))
			node.data[0] ^= 1
			get("from the journal")
		}
		return nil
	}
	must(t, s.checkpoints.run(s.checkpoint))
	files.on = nil
	get("without the segment")
	if err := s.flushing.run(s.flush); err != nil || s.dirty.flushableCount() > 0 || s.dirty.contentBytes != 0 {
		t.Errorf("filing: %v, then %d records with %d bytes are left", err, s.dirty.flushableCount(), s.dirty.contentBytes)
	}
	get("from the file")
}

// TestOpenFallsBackFromACorruptSnapshot damages the newer snapshot. There is another one, and the
// journal since then.
func TestOpenFallsBackFromACorruptSnapshot(t *testing.T) {
	files, want := killedStore(t)
	whole, _, _ := files.find(snapshotFileNames[1]) // the third generation
	for n := range whole.data {
		for _, damage := range []func(node *memNode){
			func(node *memNode) { node.data = node.data[:n] },
			func(node *memNode) { node.data[n] ^= 1 << (n % 8) },
		} {
			c := files.clone()
			node, _, _ := c.find(snapshotFileNames[1])
			node.data = bytes.Clone(node.data)
			damage(node)
			s := mustOpen(t, tiny(c))
			if got := readAll(t, s); !got.equal(want) || s.snapshotGeneration != 2 {
				t.Fatalf("byte %d: got %v of generation %d, want %v of the second", n, got, s.snapshotGeneration, want)
			}
			must(t, s.Close())
		}
	}
}

// This holds even if both snapshots are unreadable.
func TestOpenFallsBackFromUnreadableSnapshots(t *testing.T) {
	for unreadable, generation := range []uint64{3, 2, 0} {
		files, want := killedStore(t)
		files.onRead = func(name string) error {
			if slices.Contains(snapshotFileNames[2-unreadable:], name) {
				return syscall.EIO
			}
			return nil
		}
		s := mustOpen(t, tiny(files))
		files.onRead = nil
		if got := readAll(t, s); !got.equal(want) || s.snapshotGeneration != generation {
			t.Errorf("without %d: got %v of generation %d, want %v of %d", unreadable, got, s.snapshotGeneration, want, generation)
		}
		must(t, s.Close())
	}
}

// That includes the seen set, which is at the start of each segment.
func TestOpenRecoversAllDataWithoutSnapshots(t *testing.T) {
	files, want := killedStore(t)
	removeSnapshots(files)
	s := mustOpen(t, tiny(files))
	if got := readAll(t, s); !got.equal(want) || s.snapshotGeneration != 0 {
		t.Errorf("got %v, want %v", got, want)
	}
	checkpointAll(t, s)
	must(t, s.Close())
	s = mustOpen(t, tiny(files))
	if got := readAll(t, s); !got.equal(want) || s.snapshotGeneration == 0 {
		t.Errorf("after a checkpoint: got %v of generation %d, want %v from a save", got, s.snapshotGeneration, want)
	}
}

// A checkpoint must close its index snapshot whether it succeeds or not. Otherwise every write
// would save entries for it.
func TestCheckpointAlwaysClosesItsIndexSnapshot(t *testing.T) {
	const keys = 4096
	files, s := openNew(t)
	fill(s.index, keys)
	entries := slices.Collect(s.index.Scan(""))
	for _, e := range entries { // the first overwrite grows the index even without a snapshot
		s.index.Set(e)
	}
	for _, full := range []bool{false, true} {
		files.on = failsWith(syscall.ENOSPC, func(st step) bool { return full && st.op == "write" && slices.Contains(snapshotFileNames[:], st.name) })
		if err := s.checkpoints.run(s.checkpoint); errors.Is(err, replication.ErrDiskFull) != full || err != nil && !full {
			t.Fatalf("full %v: got %v", full, err)
		}
		before := allocated()
		for _, e := range entries {
			s.index.Set(e)
		}
		if perKey := (allocated() - before) / keys; perKey > 20 {
			t.Errorf("full %v: after a checkpoint, a key that is overwritten costs %d bytes", full, perKey)
		}
	}
}

func FuzzParseSnapshot(f *testing.F) {
	files := newMemFS()
	s, err := Open(tiny(files))
	if err != nil {
		f.Fatal(err)
	}
	short := put("c", 3, "short")
	short.Ends = 1_798_761_600_000
	s.Apply([]replication.Record{put("a", 1, "value"), tombstone("b", 2), short})
	if err := s.Close(); err != nil {
		f.Fatal(err)
	}
	node, _, _ := files.find(snapshotFileNames[1])
	f.Add(node.data)
	f.Fuzz(func(t *testing.T, data []byte) {
		if x, c, err := parseSnapshot(data, func(int) error { return nil }); err == nil {
			x.FinishLoading()()
			c.records, _ = x.Snapshot()
			generation, _, _ := parseSnapshotHeader(data)
			s := &Store{volume: volumeOn(newMemFS())}
			if _, err := s.writeSnapshotFile("again", generation, c); err != nil {
				t.Fatal(err)
			}
			if again, err := s.volume.FS.ReadFile("again"); err != nil || !bytes.Equal(again, data) {
				t.Fatalf("accepted %q, which is written as %q", data, again)
			}
		}
	})
}

// The seen set must include neither the dot of a lost record, nor dots that rely on that record.
func TestLostDotsAreNotClaimed(t *testing.T) {
	files := newMemFS()
	var log bytes.Buffer
	s := mustOpen(t, Config{fs: files})
	apply(t, s, put("before", 1, "v"))
	apply(t, s, put("lost", 3, "v"))
	e, _ := s.index.Find("lost")
	apply(t, s, put("lost", 2, "superseded by what is lost"))
	must(t, s.Unite(seen.Of(at(4).Dot)))
	apply(t, s, put("after", 5, "v"))
	files = files.kill()
	node, _, _ := files.find("journal/0000000000000001")
	node.data[e.At.Offset+50] ^= 1
	s = mustOpen(t, Config{fs: files, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	if got := s.Seen().Counters(7); got != "1,5" {
		t.Errorf("seen: got %s, want 1,5", got)
	}
	if got := slices.Sorted(maps.Keys(maps.Collect(s.Scan("")))); !slices.Equal(got, []string{"after", "before"}) {
		t.Errorf("got %v, want what is not lost", got)
	}
	if got := strings.Count(log.String(), "writes may be lost"); got != 1 {
		t.Errorf("got %d lines about damage, want 1:\n%s", got, &log)
	}
}

func TestFlushingIsDelayedOnlyUnderLoadAndWithSpace(t *testing.T) {
	cfg := Config{fs: newMemFS(), maxDirtyRecords: 4 * busyWrites, segmentBytes: 1 << 20, CheckpointBytes: 4 << 20}
	s, n := mustOpen(t, cfg), 0
	write := func(records, size int) {
		for range records {
			n++
			apply(t, s, put(fmt.Sprint("k", n), n, strings.Repeat("v", size)))
		}
	}
	check := func(when string, want bool) {
		t.Helper()
		if got := s.canDelayFlush(); got != want {
			t.Errorf("%s: put off %v, want %v", when, got, want)
		}
	}
	check("idle", false)
	write(busyWrites-1, 10)
	check("little is written", false)
	write(busyWrites, 10)
	check("much is written", true)
	check("no more is written", false)
	write(busyWrites, 10)
	_ = s.volume.SetFull(errors.New("full"))
	check("the disk is full", false)
	s.volume.ClearFull()
	write(busyWrites+1, 10)
	check("too many records wait", false)
	must(t, s.flushRound())
	write(busyWrites, 0)
	check("there is room again", true)
	write(4*busyWrites, 40<<10)
	must(t, s.flushing.run(s.flush))
	write(busyWrites, 0)
	check("a checkpoint is due", false)
}

func TestFlushStopsWhenWritersAreBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := newMemFS()
		s, n := mustOpen(t, Config{fs: files}), 0
		const burst = 500
		for ; n < burst; n++ {
			apply(t, s, put(fmt.Sprint("k", n), n+1, "v"))
		}
		back := true
		files.on = func(st step) error {
			if st.op == "write" && strings.HasPrefix(st.name, keysDir+"/") {
				time.Sleep(time.Millisecond) // of fake time
				if back {
					r := put(fmt.Sprint("k", n), n+1, "v")
					s.publishWrite(&pendingWrite{record: &r}, journal.Position{Segment: 1})
					n++
				}
			}
			return nil
		}
		if err := s.flushRound(); err != nil || n-s.dirty.flushableCount() == 0 || n-s.dirty.flushableCount() > burst/4 {
			t.Errorf("writers are back: got %v and %d of %d records left, want some filed and most left", err, s.dirty.flushableCount(), n)
		}
		if len(s.flushSignal) == 0 {
			t.Error("nobody goes on with what is left")
		}
		back = false
		if err := s.flushRound(); err != nil || s.dirty.flushableCount() > 0 {
			t.Errorf("writers have gone: got %v and %d records left, want none", err, s.dirty.flushableCount())
		}
		must(t, s.Close())
	})
}

func TestFlushingPausesUnderLoad(t *testing.T) {
	const records, perFile = 200, time.Millisecond
	for _, c := range []struct {
		name      string
		work      func(s *Store) error
		load, hot bool
		atLeast   time.Duration
	}{
		{"a round, idle", (*Store).flushRound, false, false, records * perFile},
		{"a round, under reads", (*Store).flushRound, true, false, (pauseFactor - 1) * records * perFile},
		{"a checkpoint, idle", (*Store).checkpoint, false, false, records * perFile},
		{"a checkpoint, under load", (*Store).checkpoint, true, false, (checkpointPauseFactor - 1) * records * perFile},
		{"a checkpoint that writers are about to wait for", (*Store).checkpoint, true, true, records * perFile},
	} {
		synctest.Test(t, func(t *testing.T) {
			files, s := openNew(t)
			apply(t, s, puts(records)...)
			if c.hot {
				s.checkpointBytes = s.journal.Size() / maxJournalFactor
			}
			files.on = func(st step) error {
				if st.op == "write" && strings.HasPrefix(st.name, keysDir+"/") {
					time.Sleep(perFile) // of fake time
				}
				return nil
			}
			done := make(chan struct{})
			defer close(done)
			go func() {
				for {
					select {
					case <-done:
						return
					case <-time.After(time.Millisecond):
						if c.load {
							_, _ = s.Lookup("k1")
						}
					}
				}
			}()
			began := time.Now()
			if err := c.work(s); err != nil || s.dirty.flushableCount() > 0 {
				t.Errorf("%s: got %v and %d records left, want none", c.name, err, s.dirty.flushableCount())
			}
			if took := time.Since(began); took < c.atLeast || took > 2*c.atLeast {
				t.Errorf("%s: took %v, want %v to twice that", c.name, took, c.atLeast)
			}
			must(t, s.Close())
		})
	}
}

func TestCloseDoesNotWaitForAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took := func(load int64) time.Duration {
			files, s := openNew(t)
			apply(t, s, puts(500)...)
			files.on = func(step) error {
				time.Sleep(time.Millisecond) // of fake time
				s.operations.Add(load)
				return nil
			}
			began := time.Now()
			must(t, s.Close())
			return time.Since(began)
		}
		if idle, loaded := took(0), took(1000); loaded > idle*11/10 {
			t.Errorf("took %v under load, %v without", loaded, idle)
		}
	})
}

func TestKeyWrittenManyTimesIsFlushedOnce(t *testing.T) {
	files, s := openNew(t)
	for n := range 20 {
		apply(t, s, put("hot", n+1, strings.Repeat("v", 20-n)))
	}
	writes := 0
	files.on = func(st step) error {
		if st.op == "write" && st.name == keyPath("hot") {
			writes++
		}
		return nil
	}
	if err := s.flushRound(); err != nil || writes != 1 {
		t.Errorf("got %v and %d writes, want one", err, writes)
	}
	apply(t, s, put("hot", 30, ""))
	must(t, s.flushRound())
	if data, err := files.ReadFile(keyPath("hot")); err != nil || !bytes.Equal(data, contentOf(put("hot", 30, ""))) {
		t.Errorf("file: got %q, %v", data, err)
	}
}

func TestJournalStaysBounded(t *testing.T) {
	files := newMemFS()
	cfg := tiny(files)
	s := mustOpen(t, cfg)
	highest := int64(0)
	for n := range 400 {
		apply(t, s, put(fmt.Sprint("k", n%7), n+1, "value"))
		highest = max(highest, s.journal.Size())
	}
	if limit := maxJournalFactor*s.checkpointThreshold() + 2*cfg.segmentBytes; highest > limit {
		t.Errorf("the journal grew to %d bytes, want at most %d", highest, limit)
	}
	names, err := files.List(journalDir)
	if want := int(maxJournalFactor*s.checkpointThreshold()/cfg.segmentBytes) + 3; err != nil || len(names) > want {
		t.Errorf("got %d files, %v, want at most %d", len(names), err, want)
	}
}

func TestIdleStoreWritesNothing(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "v"))
	must(t, s.flushRound())
	files.on = func(st step) error { t.Errorf("idle: %v", st); return nil }
	must(t, s.flushRound())
	files.on = nil
	must(t, s.Close())
	s = mustOpen(t, Config{fs: files})
	files.on = func(st step) error { t.Errorf("closing what was only opened: %v", st); return nil }
	must(t, s.Close())
}

func TestFlushWritesFilesWithinSeconds(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, Config{Dir: dir})
	for n := range 3 {
		key := fmt.Sprint("key", n)
		apply(t, s, put(key, n+1, "value"))
		file := filepath.Join(dir, filepath.FromSlash(keyPath(key)))
		for begun := time.Now(); ; time.Sleep(time.Millisecond) {
			data, err := os.ReadFile(file)
			if bytes.Equal(data, contentOf(put(key, n+1, "value"))) {
				break
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) || time.Since(begun) > 5*time.Second {
				t.Fatalf("%s holds %q, %v, after %v", file, data, err, time.Since(begun))
			}
		}
	}
}

// TestOnlyDamageThatTheJournalDoesNotRepairIsLogged has no snapshot, so that all files are read.
func TestOnlyDamageThatTheJournalDoesNotRepairIsLogged(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("lost", 1, "v"), put("short", 2, "v"))
	checkpointAll(t, s)
	apply(t, s, put("torn", 3, "v"))
	must(t, s.flushRound())
	files = files.kill()
	removeSnapshots(files)
	for _, key := range []string{"lost", "short", "torn"} {
		node, _, _ := files.find(keyPath(key))
		if node.data = node.data[:len(node.data)-1]; key != "short" {
			node.data = nil
		}
	}
	var log bytes.Buffer
	s = mustOpen(t, Config{fs: files, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	if got := strings.Count(log.String(), "record is damaged"); got != 2 || strings.Contains(log.String(), "torn") {
		t.Errorf("got %d lines about damage, want those of lost and short:\n%s", got, &log)
	}
	checkValue(t, s, "from the journal", "torn", "v")
}

package disk

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/disk/internal/headroom"
	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
)

// The headroom applies to bytes and to inodes, and counts the files that are still to be written.
func TestValuesLeaveHeadroom(t *testing.T) {
	const large = 1 << 40
	for name, test := range map[string]struct {
		room     Space
		waiting  int
		wantFull bool
	}{
		"unknown":                    {Space{}, 1000, false},
		"much":                       {Space{Free: large, Size: large, FreeFiles: 1 << 20, Files: 1 << 20}, 1000, false},
		"no fixed number of files":   {Space{Free: large, Size: large}, 1000, false},
		"two segments":               {Space{Free: 2 << 20, Size: large}, 0, true},
		"two segments and some":      {Space{Free: 3 << 20, Size: large}, 0, false},
		"some that others wait for":  {Space{Free: 3 << 20, Size: large}, 300, true},
		"few files":                  {Space{Free: large, Size: large, FreeFiles: headroom.Files, Files: 1 << 20}, 1, true},
		"files that others wait for": {Space{Free: large, Size: large, FreeFiles: headroom.Files + 100, Files: 1 << 20}, 101, true},
	} {
		t.Run(name, func(t *testing.T) {
			room := Space{}
			s := mustOpen(t, Config{fs: newMemFS(), segmentBytes: 1 << 20, querySpace: func() (Space, error) { return room, nil }})
			apply(t, s, puts(test.waiting)...)
			if err := s.syncFiles(false); err != nil {
				t.Fatal(err)
			}
			room = test.room
			if err := s.checkHeadroom(0); errors.Is(err, replication.ErrDiskFull) != test.wantFull {
				t.Errorf("got %v, want full %v", err, test.wantFull)
			}
		})
	}
}

func TestLargeValueNeedsSpaceForTheJournalAndItsFile(t *testing.T) {
	const segment = 1 << 20
	const size = 1 << 20
	for spare, want := range map[uint64]error{size * 3 / 2: replication.ErrDiskFull, size * 5 / 2: nil} {
		space := Space{Free: headroom.Segments*segment + spare, Size: 1 << 40}
		s := mustOpen(t, Config{
			fs: newMemFS(), segmentBytes: segment,
			querySpace: func() (Space, error) { return space, nil },
		})
		large := put("large", 1, strings.Repeat("v", size))
		if err := s.Apply([]replication.Record{large})[0].Err; !errors.Is(err, want) {
			t.Errorf("with %d bytes beyond the headroom: got %v, want %v", spare, err, want)
		}
		if reserved := s.incomingBytes.Load(); reserved != 0 {
			t.Errorf("%d bytes are still reserved after the write", reserved)
		}
	}
}

func TestJournalWritesThatTakeNoSpaceCauseNoRejection(t *testing.T) {
	space := Space{Free: 3 << 20, Size: 1 << 40}
	s := mustOpen(t, Config{
		fs: newMemFS(), segmentBytes: 1 << 20, noGoroutines: true,
		querySpace: func() (Space, error) { return space, nil },
	})
	scratch, err := s.createScratch()
	if err != nil {
		t.Fatal(err)
	}
	defer closeQuietly(scratch)
	shortages := 0
	for i := range 1000 { // each commit rewrites a page
		apply(t, s, put("hot", i+1, "value"))
		if s.decideSpace(0).IsShort() {
			shortages++
		}
		if _, err := scratch.WriteAt([]byte("x"), 0); err != nil {
			t.Fatalf("scratch file after %d commits: %v", i+1, err)
		}
	}
	if shortages == 0 || shortages > 10 {
		t.Errorf("%d commits required a sync of all files, want about one per free MiB", shortages)
	}
}

// The index rejects values like a full disk, before it runs out of space for keys.
func TestFullIndexRefusesValues(t *testing.T) {
	var room atomic.Int64
	s := mustOpen(t, Config{Dir: t.TempDir(), freeIndexBytes: room.Load})
	if err := s.Apply([]replication.Record{put("foo", 1, "bar")})[0].Err; !errors.Is(err, replication.ErrDiskFull) || !strings.Contains(err.Error(), "index") {
		t.Errorf("got %v, want ErrDiskFull that names the index", err)
	}
	if err := s.Apply([]replication.Record{tombstone("foo", 2)})[0].Err; !errors.Is(err, replication.ErrDiskFull) {
		t.Errorf("a delete at the very end: got %v, want ErrDiskFull", err)
	}
	room.Store(minIndexBytes)
	apply(t, s, tombstone("foo", 2))
	room.Store(headroomIndexBytes)
	awaitWritable(t, s)
	apply(t, s, put("foo", 3, "bar"))
}

// awaitWritable waits until the store has noticed that there is space.
func awaitWritable(t *testing.T, s *Store) {
	t.Helper()
	for began := time.Now(); s.Writable() != nil; time.Sleep(time.Millisecond) {
		if time.Since(began) > 20*time.Second {
			t.Fatalf("still %v", s.Writable())
		}
	}
}

// The value comes from another client, and is in the same batch as the delete.
func TestDeleteIsNotRefusedWithAValueOfItsKey(t *testing.T) {
	var room atomic.Int64
	room.Store(headroomIndexBytes)
	s := mustOpen(t, Config{fs: newMemFS(), freeIndexBytes: room.Load})
	apply(t, s, put("foo", 1, "bar"))
	room.Store(minIndexBytes)
	for n, batch := range [][]replication.Record{
		{tombstone("foo", 2), put("foo", 3, "bar")},
		{put("foo", 5, "bar"), tombstone("foo", 4)},
	} {
		for i, o := range s.Apply(batch) {
			if batch[i].Deleted != (o.Err == nil) || o.Err != nil && !errors.Is(o.Err, replication.ErrDiskFull) {
				t.Errorf("batch %d: %v: got %v, want only the value refused", n, batch[i].Version, o.Err)
			}
		}
		if m, err := s.Lookup("foo"); err != nil || !m.Deleted || s.Seen().Has(put("foo", 3+2*n, "").Version.Dot) {
			t.Errorf("batch %d: got %v, %v, seen %v, want the tombstone alone", n, m, err, s.Seen())
		}
	}
}

// Writers must not wait for a file system that is searching for space, and recovery must not depend
// on writes.
func TestFullDiskRejectsWritesImmediatelyAndRecovers(t *testing.T) {
	var free atomic.Uint64
	s := mustOpen(t, Config{Dir: t.TempDir(), querySpace: func() (Space, error) { return Space{Free: free.Load(), Size: 1 << 40}, nil }})
	refused := func(what string) {
		t.Helper()
		if err := s.Apply([]replication.Record{put("foo", 1, "bar")})[0].Err; !errors.Is(err, replication.ErrDiskFull) {
			t.Errorf("%s: got %v, want ErrDiskFull", what, err)
		}
	}
	refused("first")
	s.flushing.running.Lock() // as if writing a file blocked forever
	refused("once it is known")
	apply(t, s, tombstone("foo", 2))
	s.flushing.running.Unlock()
	free.Store(1 << 30)
	awaitWritable(t, s)
	apply(t, s, put("foo", 3, "bar"))
}

// On a disk with space for only four segments, renewals continue indefinitely, because they never take
// the segment that the next checkpoint needs.
func TestCheckpointsFreeTheSpaceOfRenewals(t *testing.T) {
	const segment = 256 << 10
	files, isFull := newMemFS(), false
	var s *Store
	free := func() int64 {
		_, further := s.journal.Capacity()
		return segment/2 + int64(4-s.journal.Count()-further)*segment
	}
	s = mustOpen(t, Config{fs: files, segmentBytes: segment, noGoroutines: true, querySpace: func() (Space, error) {
		if !isFull {
			return Space{}, nil
		}
		return Space{Free: uint64(max(0, free())), Size: 1 << 40}, nil
	}})
	value, counter := strings.Repeat("v", 10<<10), 1
	apply(t, s, put("session", counter, value))
	isFull = true
	s.hasGoroutines = true // so that writers leave the search for space to flushRound
	defer func() { s.hasGoroutines = false }()
	_ = s.volume.SetFull(replication.ErrDiskFull)
	s.freeSpace.invalidate()
	counter++
	apply(t, s, put("session", counter, value))
	_ = s.flushRound() // the first checkpoint; the disk stays full
	for round := range 10 {
		before := counter
		for s.freeSpace.invalidate(); s.Apply([]replication.Record{put("session", counter+1, value)})[0].Err == nil; s.freeSpace.invalidate() {
			counter++
		}
		if counter == before || s.journal.Count() > 3 {
			t.Fatalf("round %d: got %d renewals and %d segments, want some renewals and an unused segment", round, counter-before, s.journal.Count())
		}
		if err := s.flushRound(); !errors.Is(err, replication.ErrDiskFull) {
			t.Fatalf("round %d: got %v, want that the disk stays full", round, err)
		}
	}
}

// The short journal frees the space of earlier writes.
func TestFullDiskGetsAShortJournal(t *testing.T) {
	room := Space{}
	s := mustOpen(t, Config{fs: newMemFS(), segmentBytes: 4 << 10, CheckpointBytes: 1 << 20, querySpace: func() (Space, error) { return room, nil }})
	for i := range 100 {
		apply(t, s, put("foo", i+1, strings.Repeat("v", 1000)))
	}
	before := s.Stats().JournalSegments
	room = Space{Free: 1, Size: 1 << 40}
	for range 3 {
		if err := s.reclaimSpace(); !errors.Is(err, replication.ErrDiskFull) {
			t.Fatalf("got %v, want ErrDiskFull", err)
		}
	}
	if after, made := s.Stats().JournalSegments, s.Stats().Checkpoints; before < 20 || after > 2 || made > 2 {
		t.Errorf("got %d segments before and %d after %d checkpoints, want 2 at most after 2", before, after, made)
	}
}

// Relogging many tombstones would use up the rest of the journal.
func TestCheckpointWithoutSpaceLeavesTheJournalToDeletes(t *testing.T) {
	files, room := newMemFS(), Space{}
	s := mustOpen(t, Config{fs: files, segmentBytes: 1 << 20, CheckpointBytes: 64 << 20, querySpace: func() (Space, error) { return room, nil }, noGoroutines: true})
	graves := func(name string, n int) (records []replication.Record) {
		for i := range n {
			records = append(records, tombstone(fmt.Sprint(name, i), i+1))
		}
		return records
	}
	apply(t, s, graves("old", 8*maxBatch)...)
	for i := range 10 {
		apply(t, s, put("foo", 1<<20+i, strings.Repeat("v", 900<<10)))
	}
	must(t, s.prepareSegment())
	room = Space{Free: 1, Size: 1 << 40}
	s.freeSpace.invalidate()
	files.on = failsWith(syscall.ENOSPC, files.needsRoom)
	for range 3 {
		if err := s.reclaimSpace(); !errors.Is(err, replication.ErrDiskFull) {
			t.Fatalf("got %v, want ErrDiskFull", err)
		}
	}
	apply(t, s, graves("new", 2*maxBatch)...)
}

// Some file systems need new space to overwrite a file.
func TestOverwritingTheJournalMayUseTheBallast(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "bar"))
	full := failsWith(syscall.ENOSPC, func(st step) bool {
		reserve, _, _ := files.find(volume.BallastFile)
		return st.op == "write" && reserve != nil
	})
	files.on = full
	apply(t, s, tombstone("foo", 2))
	files.on = nil
	must(t, s.Close())
	files.on = full
	s = mustOpen(t, Config{fs: files})
	if _, err := s.RegisterOrigin(100); err != nil {
		t.Errorf("begin: %v", err)
	}
}

// Otherwise other programs could stop checkpoints by filling the disk.
func TestSnapshotMayUseTheBallast(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "bar"))
	files.on = failsWith(syscall.ENOSPC, func(st step) bool {
		reserve, _, _ := files.find(volume.BallastFile)
		return strings.HasPrefix(st.name, "index-") && reserve != nil
	})
	if err := s.checkpoints.run(s.checkpoint); err != nil {
		t.Errorf("got %v, want nil", err)
	}
}

// Some file systems report their free space accurately only after a sync.
func TestFilesAreSyncedBeforeValuesAreRefused(t *testing.T) {
	files, synced := newMemFS(), 0
	room := Space{}
	s := mustOpen(t, Config{fs: files, segmentBytes: 64 << 10, querySpace: func() (Space, error) { return room, nil }})
	apply(t, s, puts(100)...)
	must(t, s.flush())
	files.on = func(st step) error {
		if st.op == "syncall" {
			synced++
			room.Free -= 100 << 10
		}
		return nil
	}
	room = Space{Free: 400 << 10, Size: 1 << 40}
	s.freeSpace.invalidate()
	apply(t, s, put("some", 101, "is left"))
	room.Free = 300 << 10
	s.freeSpace.invalidate()
	s.writtenBytes.Add(200 << 10)
	if err := s.flushRound(); err != nil || synced != 2 {
		t.Errorf("with space that is not enough for what may not be counted yet: got %v and %d syncs, want 1 more", err, synced)
	}
	room.Free = 100 << 10
	s.freeSpace.invalidate()
	if err := s.Apply([]replication.Record{put("none", 102, "is left")})[0].Err; !errors.Is(err, replication.ErrDiskFull) || synced != 2 {
		t.Errorf("got %v after %d syncs, want ErrDiskFull after 2", err, synced)
	}
}

func TestFreeSpaceIsQueriedLessOftenWhileThereIsPlenty(t *testing.T) {
	for free, want := range map[uint64]int{ampleBytes: 10, ampleBytes - 1: 100} {
		synctest.Test(t, func(t *testing.T) {
			asked := 0
			l := freeSpaceCache{query: func() (Space, error) {
				asked++
				return Space{Size: 1 << 40, Free: free}, nil
			}}
			for began := time.Now(); time.Since(began) < time.Second; time.Sleep(time.Millisecond) {
				l.current(maxSpaceAge)
			}
			if asked < want*8/10 || asked > want {
				t.Errorf("with %d bytes free it was asked %d times in a second, want about %d", free, asked, want)
			}
		})
	}
}

func TestRenewalsUseTheHeadroomAndLeaveSpaceForDeletes(t *testing.T) {
	const segment = 1 << 20
	room := Space{}
	s := mustOpen(t, Config{fs: newMemFS(), segmentBytes: segment, querySpace: func() (Space, error) { return room, nil }, noGoroutines: true})
	apply(t, s, put("session", 1, "value"), put("gone", 2, "value"), tombstone("gone", 3))
	counter := 3
	write := func(free uint64, key, value string) error {
		room = Space{Free: free, Size: 1 << 40}
		s.freeSpace.invalidate()
		counter++
		r := put(key, counter, value)
		r.Ends = 1 << 50
		return s.Apply([]replication.Record{r})[0].Err
	}
	for key, value := range map[string]string{"new": "", "gone": "value", "session": "longer value"} {
		if err := write(segment, key, value); !errors.Is(err, replication.ErrDiskFull) {
			t.Errorf("%s adds data: got %v, want ErrDiskFull", key, err)
		}
	}
	if err := write(segment, "session", "value"); err != nil {
		t.Errorf("renewal within the headroom: %v", err)
	}
	if err := s.Writable(); !errors.Is(err, replication.ErrDiskFull) {
		t.Errorf("after a renewal: got %v, want that the disk is still full", err)
	}
	if err := write(1<<10, "session", "value"); !errors.Is(err, replication.ErrDiskFull) {
		t.Errorf("renewal without space for its file: got %v, want ErrDiskFull", err)
	}
	_, err := s.journal.Rotate()
	must(t, err)
	room = Space{Free: segment, Size: 1 << 40}
	s.freeSpace.invalidate()
	if left := s.decideSpace(0).ForRenewals; left > 0 {
		t.Errorf("got %d bytes for renewals, although the next journal segment needs them", left)
	}
	apply(t, s, tombstone("session", 100))
}

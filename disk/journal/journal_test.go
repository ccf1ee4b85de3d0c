package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// memFiles is a directory in memory whose bytes can be changed and whose operations can fail. Power
// cuts are tested in package disk, which has a model of them.
type memFiles struct {
	mu    sync.Mutex
	files map[string]*memFile
	on    func(op, name string) error // called before each step that changes something

	onRead func(name string, from, to int64) error // called before each read of the bytes [from, to)
}

type memFile struct {
	dir  *memFiles
	name string
	data []byte
}

func newFiles() *memFiles { return &memFiles{files: map[string]*memFile{}} }

func (m *memFiles) clone() *memFiles {
	c := newFiles()
	for name, f := range m.files {
		c.files[name] = &memFile{c, name, bytes.Clone(f.data)}
	}
	return c
}

func (m *memFiles) do(op, name string, change func() error) error {
	if m.on != nil {
		if err := m.on(op, name); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return change()
}

func (m *memFiles) List() ([]string, error) { return slices.Sorted(maps.Keys(m.files)), nil }

func (m *memFiles) Create(name string) (File, error) {
	f := &memFile{dir: m, name: name}
	return f, m.do("create", name, func() error {
		if m.files[name] != nil {
			return os.ErrExist
		}
		m.files[name] = f
		return nil
	})
}

func (m *memFiles) Open(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.files[name]; f != nil {
		return f, nil
	}
	return nil, os.ErrNotExist
}

func (m *memFiles) Rename(from, to string) error {
	return m.do("rename", to, func() error {
		m.files[to] = m.files[from]
		m.files[to].name = to
		delete(m.files, from)
		return nil
	})
}

func (m *memFiles) Remove(name string) error {
	return m.do("remove", name, func() error {
		delete(m.files, name)
		return nil
	})
}

func (m *memFiles) Close() error { return nil }

func (m *memFiles) SyncNames() error {
	return m.do("syncnames", "", func() error { return nil })
}

func (f *memFile) ReadAt(b []byte, offset int64) (int, error) {
	if f.dir.onRead != nil {
		if err := f.dir.onRead(f.name, offset, offset+int64(len(b))); err != nil {
			return 0, err
		}
	}
	f.dir.mu.Lock()
	defer f.dir.mu.Unlock()
	n := copy(b, f.data[min(int(offset), len(f.data)):])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) WriteAt(b []byte, offset int64) (int, error) {
	err := f.dir.do("write", f.name, func() error {
		if grow := int(offset) + len(b) - len(f.data); grow > 0 {
			f.data = append(f.data, make([]byte, grow)...)
		}
		copy(f.data[offset:], b)
		return nil
	})
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

func (f *memFile) Close() error               { return nil }
func (f *memFile) Stat() (fs.FileInfo, error) { return memInfo{size: int64(len(f.data))}, nil }

type memInfo struct {
	fs.FileInfo
	size int64
}

func (i memInfo) Size() int64 { return i.size }

func (f *memFile) Sync() error {
	return f.dir.do("sync", f.name, func() error { return nil })
}

const testSegment = 512

func passing(err error) bool { return errors.Is(err, syscall.ENOSPC) }

func config(files Directory) Config {
	return Config{Directory: files, SegmentBytes: testSegment, ReservedBytes: 48, IsTemporary: passing}
}

// replayed collects the entries and the damage that Open reports.
type replayed struct {
	entries []string
	at      []Position
	damage  []error
}

func (r *replayed) replay(at Position, payload []byte, damage error) error {
	if damage != nil {
		r.damage = append(r.damage, damage)
		return nil
	}
	r.entries, r.at = append(r.entries, string(payload)), append(r.at, at)
	return nil
}

// check expects certain entries and no damage.
func (r *replayed) check(t *testing.T, when string, want []string) {
	t.Helper()
	if !slices.Equal(r.entries, want) || len(r.damage) > 0 {
		t.Errorf("%s: got %.1000q, damage %v, want %.1000q", when, r.entries, r.damage, want)
	}
}

func open(t testing.TB, files Directory, from uint64) (*Journal, *replayed) {
	t.Helper()
	r := new(replayed)
	j, err := Open(config(files), from, r.replay)
	if err != nil {
		t.Fatal(err)
	}
	return j, r
}

func mustAppend(t testing.TB, j *Journal, payloads ...string) []Position {
	t.Helper()
	var all [][]byte
	for _, p := range payloads {
		all = append(all, []byte(p))
	}
	at, err := j.Append(nil, all...)
	if err != nil || len(at) != len(payloads) {
		t.Fatalf("append: got %v, %v", at, err)
	}
	return at
}

// filled returns a journal of a few segments and its entries, frame by frame.
func filled(t testing.TB) (*memFiles, [][]string) {
	files := newFiles()
	j, _ := open(t, files, 1)
	var frames [][]string
	for i := range 24 {
		frame := []string{fmt.Sprintf("entry %d", i)}
		if i%3 == 0 {
			frame = append(frame, strings.Repeat("x", i), "last of a frame")
		}
		mustAppend(t, j, frame...)
		frames = append(frames, frame)
	}
	if _, current := j.Segments(); current < 3 {
		t.Fatalf("got %d segments, want a few", current)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	return files, frames
}

func TestEntriesAreReadInOrderAndByPosition(t *testing.T) {
	files, frames := filled(t)
	want := slices.Concat(frames...)
	for range 3 { // each Open continues where the one before ended
		j, got := open(t, files, 1)
		got.check(t, "opened", want)
		positions := append(got.at, mustAppend(t, j, "more", "")...)
		want = append(want, "more", "")
		for i, at := range positions {
			if payload, err := j.ReadAt(at); err != nil || string(payload) != want[i] {
				t.Errorf("read at %+v: got %q, %v, want %q", at, payload, err, want[i])
			}
			at.Offset++
			if _, err := j.ReadAt(at); err == nil {
				t.Errorf("read at %+v: got no error, want one", at)
			}
		}
	}
}

// Appending, preparing a segment and removing the segment that is being read must all continue
// during a slow read. If the file has been reused for another segment meanwhile, its bytes must not
// be returned as the entry.
func TestNothingWaitsForASlowRead(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	at := mustAppend(t, j, "slow")[0]
	reading, goOn := make(chan bool), make(chan bool)
	files.onRead = func(string, int64, int64) error {
		reading <- true
		<-goOn
		return nil
	}
	read := make(chan error)
	go func() {
		_, err := j.ReadAt(at)
		read <- err
	}()
	<-reading
	done := make(chan error)
	go func() {
		_, err := j.Append(nil, []byte("quick"))
		if ended, rotated := j.Rotate(); err == nil && rotated == nil {
			err = errors.Join(j.Remove(ended), j.Prepare())
		}
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("an append waits for a read")
	}
	files.onRead = nil
	close(goOn)
	if err := <-read; !errors.Is(err, ErrRemoved) {
		t.Errorf("got %v of a segment that was removed meanwhile, want ErrRemoved", err)
	}
}

func TestReplayStartsAtTheGivenSegment(t *testing.T) {
	files, _ := filled(t)
	_, all := open(t, files.clone(), 1)
	for from := uint64(1); from < 9; from++ {
		c := files.clone()
		j, got := open(t, c, from)
		var want []string
		for i, at := range all.at {
			if at.Segment >= from {
				want = append(want, all.entries[i])
			}
		}
		got.check(t, fmt.Sprint("from ", from), want)
		if at := mustAppend(t, j, "new"); at[0].Segment < from {
			t.Errorf("from %d: appended at %+v, which the next Open would not replay", from, at)
		}
		if oldest, _ := j.Segments(); oldest != 1 {
			t.Errorf("from %d: oldest is %d, want 1", from, oldest)
		}
	}
}

// TestTruncatedSegmentLosesOnlyLaterEntries cuts the last segment at each byte, as only damage can.
func TestTruncatedSegmentLosesOnlyLaterEntries(t *testing.T) {
	files, frames := filled(t)
	_, all := open(t, files.clone(), 1)
	last := all.at[len(all.at)-1].Segment
	for n := range testSegment + 1 {
		c := files.clone()
		f := c.files[segmentName(last)]
		f.data = f.data[:n]
		j, got := open(t, c, 1)
		if !prefixOfFrames(got.entries, frames) {
			t.Fatalf("cut to %d: got %q", n, got.entries)
		}
		if told := len(got.damage) > 0; told != (n < testSegment) {
			t.Fatalf("cut to %d: damage %v", n, got.damage)
		}
		at := mustAppend(t, j, "after")
		if payload, err := j.ReadAt(at[0]); err != nil || string(payload) != "after" {
			t.Fatalf("cut to %d: read %q, %v", n, payload, err)
		}
		_, again := open(t, c, 1)
		if want := append(got.entries, "after"); !slices.Equal(again.entries, want) {
			t.Fatalf("cut to %d, opened again: got %q, want %q", n, again.entries, want)
		}
	}
}

// prefixOfFrames reports whether entries are exactly those of the first few frames.
func prefixOfFrames(entries []string, frames [][]string) bool {
	for _, f := range frames {
		if len(entries) == 0 {
			return true
		}
		if len(entries) < len(f) || !slices.Equal(entries[:len(f)], f) {
			return false
		}
		entries = entries[len(f):]
	}
	return len(entries) == 0
}

// TestTornLastFrameIsNotCorruption keeps only a beginning or only an end of the last frame.
func TestTornLastFrameIsNotCorruption(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	mustAppend(t, j, "first")
	before := files.clone()
	mustAppend(t, j, "second", "third")
	size := int(j.end) // of all frames
	for n := range size {
		for _, beginning := range []bool{true, false} {
			c := before.clone()
			data, whole := c.files[segmentName(1)].data, files.files[segmentName(1)].data
			if beginning {
				copy(data, whole[:n])
			} else {
				copy(data[n:], whole[n:])
			}
			complete := bytes.Equal(data, whole)
			_, got := open(t, c, 1)
			want := []string{"first"}
			if complete {
				want = []string{"first", "second", "third"}
			}
			got.check(t, fmt.Sprint("torn at ", n), want)
		}
	}
}

// TestFlippedBitIsReportedAndLosesOneFrame flips a bit at each position. Damage to the very
// last frame is the one kind that goes unreported.
func TestFlippedBitIsReportedAndLosesOneFrame(t *testing.T) {
	files, frames := filled(t)
	_, all := open(t, files.clone(), 1)
	lastEntry := all.at[len(all.at)-1]
	want := slices.Concat(frames...)
	for file := range files.files {
		for n := range testSegment {
			c := files.clone()
			c.files[file].data[n] ^= 1 << (n % 8)
			j, got := open(t, c, 1)
			if slices.Equal(got.entries, want) && len(got.damage) == 0 {
				continue // between frames, or after the last one
			}
			inLast := file == segmentName(lastEntry.Segment) && n >= int(lastEntry.Offset)-frameHeadSize-100
			if len(got.damage) == 0 && !inLast {
				t.Fatalf("%s, byte %d: nothing told, got %q", file, n, got.entries)
			}
			if n >= headerSize && !withoutOneFrame(got.entries, frames) {
				t.Fatalf("%s, byte %d: got %q, want all but one frame", file, n, got.entries)
			}
			for _, e := range got.entries {
				if !slices.Contains(want, e) {
					t.Fatalf("%s, byte %d: got %q, which was never appended", file, n, e)
				}
			}
			at := mustAppend(t, j, "after")
			if _, again := open(t, c, 1); !slices.Contains(again.entries, "after") || at[0].Segment == 0 {
				t.Fatalf("%s, byte %d: what is appended then is lost", file, n)
			}
		}
	}
}

func withoutOneFrame(entries []string, frames [][]string) bool {
	for i := range frames {
		if slices.Equal(entries, slices.Concat(slices.Delete(slices.Clone(frames), i, i+1)...)) {
			return true
		}
	}
	return false
}

func TestMissingSegmentIsDamage(t *testing.T) {
	files, frames := filled(t)
	for _, file := range []string{segmentName(1), segmentName(2)} {
		c := files.clone()
		delete(c.files, file)
		_, got := open(t, c, 1)
		if len(got.damage) == 0 || len(got.entries) >= len(slices.Concat(frames...)) {
			t.Errorf("without %s: got %q, damage %v", file, got.entries, got.damage)
		}
	}
}

// TestReusedSegmentDoesNotReplayOldEntries fills segments that are made of spares.
func TestReusedSegmentDoesNotReplayOldEntries(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	var want []string
	reused := false
	files.on = func(op, file string) error {
		reused = reused || op == "rename" && strings.HasPrefix(file, spareName+"-")
		return nil
	}
	for i := range 200 {
		entry := fmt.Sprintf("entry %d %s", i, strings.Repeat("y", i%40))
		at := mustAppend(t, j, entry)
		want = append(want, entry)
		if i%11 == 0 && at[0].Segment > 2 {
			if err := j.Remove(at[0].Segment - 2); err != nil {
				t.Fatal(err)
			}
		}
		oldest, _ := j.Segments()
		_, got := open(t, files.clone(), oldest)
		if len(got.damage) > 0 || !slices.Equal(got.entries, want[len(want)-len(got.entries):]) {
			t.Fatalf("after %d entries: got %q, damage %v", i, got.entries, got.damage)
		}
	}
	if !reused {
		t.Error("no segment was used again")
	}
}

func TestRemoveDeletesOldestFirstAndKeepsTheCurrentSegment(t *testing.T) {
	files, _ := filled(t)
	j, got := open(t, files, 1)
	_, current := j.Segments()
	var removed []string
	files.on = func(op, file string) error {
		if op == "remove" {
			removed = append(removed, file)
		}
		return nil
	}
	before := j.Size()
	if err := j.Remove(current + 5); err != nil {
		t.Fatal(err)
	}
	if !slices.IsSorted(removed) || j.Size() != testSegment || before != int64(current)*testSegment {
		t.Errorf("removed %v, size from %d to %d", removed, before, j.Size())
	}
	if _, err := j.ReadAt(got.at[0]); !errors.Is(err, ErrRemoved) {
		t.Errorf("read of a removed segment: got %v, want ErrRemoved", err)
	}
	if _, err := j.ReadAt(got.at[len(got.at)-1]); err != nil {
		t.Errorf("read of the current segment: %v", err)
	}
	_, again := open(t, files, current)
	if len(again.entries) == 0 || len(again.damage) > 0 {
		t.Errorf("opened again: got %q, damage %v", again.entries, again.damage)
	}
}

func TestRotateStartsANewSegment(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	before := mustAppend(t, j, "before")
	ended, err := j.Rotate()
	after := mustAppend(t, j, "after")
	if err != nil || before[0].Segment != ended || after[0].Segment != ended+1 {
		t.Errorf("got %v before segment %d ended and %v after, %v", before, ended, after, err)
	}
}

func TestAppendAcceptsAnEntryLongerThanASegment(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	long := strings.Repeat("long ", testSegment)
	want := []string{"a", long, "b", long, long, "c"}
	for _, e := range want {
		at := mustAppend(t, j, e)
		if got, err := j.ReadAt(at[0]); err != nil || string(got) != e {
			t.Errorf("read: %d bytes, %v, want %d", len(got), err, len(e))
		}
	}
	j, got := open(t, files, 1)
	got.check(t, "with long ones", want)
	_, current := j.Segments()
	if err := j.Remove(current); err != nil {
		t.Fatal(err)
	}
}

// TestAppendReservedWorksAfterALongEntry checks that AppendReserved works after an entry longer than a
// segment, which takes the reserved bytes.
func TestAppendReservedWorksAfterALongEntry(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	files.on = func(op, file string) error {
		if op == "create" {
			return syscall.ENOSPC
		}
		return nil
	}
	if _, err := j.Append(nil, make([]byte, testSegment)); !errors.Is(err, ErrNotWritten) {
		t.Errorf("no room for another segment: got %v, want ErrNotWritten", err)
	}
	j, _ = open(t, files, 1)
	if err := j.AppendReserved([]byte("last")); err != nil {
		t.Errorf("append last: %v", err)
	}
}

func TestWriteOrSyncErrorIsFinal(t *testing.T) {
	for _, tc := range []struct {
		op  string
		err error
	}{{"write", syscall.EIO}, {"sync", syscall.EIO}, {"sync", syscall.ENOSPC}} {
		files := newFiles()
		j, _ := open(t, files, 1)
		mustAppend(t, j, "one")
		tries := 0
		files.on = func(op, _ string) error {
			if op == tc.op {
				tries++
				return tc.err
			}
			return nil
		}
		for range 2 {
			if _, err := j.Append(nil, []byte("two")); !errors.Is(err, tc.err) || errors.Is(err, ErrNotWritten) {
				t.Errorf("%s: got %v, want %v", tc.op, err, tc.err)
			}
		}
		files.on = nil
		_, rotate := j.Rotate()
		for _, err := range []error{j.Prepare(), rotate, j.AppendReserved([]byte("three"))} {
			if !errors.Is(err, tc.err) {
				t.Errorf("%s: afterwards got %v, want %v", tc.op, err, tc.err)
			}
		}
		if tries != 1 {
			t.Errorf("%s was tried %d times, want once", tc.op, tries)
		}
	}
}

// TestSyncNamesFollowsWhenAFileGrows checks that SyncNames follows when a file has grown, because
// syncing the file alone may not make its length durable.
func TestSyncNamesFollowsWhenAFileGrows(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	written := false
	files.on = func(op, file string) error {
		written = written || op == "write" && file != spareName
		if written && op == "syncnames" {
			return syscall.EROFS
		}
		return nil
	}
	mustAppend(t, j, "short")
	written = false
	if _, err := j.Append(nil, bytes.Repeat([]byte("long "), testSegment)); !errors.Is(err, syscall.EROFS) || errors.Is(err, ErrNotWritten) {
		t.Errorf("got %v, want %v", err, syscall.EROFS)
	}
}

func TestAppendRecoversFromAFullDisk(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	var want []string
	full := func(op, file string) error {
		if op == "create" || op == "write" && file == spareName {
			return syscall.ENOSPC
		}
		return nil
	}
	mustAppend(t, j, "first")
	want = append(want, "first")
	if err := j.Prepare(); err != nil || j.next == nil {
		t.Fatalf("prepare: %v", err)
	}
	files.on = full
	var err error
	for err == nil { // one segment is prepared already
		entry := fmt.Sprint("entry ", len(want))
		if _, err = j.Append(nil, []byte(entry)); err == nil {
			want = append(want, entry)
		}
	}
	if !errors.Is(err, ErrNotWritten) || !errors.Is(err, syscall.ENOSPC) || len(want) < testSegment*2/60 {
		t.Errorf("got %v after %d entries, want ErrNotWritten", err, len(want))
	}
	if err := j.AppendReserved([]byte("last")); err != nil {
		t.Errorf("append last: %v", err)
	}
	want = append(want, "last")
	if err := j.AppendReserved([]byte("one too many for the slack that is left")); !errors.Is(err, ErrNotWritten) {
		t.Errorf("append last twice: got %v, want ErrNotWritten", err)
	}
	j, got := open(t, files, 1)
	got.check(t, "opened on the full disk", want)
	files.on = nil
	mustAppend(t, j, "room again")
}

// The test blocks the first sync until all other writers have joined the next batch.
func TestWaitingAppendsShareASync(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	mustAppend(t, j, "x")
	syncs, holding, hold := 0, make(chan struct{}), make(chan struct{})
	files.on = func(op, _ string) error {
		if op == "sync" {
			if syncs++; syncs == 1 {
				close(holding)
				<-hold
			}
		}
		return nil
	}
	var all sync.WaitGroup
	all.Go(func() { mustAppend(t, j, "one") })
	<-holding
	const writers = 8
	for range writers {
		all.Go(func() { mustAppend(t, j, "two") })
	}
	for joined := 0; joined < writers*(entryHeadSize+3); {
		j.mu.Lock()
		if len(j.queue) > 0 {
			joined = len(j.queue[0].buffer) - frameHeadSize
		}
		j.mu.Unlock()
	}
	close(hold)
	all.Wait()
	if syncs != 2 {
		t.Errorf("got %d syncs for %d appends, want 2", syncs, writers+1)
	}
}

func TestConcurrentAppendsAreStoredExactlyOnce(t *testing.T) {
	files := newFiles()
	j, _ := open(t, files, 1)
	var all sync.WaitGroup
	const writers, rounds = 8, 50
	for w := range writers {
		all.Go(func() {
			for i := range rounds {
				e := fmt.Sprintf("%d of %d", i, w)
				for _, at := range mustAppend(t, j, e) {
					if got, err := j.ReadAt(at); err != nil || string(got) != e {
						t.Errorf("read %s: got %q, %v", e, got, err)
					}
				}
			}
		})
	}
	for range 5 {
		if err := j.Prepare(); err != nil {
			t.Error(err)
		}
		if _, err := j.Rotate(); err != nil {
			t.Error(err)
		}
	}
	all.Wait()
	_, got := open(t, files, 1)
	next := map[string]int{}
	for _, e := range got.entries {
		var i int
		var w string
		if _, err := fmt.Sscanf(e, "%d of %s", &i, &w); err != nil || next[w] != i {
			t.Fatalf("got %q, want number %d", e, next[w])
		}
		next[w]++
	}
	if len(got.entries) != writers*rounds || len(got.damage) > 0 {
		t.Errorf("got %d entries, damage %v, want %d", len(got.entries), got.damage, writers*rounds)
	}
}

func FuzzReplay(f *testing.F) {
	files, _ := filled(f)
	for _, file := range files.files {
		f.Add(file.data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		files := newFiles()
		files.files[segmentName(1)] = &memFile{files, segmentName(1), data}
		j, got := open(t, files, 1)
		mustAppend(t, j, "after")
		_, again := open(t, files, 1)
		if want := append(got.entries, "after"); !slices.Equal(again.entries, want) {
			t.Fatalf("got %q, want %q", again.entries, want)
		}
	})
}

// A sync of appended entries waits for everything that the disk has yet to write.
func TestNewSegmentIsSyncedInShortParts(t *testing.T) {
	files := newFiles()
	cfg := config(files)
	cfg.SegmentBytes = 3*int64(len(blank)) + 1000
	j, err := Open(cfg, 1, new(replayed).replay)
	if err != nil {
		t.Fatal(err)
	}
	var most, synced int // bytes of the file that becomes the next segment
	files.on = func(op, name string) error {
		if name == spareName && op == "sync" {
			length := len(files.files[name].data)
			most, synced = max(most, length-synced), length
		}
		return nil
	}
	if err := j.Prepare(); err != nil {
		t.Fatal(err)
	}
	if most != len(blank) || int64(synced) != cfg.SegmentBytes {
		t.Errorf("%d bytes were synced in parts of up to %d, want %d in parts of %d", synced, most, cfg.SegmentBytes, len(blank))
	}
}

// Some file systems allocate space only at the sync, and some need new space even to overwrite.
func TestPrepareRecoversFromAFullDiskAtAnyStep(t *testing.T) {
	for step := range 4 { // the zeros and the header are each written and synced
		files := newFiles()
		j, _ := open(t, files, 1)
		mustAppend(t, j, "before")
		steps := 0
		files.on = func(op, name string) error {
			if name == spareName && (op == "write" || op == "sync") {
				if steps++; steps > step {
					return syscall.ENOSPC
				}
			}
			return nil
		}
		if err := j.Prepare(); !errors.Is(err, ErrNotWritten) || !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("step %d: got %v, want ErrNotWritten because of ENOSPC", step, err)
		}
		files.on = nil
		mustAppend(t, j, "after")
		if err := j.Prepare(); err != nil {
			t.Errorf("step %d, with room: got %v, want no error", step, err)
		}
	}
}

func TestOutdatedFilesGetNoNewEntries(t *testing.T) {
	files := newFiles()
	outdated := make(map[*memFile]bool)
	j, err := Open(Config{
		Directory: files, SegmentBytes: 16 << 10,
		IsOutdated: func(name string) bool { return outdated[files.files[name]] },
	}, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = j.Rotate()
	if err := errors.Join(err, j.Prepare(), j.Remove(1), j.ReplaceOutdated()); err != nil || len(files.files) != 3 {
		t.Fatalf("got %v and %d files, want a spare, the current segment and the next one", err, len(files.files))
	}
	for _, f := range files.files {
		outdated[f] = true
	}
	err = j.ReplaceOutdated()
	at, appendErr := j.Append(nil, []byte("entry"))
	if err := errors.Join(err, appendErr); err != nil {
		t.Fatal(err)
	}
	if at[0].Segment != 4 || outdated[files.files[segmentName(4)]] {
		t.Errorf("the entry is in segment %d, want it in a new file for segment 4", at[0].Segment)
	}
}

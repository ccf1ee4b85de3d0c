package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication"
)

func TestFileThatCannotBeWrittenStopsNothingElse(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("long", 50)
	deep := filepath.Join(t.TempDir(), "data")
	// So that the whole path is too long, as a name may be elsewhere.
	for len(deep) < 4096-len("/keys/00/")-len(long) {
		deep = filepath.Join(deep, strings.Repeat("d", min(200, max(1, 4095-len("/keys/00/")-len(long)-len(deep)))))
	}
	for name, test := range map[string]struct {
		dir, key string
		spoil    func(file string) error
		want     error
	}{
		"its name is too long":      {deep, long, func(string) error { return nil }, syscall.ENAMETOOLONG},
		"a directory has its place": {t.TempDir(), "foo", func(file string) error { return os.MkdirAll(filepath.Join(file, "full"), 0o700) }, syscall.EISDIR},
		"a file has its directory's": {t.TempDir(), "foo", func(file string) error {
			return errors.Join(os.RemoveAll(filepath.Dir(file)), os.WriteFile(filepath.Dir(file), nil, 0o600))
		}, syscall.ENOTDIR},
		"its directory was taken away": {t.TempDir(), "foo", func(file string) error { return os.RemoveAll(filepath.Dir(file)) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := mustOpen(t, Config{Dir: test.dir, noGoroutines: true, segmentBytes: 4 << 10, CheckpointBytes: 8 << 10})
			apply(t, s, put("other", 1, "value"))
			checkpointAll(t, s)
			must(t, test.spoil(filepath.Join(test.dir, keyPath(test.key))))
			for n := 2; n < 20; n++ {
				apply(t, s, put(test.key, n, fmt.Sprint(n)), put("other", n, strings.Repeat("value", 50)))
				checkpointAll(t, s)
			}
			if segments := s.Stats().JournalSegments; segments > 8 {
				t.Errorf("the journal has %d segments, want checkpoints to go on", segments)
			}
			must(t, s.Close())
			s = mustOpen(t, Config{Dir: test.dir, noGoroutines: true, segmentBytes: 4 << 10, CheckpointBytes: 8 << 10})
			checkpointAll(t, s)
			checkValue(t, s, "get", test.key, "19")
			want := Stats{}
			if test.want != nil {
				want.Held, want.HeldCause = 1, test.want.Error()
			}
			if got := s.Stats(); got.Held != want.Held || got.HeldCause != want.HeldCause || got.Latched || got.Damaged > 0 {
				t.Errorf("got %+v, want %d held: %s", got, want.Held, want.HeldCause)
			}
		})
	}
}

func TestJournalOnlyRecordGetsItsFileLater(t *testing.T) {
	files := newMemFS()
	odd := true
	files.on = failsWith(syscall.EACCES, func(s step) bool { return odd && strings.HasPrefix(s.name, keyPath("foo")) })
	var log strings.Builder
	s := mustOpen(t, Config{fs: files, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	apply(t, s, put("foo", 1, "bar"))
	for range 3 {
		checkpointAll(t, s)
	}
	if got := s.Stats(); got.Held != 1 || got.Unfiled != 1 || got.HeldCause != syscall.EACCES.Error() {
		t.Errorf("got %+v, want one held for %v", got, syscall.EACCES)
	}
	if got := strings.Count(log.String(), "[WARN]"); got != 1 || strings.Contains(log.String(), "foo") {
		t.Errorf("logged %s, want one warning without the key", &log)
	}
	odd = false
	checkpointAll(t, s)
	if got := s.Stats(); got.Held != 0 || got.Unfiled != 0 || got.HeldCause != "" {
		t.Errorf("got %+v, want none held", got)
	}
	if _, err := files.ReadFile(keyPath("foo")); err != nil {
		t.Error(err)
	}
}

// After a restart, the relogged drop would remove a record with an older version, which a node with
// a slow clock may write.
func TestDropIsNotReloggedDuringAWriteOfItsKey(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, tombstone("foo", 1))
	drop(t, s, "foo", 1, true)
	files.on = failsWith(syscall.EACCES, isStep("remove", keyPath("foo")))
	must(t, s.flush())
	u := s.dirty.get("foo")
	lock := s.keyLocks.lock("foo") // as the write does
	var relog sync.WaitGroup
	relog.Go(func() {
		if err := s.relogRecord("foo", u.at.Segment); err != nil {
			t.Error(err)
		}
	})
	time.Sleep(50 * time.Millisecond) // gives an operation that wrongly does not wait time to finish
	if s.dirty.get("foo") != u {
		t.Error("it was relogged during the write")
	}
	lock.unlock()
	if relog.Wait(); s.dirty.get("foo") == u {
		t.Error("it was not relogged")
	}
}

// The checkpoint must sync that file before it removes the segment.
func TestRelogWaitsForAFlushOfItsRecord(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "value"))
	e, _ := s.index.Find("foo")
	u := &dirtyRecord{Meta: e.Meta, at: e.At}
	s.dirty.put("foo", u)
	s.dirty.setFailure("foo", u, flushFailure{}) // for long
	files.onRead = func(string) error { return syscall.EIO }
	s.flushing.running.Lock()
	var relog sync.WaitGroup
	relog.Go(func() {
		if err := s.relogRecord("foo", e.At.Segment); err != nil {
			t.Error(err)
		}
	})
	time.Sleep(50 * time.Millisecond)         // gives an operation that wrongly does not wait time to finish
	s.dirty.remove("foo", s.dirty.get("foo")) // as a flush does at its end
	s.flushing.running.Unlock()
	relog.Wait()
	if e, _ := s.index.Find("foo"); e.Damaged {
		t.Error("it was given up")
	}
}

func TestDiskErrorIsNotAFileError(t *testing.T) {
	s := &Store{volume: volumeOn(nil)}
	for _, err := range []error{syscall.EIO, syscall.EROFS, syscall.ENODEV, errors.New("unknown")} {
		if err := s.handleFileError(err); !errors.Is(err, replication.ErrReadOnly) {
			t.Errorf("got %v, want %v", err, replication.ErrReadOnly)
		}
	}
}

// A temporary error loses nothing. After a lasting one, the record counts as damaged and
// checkpoints continue.
func TestFailedReadOfTheJournalLosesNothing(t *testing.T) {
	for name, test := range map[string]struct {
		fails int
		filed bool // the previous process has written the file
		want  error
	}{
		"once":                       {1, false, nil},
		"for ever":                   {1 << 30, false, replication.ErrDamaged},
		"for ever, but it has files": {1 << 30, true, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			files, s := openNew(t)
			apply(t, s, put("foo", 1, "old"))
			checkpointAll(t, s)
			apply(t, s, put("foo", 2, "new"))
			if test.filed {
				must(t, s.flushing.run(s.flush))
			}
			// So that only the journal has the record, and there is no checkpoint.
			files = files.kill()
			s = mustOpen(t, Config{fs: files})
			e, _ := s.index.Find("foo")
			segment, fails := fmt.Sprintf("%s/%016x", journalDir, e.At.Segment), test.fails
			files.onRead = func(name string) error {
				if name == segment && fails > 0 {
					fails--
					return syscall.EIO
				}
				return nil
			}
			if test.filed {
				checkValue(t, s, "at once", "foo", "new")
			}
			began := time.Now()
			for range 3 {
				for err := errPostponed; err != nil; err = s.checkpoints.run(s.checkpoint) {
					if !errors.Is(err, errPostponed) {
						t.Fatal(err)
					}
					if _, current := s.journal.Segments(); current > e.At.Segment+10 {
						t.Fatal("each try takes a segment")
					}
					time.Sleep(time.Second)
				}
			}
			if took := time.Since(began); fails == test.fails || test.want != nil && took < damageAfter {
				t.Fatalf("the journal was read %d times in %v", test.fails-fails, took)
			}
			if r, err := s.Get("foo"); !errors.Is(err, test.want) || err == nil && string(r.Value) != "new" {
				t.Errorf("%s: got %q, %v, want %v", name, r.Value, err, test.want)
			}
			if got := s.Stats(); got.Held > 0 || got.Unfiled > 0 {
				t.Errorf("%s: got %+v, want none held", name, got)
			}
		})
	}
}

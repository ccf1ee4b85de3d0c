package disk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/storesuite"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // most tests allocate much and keep little
	goleak.VerifyTestMain(m)
}

// tiny returns a Config with which checkpoints and rotations happen after a few writes.
func tiny(files *memFS) Config {
	return Config{fs: files, ballastBytes: 100, segmentBytes: 1 << 10, CheckpointBytes: 2 << 10, dirtyContentBytes: 200, CacheBytes: 1, noGoroutines: true}
}

// mustOpen opens a store. On a file system in memory it has no goroutines, so that the test
// determines the order of steps.
func mustOpen(t *testing.T, cfg Config) *Store {
	t.Helper()
	cfg.noGoroutines = cfg.noGoroutines || cfg.fs != nil
	if cfg.fs != nil && cfg.CheckpointBytes == 0 {
		// Short, because the file system in memory copies a file at each sync.
		cfg.segmentBytes = cmp.Or(cfg.segmentBytes, 64<<10)
	}
	// Because most tests are about files, which a cache would hide.
	cfg.CacheBytes = cmp.Or(cfg.CacheBytes, 1)
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// openNew opens a store on a new file system in memory.
func openNew(t *testing.T) (*memFS, *Store) {
	t.Helper()
	files := newMemFS()
	return files, mustOpen(t, Config{fs: files})
}

// openTiny is openNew with the Config that tiny returns.
func openTiny(t *testing.T) (*memFS, *Store) {
	t.Helper()
	files := newMemFS()
	return files, mustOpen(t, tiny(files))
}

func must(t rapid.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// checkValue checks the value of key in s. when labels the failure message.
func checkValue(t *testing.T, s *Store, when, key, want string) {
	t.Helper()
	if r, err := s.Get(key); err != nil || string(r.Value) != want {
		t.Errorf("%s: got %q, %v for %s, want %q", when, r.Value, err, key, want)
	}
}

// checkpointAll moves all records to their files, so that none is in the journal only.
func checkpointAll(t *testing.T, s *Store) {
	t.Helper()
	for range 2 {
		must(t, s.checkpoints.run(s.checkpoint))
	}
}

// removeSnapshots removes the snapshots, so that the next Open must read all files.
func removeSnapshots(files *memFS) {
	for _, name := range snapshotFileNames {
		files.root.set(name, nil)
	}
}

// damageTombstone marks a tombstone as damaged, as a release with files for tombstones may have
// done.
func damageTombstone(s *Store, key string) {
	e, _ := s.index.Find(key)
	e.Damaged = true
	s.index.Set(e)
}

// flipLast changes the last byte of a file, which is in the value or in the content type.
func flipLast(t *testing.T, file string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)-1] ^= 1
	must(t, os.WriteFile(file, data, 0o600))
}

func TestStoreConforms(t *testing.T) {
	t.Parallel()
	dirs := map[replication.Store]string{}
	storesuite.Suite{
		Open: func(t *testing.T) replication.Store {
			dir := t.TempDir()
			s := mustOpen(t, Config{Dir: dir})
			dirs[s] = dir
			return s
		},
		Reopen: func(t *testing.T, s replication.Store) replication.Store {
			must(t, s.(*Store).Close())
			return mustOpen(t, Config{Dir: dirs[s]})
		},
		Damage: func(t *testing.T, s replication.Store, key string) {
			checkpointAll(t, s.(*Store))
			if e, _ := s.(*Store).index.Find(key); e.Meta.Deleted {
				damageTombstone(s.(*Store), key)
				return
			}
			flipLast(t, filepath.Join(dirs[s], filepath.FromSlash(keyPath(key))))
		},
	}.Run(t)
}

// TestStoreConformsAfterAKill is the same without Close: everything acknowledged is on disk.
// Checkpoints are so frequent that segments come and go all the time.
func TestStoreConformsAfterAKill(t *testing.T) {
	t.Parallel()
	disks := map[replication.Store]*memFS{}
	storesuite.Suite{
		Open: func(t *testing.T) replication.Store {
			files, s := openTiny(t)
			disks[s] = files
			return s
		},
		Reopen: func(t *testing.T, s replication.Store) replication.Store {
			// Because a kill may restore dropped tombstones.
			must(t, s.(*Store).logDrops())
			return mustOpen(t, tiny(disks[s].kill()))
		},
	}.Run(t)
}

func at(n int) version.Version {
	return version.Version{
		Wall:   int64(n),
		Origin: 7, Counter: uint64(n),
	}
}

func put(key string, n int, value string) replication.Record {
	return replication.Record{Key: key, Version: at(n), ContentType: "text/plain", Value: []byte(value)}
}

func tombstone(key string, n int) replication.Record {
	return replication.Record{Key: key, Version: at(n), Deleted: true}
}

// puts returns n records, of k0 at version 1, k1 at version 2 and so on.
func puts(n int) (records []replication.Record) {
	for i := range n {
		records = append(records, put(fmt.Sprint("k", i), i+1, "value"))
	}
	return records
}

// tombstones returns n tombstones, of k0 at version 1, k1 at version 2 and so on.
func tombstones(n int) (records []replication.Record) {
	for i := range n {
		records = append(records, tombstone(fmt.Sprint("k", i), i+1))
	}
	return records
}

func apply(t *testing.T, s *Store, records ...replication.Record) {
	t.Helper()
	for i, o := range s.Apply(records) {
		if o.Err != nil {
			t.Fatalf("apply %s at %v: %v", records[i].Key, records[i].Version, o.Err)
		}
	}
}

func TestDataDirectoryIsHumanReadableAndPrivate(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, Config{Dir: filepath.Join(dir, "made", "on", "demand")})
	apply(t, s, put("foo", 1, "some value\n"))
	must(t, s.Close())
	dir = filepath.Join(dir, "made", "on", "demand")

	got, err := os.ReadFile(filepath.Join(dir, "keys", "2c", "foo"))
	want := "snakes1 c90829d3 key=foo version=1.0.7.1 length=11 crc32c=6a763a9d deleted=false type=\"text/plain\"\nsome value\n"
	if err != nil || string(got) != want {
		t.Errorf("record file: got %q, %v, want %q", got, err, want)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "format")); err != nil || string(got) != "snakes data format 2\n" {
		t.Errorf("format file: got %q, %v", got, err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "node")); err != nil || string(got) != s.NodeID()+"\n" {
		t.Errorf("node file: got %q, %v, want %s", got, err, s.NodeID())
	}
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v, want it closed to others", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestNodeKeepsItsIDAndNoTwoShareOne(t *testing.T) {
	files := newMemFS()
	first := mustOpen(t, Config{fs: files})
	id := first.NodeID()
	must(t, first.Close())
	if got := mustOpen(t, Config{fs: files}).NodeID(); got != id || len(id) != 32 {
		t.Errorf("id after reopening: got %q, want %q with 32 digits", got, id)
	}
	if other := mustOpen(t, Config{fs: newMemFS()}).NodeID(); other == id {
		t.Errorf("two directories have the id %q", id)
	}
}

func TestSecondOpenNamesTheProcessThatHasTheDirectory(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, Config{Dir: dir})
	_, err := Open(Config{Dir: dir})
	var inUse *InUseError
	if !errors.As(err, &inUse) || inUse.Dir != dir || inUse.PID != os.Getpid() {
		t.Errorf("second open: got %v, want an InUseError with %s and %d", err, dir, os.Getpid())
	}
	must(t, s.Close())
	mustOpen(t, Config{Dir: dir})
}

func TestOpenRejectsForeignDirectoriesUnchanged(t *testing.T) {
	listing := func(dir string) (names []string) {
		for _, pattern := range []string{"*", "*/*"} {
			found, _ := filepath.Glob(filepath.Join(dir, pattern))
			names = append(names, found...)
		}
		return names
	}
	for name, content := range map[string]string{"format": "snakes data format 6\n", "letter.txt": "Dear Sir"} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		before := listing(dir)
		_, err := Open(Config{Dir: dir})
		var format *FormatError
		switch {
		case name == "format" && (!errors.As(err, &format) || format.Found != "snakes data format 6"):
			t.Errorf("open another format: got %v, want a FormatError", err)
		case name != "format" && !errors.Is(err, ErrNotDataDirectory):
			t.Errorf("open a directory of letters: got %v, want ErrNotDataDirectory", err)
		}
		if after := listing(dir); !slices.Equal(before, after) {
			t.Errorf("open changed %v to %v", before, after)
		}
	}
	if _, err := Open(Config{Dir: filepath.Join(t.TempDir(), "a\x00b")}); err == nil {
		t.Error("an impossible directory was opened")
	}
	if _, err := Open(Config{}); err == nil {
		t.Error("no directory was opened")
	}
}

func TestNewVolumeWithLostAndFoundIsBlank(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
	mustOpen(t, Config{Dir: dir})
}

func TestLeftoversInTmpAreRemovedAtOpen(t *testing.T) {
	files := newMemFS()
	must(t, mustOpen(t, Config{fs: files}).Close())
	if _, err := files.OpenFile("tmp/1-record", volume.CreateNew); err != nil {
		t.Fatal(err)
	}
	mustOpen(t, Config{fs: files})
	if names, err := files.List(volume.TmpDir); err != nil || len(names) > 0 {
		t.Errorf("tmp: got %v, %v, want nothing", names, err)
	}
}

func TestDamagedFilesAreUnknownUntilWrittenAgain(t *testing.T) {
	long := strings.Repeat("LONG", 60)
	for name, damage := range map[string]func(*memNode){
		"cut in the header": func(n *memNode) { n.data = n.data[:20] },
		"empty":             func(n *memNode) { n.data = nil },
		"cut in the value":  func(n *memNode) { n.data = n.data[:len(n.data)-1] },
		"longer":            func(n *memNode) { n.data = append(n.data, 'x') },
		"no newline":        func(n *memNode) { n.data = bytes.Repeat([]byte("x"), 2*maxHeader) },
	} {
		t.Run(name, func(t *testing.T) {
			files, s := openNew(t)
			apply(t, s, put("Key", 5, "value"), put(long, 6, "value"))
			checkpointAll(t, s)
			must(t, s.Close())
			removeSnapshots(files)
			for _, key := range []string{"Key", long} {
				node, _, _ := files.find(keyPath(key))
				damage(node)
			}
			s = mustOpen(t, Config{fs: files})
			for _, key := range []string{"Key", long} {
				if _, err := s.Lookup(key); !errors.Is(err, replication.ErrDamaged) {
					t.Errorf("lookup %.9s: got %v, want ErrDamaged", key, err)
				}
			}
			if _, err := s.Lookup("never"); !errors.Is(err, replication.ErrNotFound) || s.Len() != 0 {
				t.Errorf("a key that never was: got %v, and %d keys, want ErrNotFound and none", err, s.Len())
			}
			if got := s.Seen().Counters(7); got != "5-6" {
				t.Errorf("seen: got %s, want 5-6", got)
			}
			apply(t, s, put("Key", 5, "value"), put(long, 6, "value"))
			if r, err := s.Get(long); err != nil || string(r.Value) != "value" || s.Len() != 2 {
				t.Errorf("after writing again: got %v, %v, %d keys", r, err, s.Len())
			}
		})
	}
}

func TestGetReportsAMissingFileAsCorrupt(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "value"))
	checkpointAll(t, s)
	must(t, files.Remove(keyPath("foo")))
	if _, err := s.Get("foo"); !errors.Is(err, replication.ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}

// A segment of the journal that has its name already must not be lost for lack of a file handle.
func TestNewSegmentNeedsNoFileHandleForItsDirectory(t *testing.T) {
	files, s := openNew(t)
	files.onRead = func(name string) error {
		if name == journalDir {
			return syscall.EMFILE
		}
		return nil
	}
	_, first := s.journal.Segments()
	for n, current := 1, first; current < first+3; n++ {
		apply(t, s, put("foo", n, string(make([]byte, 1<<20))))
		_, current = s.journal.Segments()
	}
	files.onRead = nil
	if err := s.Writable(); err != nil {
		t.Error(err)
	}
}

// State that LoadState returns must survive a power cut, so its directory must be open before.
func TestStateWithoutAFileHandleForItsDirectoryIsNotSaved(t *testing.T) {
	files, s := openNew(t)
	files.onRead = func(string) error { return syscall.EMFILE }
	saved := s.SaveState("roster", nil)
	files.onRead = nil
	if _, err := s.LoadState("roster"); !errors.Is(saved, syscall.EMFILE) || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, then %v, want EMFILE, then ErrNotExist", saved, err)
	}
}

func TestBeingOutOfFileHandlesIsNeitherDamageNorADiskError(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "value"))
	checkpointAll(t, s)
	files.onRead = func(string) error { return syscall.EMFILE }
	if _, err := s.Get("foo"); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("get: got %v, want EMFILE", err)
	}
	apply(t, s, put("foo", 2, "value"))
	if err := s.flushRound(); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("file: got %v, want EMFILE", err)
	}
	files.onRead = nil
	if _, err := s.Get("foo"); err != nil || s.Writable() != nil {
		t.Errorf("afterwards: got %v, %v", err, s.Writable())
	}
	checkpointAll(t, s)
	apply(t, s, put("foo", 2, "value"))
}

func TestOpenIgnoresStrayFiles(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "value"))
	must(t, s.Close())
	removeSnapshots(files)
	node, dir, _ := files.find(keyPath("foo"))
	dir.set("foo.bak", node)
	dir.set("fox", node)
	files.root.names[keysDir].set("notes", node)
	var log bytes.Buffer
	s = mustOpen(t, Config{fs: files, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	if s.Len() != 1 || strings.Count(log.String(), "ignoring ") != 3 {
		t.Errorf("got %d keys and the log\n%s\nwant 1 key and three lines", s.Len(), &log)
	}
}

func TestDiskErrorFailsTheStoreUntilRestart(t *testing.T) {
	for _, tc := range []struct {
		op  string
		err error
	}{
		{"write", syscall.EIO},
		{"write", syscall.EROFS},
		{"sync", syscall.EIO},
		{"sync", syscall.ENOSPC},
	} {
		t.Run(fmt.Sprint(tc.op, " ", tc.err), func(t *testing.T) {
			files := newMemFS()
			var log bytes.Buffer
			s := mustOpen(t, Config{fs: files, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
			apply(t, s, put("foo", 1, "one"), tombstone("gone", 8))

			tries := 0
			files.on = failsWith(tc.err, func(s step) bool {
				if s.op == tc.op {
					tries++
				}
				return s.op == tc.op
			})
			for range 2 {
				got := s.Apply([]replication.Record{put("bar", 2, "two")})[0].Err
				if !errors.Is(got, replication.ErrReadOnly) || !errors.Is(got, tc.err) {
					t.Errorf("apply: got %v, want ErrReadOnly because of %v", got, tc.err)
				}
			}
			if tries != 1 {
				t.Errorf("%s was tried %d times, want once", tc.op, tries)
			}
			files.on = nil
			_, begin := s.RegisterOrigin(9)
			_, drop := s.Drop("gone", at(8))
			for _, err := range []error{
				s.Apply([]replication.Record{tombstone("foo", 3)})[0].Err,
				s.SaveState("roster", nil), begin, drop, s.Unite(seen.Of(at(5).Dot)), s.Unite(s.Seen()), s.Writable(),
			} {
				if !errors.Is(err, replication.ErrReadOnly) {
					t.Errorf("after the error: got %v, want ErrReadOnly", err)
				}
			}
			checkValue(t, s, "get", "foo", "one")
			if got := s.Seen().Counters(7); got != "1,8" {
				t.Errorf("seen: got %s, want 1,8 without the failed writes", got)
			}
			if got := strings.Count(log.String(), "[ERROR]"); got != 1 {
				t.Errorf("got %d error lines, want 1:\n%s", got, &log)
			}
			if _, err := s.Archive(ArchiveOptions{Reason: "gone-back"}); !errors.Is(err, replication.ErrReadOnly) {
				t.Errorf("set aside: got %v, want ErrReadOnly", err)
			}
			s = mustOpen(t, Config{fs: files})
			if relics, err := s.Archives(); err != nil || len(relics) > 0 {
				t.Errorf("after a restart: got %v, %v, want nothing archived", relics, err)
			}
			checkValue(t, s, "after a restart", "foo", "one")
			apply(t, s, put("bar", 4, "four"))
		})
	}
}

func TestDiskErrorInACheckpointFailsTheStoreAndLosesNothing(t *testing.T) {
	for _, tc := range []struct {
		op, name string
		err      error
	}{
		{"create", "journal/spare", syscall.EIO},
		{"sync", "journal/spare", syscall.EIO},
		{"rename", "journal/0000000000000002", syscall.EROFS},
		{"syncdir", "journal", syscall.ENOSPC},
		{"sync", "journal/0000000000000002", syscall.EIO},
		{"mkdir", "keys/2c", syscall.EIO},
		{"create", "keys/2c/foo", syscall.EIO},
		{"write", "keys/2c/foo", syscall.EIO},
		{"syncall", "keys", syscall.EIO},
		{"syncall", "keys", syscall.ENOSPC},
		{"create", "index-a", syscall.EIO},
		{"write", "index-a", syscall.EIO},
		{"sync", "index-a", syscall.ENOSPC},
		{"syncdir", ".", syscall.EIO},
	} {
		files, s := openNew(t)
		apply(t, s, put("foo", 1, "one"))
		files.on = failsWith(tc.err, isStep(tc.op, tc.name))
		if err := s.checkpoints.run(s.checkpoint); !errors.Is(err, replication.ErrReadOnly) || !errors.Is(err, tc.err) {
			t.Errorf("%s %s: got %v, want ErrReadOnly because of %v", tc.op, tc.name, err, tc.err)
		}
		files.on = nil
		if err := s.Apply([]replication.Record{put("foo", 2, "two")})[0].Err; !errors.Is(err, replication.ErrReadOnly) {
			t.Errorf("%s %s: then apply: got %v, want ErrReadOnly", tc.op, tc.name, err)
		}
		for _, when := range []string{"latched", "after a restart"} {
			checkValue(t, s, fmt.Sprintf("%s %s, %s", tc.op, tc.name, when), "foo", "one")
			must(t, s.Close())
			s = mustOpen(t, Config{fs: files})
		}
	}
}

// used returns how many bytes a file or directory takes.
func (n *memNode) used() int {
	bytes := len(n.data)
	for _, child := range n.names {
		bytes += 200 + child.used() // the directory entry and the inode
	}
	return bytes
}

// TestFullDiskRefusesValuesUntilKeysAreDeleted limits the size of the disk.
func TestFullDiskRefusesValuesUntilKeysAreDeleted(t *testing.T) {
	files := newMemFS()
	var room int
	var mu sync.Mutex
	used := func() int {
		files.mu.Lock()
		defer files.mu.Unlock()
		return files.root.used()
	}
	limit := func(bytes int) { mu.Lock(); room = bytes; mu.Unlock() }
	files.on = func(s step) error {
		mu.Lock()
		defer mu.Unlock()
		if need := map[string]int{"create": 200, "mkdir": 200}[s.op]; need > 0 && used()+need > room ||
			s.op == "write" && files.needsRoom(s) && used()+s.end > room {
			return syscall.ENOSPC
		}
		return nil
	}
	limit(1 << 30)
	cfg := tiny(files)
	cfg.segmentBytes, cfg.CheckpointBytes = 16<<10, 64<<10
	s := mustOpen(t, cfg)
	apply(t, s, puts(200)...)
	must(t, s.flushRound())
	limit(used())
	full := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, replication.ErrDiskFull) || errors.Is(err, replication.ErrReadOnly) {
			t.Errorf("%s: got %v, want ErrDiskFull", what, err)
		}
	}
	apply(t, s, put("last", 299, "v")) // the journal has space for it
	full("its file", s.flushRound())
	checkValue(t, s, "value without a file", "last", "v")
	before := s.Seen()
	full("new key", s.Apply([]replication.Record{put("new", 300, "v")})[0].Err)
	full("old key", s.Apply([]replication.Record{put("k1", 301, "v")})[0].Err)
	full("writable", s.Writable())
	if _, err := s.Lookup("new"); !errors.Is(err, replication.ErrNotFound) || !s.Seen().Equal(before) {
		t.Errorf("a refused write left something: %v, seen %v", err, s.Seen())
	}
	if names, err := files.List(volume.TmpDir); err != nil || len(names) > 0 {
		t.Errorf("tmp: got %v, %v, want nothing", names, err)
	}
	must(t, s.Close())
	s = mustOpen(t, cfg)
	limit(used())
	apply(t, s, put("k1", 302, strings.Repeat("v", 200)))
	full("its longer file", s.flushRound())
	full("after a restart", s.Apply([]replication.Record{put("new", 303, "v")})[0].Err)
	if err := s.SaveState("roster", []byte("a b c")); err != nil {
		t.Errorf("save state: %v", err)
	}
	full("value in spite of the reserve", s.Apply([]replication.Record{put("new", 304, "v")})[0].Err)

	for i := range 80 {
		apply(t, s, tombstone(fmt.Sprint("k", i), 400+i))
	}
	apply(t, s, put("k1", 350, "superseded"))
	full("before anybody tried", s.Writable())
	apply(t, s, put("new", 305, "v"))
	if err := s.Writable(); err != nil || s.Len() != 200-80+2 {
		t.Errorf("with some keys deleted: got %v and %d keys, want 122", err, s.Len())
	}
}

func TestGetDoesNotReturnARecordBeforeItIsDurable(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "old"))
	written, synced := make(chan struct{}), make(chan struct{})
	files.on = func(s step) error {
		if s.op == "sync" {
			close(written)
			<-synced
			return syscall.EIO
		}
		return nil
	}
	var wg sync.WaitGroup
	wg.Go(func() { s.Apply([]replication.Record{put("foo", 2, "new")}) })
	<-written
	if m, err := s.Lookup("foo"); err != nil || m.Version != at(1) {
		t.Errorf("lookup before the sync: got %v, %v, want version 1", m, err)
	}
	wg.Go(func() {
		if r, err := s.Get("foo"); err != nil || r.Version != at(1) {
			t.Errorf("get: got %q at %v, %v, want version 1: the sync of the other fails", r.Value, r.Version, err)
		}
	})
	close(synced)
	wg.Wait()
}

// The key is overwritten, and also deleted and its tombstone dropped, during the reads.
func TestReaderRacingWithWritersGetsWholeRecords(t *testing.T) {
	s := mustOpen(t, Config{Dir: t.TempDir()})
	value := func(n int) string { return strings.Repeat(fmt.Sprint(n), 1000*(1+n%3)) }
	apply(t, s, put("kept", 1, value(1)))
	done := make(chan struct{})
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for last := int64(0); ; {
				select {
				case <-done:
					return
				default:
				}
				r, err := s.Get("kept")
				if err != nil || string(r.Value) != value(int(r.Version.Wall)) || r.Version.Wall < last {
					t.Errorf("got %v at %v after %d", err, r.Version, last)
				}
				last = r.Version.Wall
				if r, err := s.Get("gone"); err != nil && !errors.Is(err, replication.ErrNotFound) || err == nil && !r.Deleted {
					t.Errorf("got %v, %v, want a tombstone or ErrNotFound", r, err)
				}
			}
		})
	}
	for n := 2; n < 50; n++ {
		apply(t, s, put("kept", n, value(n)), tombstone("gone", 100+n))
		drop(t, s, "gone", 100+n, true)
	}
	close(done)
	readers.Wait()
}

func TestClockFloorCoversEarlierWritesOfThisNode(t *testing.T) {
	files := newMemFS()
	begin := func(s *Store, origin uint64, want int64) {
		t.Helper()
		if got, err := s.RegisterOrigin(origin); err != nil || got != (version.Timestamp{Wall: want}) {
			t.Errorf("begin %d: got %v, %v, want %d", origin, got, err, want)
		}
	}
	stamped := func(origin uint64, n int) replication.Record {
		r := put(fmt.Sprint("k", n%3), n, "v")
		r.Version.Origin = origin
		return r
	}
	reopen := func(s *Store, tidy bool) *Store {
		if tidy {
			must(t, s.Close())
		}
		files = files.kill()
		return mustOpen(t, tiny(files))
	}
	s := mustOpen(t, tiny(files))
	begin(s, 1, 0)
	for n := 1; n <= 20; n++ { // more than one segment of the journal
		apply(t, s, stamped(1, n), stamped(99, 1000+n))
	}
	s = reopen(s, false)
	begin(s, 2, 20)
	apply(t, s, stamped(2, 10)) // as from a clock that was wrong, or a superseded write
	begin(s, 3, 20)
	s = reopen(s, true)
	begin(s, 4, 20)
	apply(t, s, stamped(4, 2000), stamped(99, 3000))
	s = reopen(s, false)
	begin(s, 5, 2000)
	begin(s, 5, 2000)
	if _, err := s.RegisterOrigin(0); err == nil {
		t.Error("begin with origin 0: got no error")
	}
}

func TestStateIsKeptByName(t *testing.T) {
	files, s := openNew(t)
	if _, err := s.LoadState("roster"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("load nothing: got %v, want fs.ErrNotExist", err)
	}
	for _, name := range []string{"", "..", "a/b", "Roster", strings.Repeat("a", 65)} {
		if err := s.SaveState(name, nil); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("save as %.9q: got %v, want fs.ErrInvalid", name, err)
		}
	}
	for name, data := range map[string]string{"roster": "a\nb\x00", "empty": "", "roster-2": "old"} {
		must(t, s.SaveState(name, []byte(data)))
	}
	must(t, errors.Join(s.SaveState("roster-2", []byte("new")), s.SaveState("gone", nil), s.RemoveState("gone"), s.RemoveState("gone")))
	if err := s.RemoveState("../roster"); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("remove outside: got %v, want fs.ErrInvalid", err)
	}
	must(t, s.Close())
	s = mustOpen(t, Config{fs: files})
	if _, err := s.LoadState("gone"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("load what was removed: got %v, want fs.ErrNotExist", err)
	}
	for name, want := range map[string]string{"roster": "a\nb\x00", "empty": "", "roster-2": "new"} {
		if got, err := s.LoadState(name); err != nil || string(got) != want {
			t.Errorf("load %s: got %q, %v, want %q", name, got, err, want)
		}
	}
	node, _, _ := files.find("state/roster")
	for i := range node.data {
		node.data[i] ^= 0x10
		if got, err := s.LoadState("roster"); err == nil || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("state with byte %d changed: got %q, %v, want an error", i, got, err)
		}
		node.data[i] ^= 0x10
	}
}

func TestCloseWaitsAndRejectsLaterCalls(t *testing.T) {
	files, s := openNew(t)
	inSync, proceed := make(chan struct{}), make(chan struct{})
	var once sync.Once
	files.on = func(st step) error {
		if st.op == "sync" {
			once.Do(func() { close(inSync); <-proceed })
		}
		return nil
	}
	var wg sync.WaitGroup
	wg.Go(func() { apply(t, s, put("foo", 1, "v")) })
	<-inSync
	closed := make(chan error)
	wg.Go(func() { closed <- s.Close() })
	select {
	case <-closed:
		t.Error("close did not wait for a write under way")
	default:
	}
	close(proceed)
	if err := <-closed; err != nil {
		t.Error(err)
	}
	wg.Wait()
	if err := s.Close(); err != nil {
		t.Errorf("second close: %v", err)
	}
	_, get := s.Get("foo")
	_, load := s.LoadState("x")
	_, begin := s.RegisterOrigin(1)
	_, drop := s.Drop("foo", at(1))
	for _, err := range []error{s.Apply([]replication.Record{put("b", 2, "v")})[0].Err, get, load, begin, drop, s.SaveState("x", nil)} {
		if !errors.Is(err, os.ErrClosed) {
			t.Errorf("after close: got %v, want os.ErrClosed", err)
		}
	}
	checkValue(t, mustOpen(t, Config{fs: files}), "the write that close waited for", "foo", "v")
}

func TestInvalidRecordsAreRefused(t *testing.T) {
	s := mustOpen(t, Config{fs: newMemFS()})
	valued := tombstone("a", 1)
	valued.Value = []byte("v")
	typed := tombstone("a", 1)
	typed.ContentType = "text/plain"
	long := put("a", 1, "v")
	long.ContentType = strings.Repeat("\x00", maxContentType+1)
	batch := []replication.Record{{Key: "a"}, valued, typed, long}
	for i, o := range s.Apply(batch) {
		if o.Err == nil {
			t.Errorf("record %d was stored: %v", i, o.Current)
		}
	}
	if err := s.Writable(); err != nil || s.Len() != 0 {
		t.Errorf("afterwards: %v and %d keys, want none", err, s.Len())
	}
	long.ContentType = long.ContentType[1:]
	apply(t, s, long)
	must(t, s.Close())
}

// Fifty new nodes on one disk would wait for segments that none of them needs yet.
func TestEmptyStoreHasOneSegmentAndTheNextOneIsThereInTime(t *testing.T) {
	files := newMemFS()
	s := mustOpen(t, Config{fs: files, noGoroutines: true})
	for _, want := range []int{1, 2} {
		must(t, s.flushRound())
		if segments, err := files.List(journalDir); err != nil || len(segments) != want {
			t.Errorf("with %d keys: got segments %q, %v, want %d", s.Len(), segments, err, want)
		}
		apply(t, s, put("foo", 1, "value"))
	}
}

func TestRecordThatIsReplacedDuringACheckpointNeedsNoFile(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "old"))
	ended, err := s.journal.Rotate()
	must(t, err)
	apply(t, s, put("foo", 2, "new"))
	for _, row := range []struct {
		upTo   uint64
		isFile bool
	}{{ended, false}, {ended + 1, true}} {
		must(t, s.flushKeys([]string{"foo"}, row.upTo))
		if _, err := files.ReadFile(keyPath("foo")); (err == nil) != row.isFile {
			t.Errorf("after a flush up to segment %d: got %v, want a file: %v", row.upTo, err, row.isFile)
		}
	}
	checkValue(t, s, "after both", "foo", "new")
}

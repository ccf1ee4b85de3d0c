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

	"github.com/protocol7/snakes/replication"
)

// readErrors are some errors that may be temporary.
var readErrors = []error{syscall.EIO, syscall.ESTALE, syscall.EACCES}

// unreadable makes reads of all key files fail while the returned pointer has an error.
func unreadable(files *memFS) *atomic.Pointer[error] {
	var cause atomic.Pointer[error]
	files.onRead = func(name string) error {
		if err := cause.Load(); err != nil && strings.HasPrefix(name, keysDir+"/") && strings.Count(name, "/") == 2 {
			return *err
		}
		return nil
	}
	return &cause
}

func TestTemporaryReadErrorLeavesNoDamage(t *testing.T) {
	for _, failure := range readErrors {
		files := newMemFS()
		cause := unreadable(files)
		s := mustOpen(t, Config{fs: files})
		apply(t, s, put("foo", 1, "value"))
		checkpointAll(t, s)
		before := s.Digest()

		cause.Store(&failure)
		if _, err := s.Get("foo"); !errors.Is(err, replication.ErrTemporarilyUnreadable) || !errors.Is(err, replication.ErrDamaged) || !errors.Is(err, failure) {
			t.Errorf("got %v, want ErrUnread, which others take for ErrDamaged, and %v", err, failure)
		}
		if _, err := s.Lookup("foo"); err != nil || s.Digest() != before {
			t.Errorf("%v: got %v and digest %x, want no damage, and %x", failure, err, s.Digest(), before)
		}
		if got := s.Stats(); got.Damaged != 1 || got.DamageCause != failure.Error() {
			t.Errorf("got %+v, want one that cannot be read, and %v", got, failure)
		}
		cause.Store(nil)
		for range 2 {
			checkValue(t, s, fmt.Sprint("after ", failure), "foo", "value")
			if got := s.Stats(); got.Damaged != 0 || got.DamageCause != "" {
				t.Errorf("after %v: got %+v", failure, got)
			}
			checkpointAll(t, s)
			must(t, s.Close())
			s = mustOpen(t, Config{fs: files})
		}
	}
}

// Other nodes can send the record meanwhile, and it becomes readable again without a request.
func TestLastingReadErrorIsDamageUntilAReadSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := newMemFS()
		cause := unreadable(files)
		s := mustOpen(t, Config{fs: files})
		const keys = 3 * maxRetries
		apply(t, s, puts(keys)...)
		checkpointAll(t, s)
		must(t, s.Close())
		s, err := Open(Config{fs: files})
		if err != nil {
			t.Fatal(err)
		}
		before := s.Digest()
		cause.Store(&readErrors[0])
		for i := range keys {
			if _, err := s.Get(fmt.Sprint("k", i)); !errors.Is(err, replication.ErrTemporarilyUnreadable) {
				t.Fatal(err)
			}
		}
		time.Sleep(damageAfter - time.Second)
		if got := s.Digest(); got != before || s.Len() != keys {
			t.Errorf("before a minute is over: got %d keys of digest %x, want %d of %x", s.Len(), got, keys, before)
		}
		time.Sleep(10 * time.Second)
		if s.Digest() != 0 || s.Len() != 0 {
			t.Errorf("after a minute: %d keys are in the digest", s.Len())
		}
		if _, err := s.Lookup("k7"); !errors.Is(err, replication.ErrDamaged) {
			t.Errorf("got %v, want ErrDamaged", err)
		}
		must(t, s.Close()) // with damaged records in the snapshot
		if s, err = Open(Config{fs: files}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		cause.Store(nil)
		checkValue(t, s, "the first read after it has passed", "k7", "value")
		time.Sleep(10 * time.Second)
		if got := s.Stats(); s.Digest() != before || s.Len() != keys || got.Damaged != 0 {
			t.Errorf("10 s after it has passed: got %d keys and %+v, want %d", s.Len(), got, keys)
		}
		must(t, s.Close())
	})
}

// Not even the keys of these files are known at first.
func TestFilesUnreadableAtOpenAreFoundLater(t *testing.T) {
	for _, failure := range readErrors {
		synctest.Test(t, func(t *testing.T) {
			files := newMemFS()
			cause := unreadable(files)
			s := mustOpen(t, Config{fs: files})
			apply(t, s, put("foo", 1, "value"), put("bar", 2, "value"))
			checkpointAll(t, s)
			before := s.Digest()
			must(t, s.Close())
			removeSnapshots(files)
			cause.Store(&failure)
			s, err := Open(Config{fs: files})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.Get("foo"); !errors.Is(err, replication.ErrDamaged) {
				t.Errorf("got %v, want ErrDamaged", err)
			}
			cause.Store(nil)
			checkValue(t, s, fmt.Sprint("after ", failure), "foo", "value")
			time.Sleep(10 * time.Second)
			if _, err := s.Range(replication.Span{Limit: 1}); err != nil || s.Digest() != before {
				t.Errorf("after %v: got %v and digest %x, want %x", failure, err, s.Digest(), before)
			}
			must(t, s.Close())
		})
	}
}

// The format 2 preview treated every read error as permanent damage. It wrote marked.zip after a
// read of "marked" had failed with EIO.
func TestMarkOfDamageIsRemovedIfTheRecordIsIntact(t *testing.T) {
	t.Parallel()
	s, err := Open(Config{Dir: unpack(t, "marked.zip")})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { must(t, s.Close()) }()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		_, err := s.Lookup("marked")
		if err == nil && s.Len() == 3 {
			break
		}
		if time.Since(began) > 20*time.Second {
			t.Fatalf("got %v and %d keys, want all three, which nothing reads", err, s.Len())
		}
	}
	checkValue(t, s, "get", "marked", "in its file all the time")
}

// The test covers the files for state, for a snapshot and for the next journal segment.
func TestFilesOfAnotherUserDoNotFailTheStore(t *testing.T) {
	files, s := openNew(t)
	refused := 0
	forbid := func() {
		files.onRead = func(string) error { refused++; return syscall.EACCES }
		files.on = func(at step) error {
			if at.op == "create" || at.op == "rename" || at.op == "mkdir" {
				refused++
				return syscall.EACCES
			}
			return nil
		}
	}
	for name, write := range map[string]func() error{
		"state":      func() error { return s.SaveState("state", []byte("new")) },
		"checkpoint": func() error { return s.checkpoints.run(s.checkpoint) },
		"new segment": func() error { // or two
			for n := range 3 {
				if out := s.Apply([]replication.Record{put("foo", 10+n, strings.Repeat("v", 40<<10))}); out[0].Err != nil {
					return out[0].Err
				}
			}
			return nil
		},
	} {
		before := refused
		forbid()
		_ = write() // it may need no new file
		files.on, files.onRead = nil, nil
		if err := write(); err != nil || s.Writable() != nil || refused == before {
			t.Errorf("%s: afterwards got %v and %v; %d steps were refused", name, err, s.Writable(), refused-before)
		}
	}
}

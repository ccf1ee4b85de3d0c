package disk

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestCheckDiskDetectsFaultsWithoutWrites(t *testing.T) {
	files, s := openNew(t)
	apply(t, s, put("foo", 1, "value"))
	steps := 0
	count := func(step) error { steps++; return nil }
	files.on = count
	if s.CheckDisk(); s.Writable() != nil || steps > 0 {
		t.Errorf("while all is well: got %v after %d changes of files, want none", s.Writable(), steps)
	}

	room := Space{Free: 1, Size: 1 << 40}
	s.freeSpace.query = func() (Space, error) { return room, nil }
	if s.CheckDisk(); !errors.Is(s.Writable(), replication.ErrDiskFull) {
		t.Errorf("without room: got %v, want ErrDiskFull", s.Writable())
	}
	room.Free = room.Size
	if err := s.reclaimSpace(); err != nil || s.Writable() != nil {
		t.Errorf("with room again: got %v, then %v, want nil", err, s.Writable())
	}

	files.onRead = func(string) error { return syscall.EROFS }
	files.on = func(step) error { return syscall.EIO }
	if s.CheckDisk(); !errors.Is(s.Writable(), replication.ErrReadOnly) {
		t.Errorf("when the file system gave up: got %v, want ErrReadOnly", s.Writable())
	}
}

func TestCheckDiskReportsAHangUntilTheDiskResponds(t *testing.T) {
	for name, hang := range map[string]func(files *memFS, until <-chan bool) (use func(s *Store)){
		"nobody uses it": func(files *memFS, until <-chan bool) func(*Store) {
			files.onRead = func(string) error { <-until; return nil }
			return func(*Store) {}
		},
		"a write waits": func(files *memFS, until <-chan bool) func(*Store) {
			files.on = func(s step) error {
				if strings.HasPrefix(s.name, journalDir) {
					<-until
				}
				return nil
			}
			return func(s *Store) { s.Apply([]replication.Record{put("foo", 2, "newer")}) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				files := newMemFS()
				s := mustOpen(t, Config{fs: files, noGoroutines: true})
				apply(t, s, put("foo", 1, "value"))
				answers := make(chan bool)
				use := hang(files, answers)
				go use(s)
				synctest.Wait()
				go s.CheckDisk()
				time.Sleep(hangTime - time.Millisecond)
				if err := s.Writable(); err != nil || s.Stats().Hangs {
					t.Errorf("soon: got %v, want nil", err)
				}
				time.Sleep(time.Millisecond)
				if err := s.Writable(); !errors.Is(err, replication.ErrDiskHangs) || !s.Stats().Hangs {
					t.Errorf("after %v: got %v, want ErrDiskHangs", hangTime, err)
				}
				close(answers)
				synctest.Wait()
				if err := s.Writable(); err != nil || s.Stats().Hangs {
					t.Errorf("when it answers: got %v, want nil", err)
				}
			})
		})
	}
}

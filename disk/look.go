package disk

import (
	"time"

	"github.com/protocol7/snakes/replication"
)

// hangTime is how long a Look may take before the disk is reported to hang. If it were shorter, a
// slow disk would be reported. If it were longer, clients would wait for the disk for longer.
const hangTime = 5 * time.Second

// Look checks the disk, so that Writable, Stats and Space stay current even if no values are
// written. One goroutine should call it about once per second. If the disk hangs, Look blocks,
// which is how the store detects the hang.
//
// Look first tries to open a file for writing. This costs no write, and fails on a file system that
// became read-only after an error. Only then does Look attempt a write, and a failure of that write
// puts the store into the failed state. Look also writes while other calls are waiting for the
// disk, so that it blocks whenever they do.
func (s *Store) Look() {
	began := time.Now()
	s.lookStarted.Store(&began)
	defer s.lookStarted.Store(nil)
	awaited := !s.use.TryLock()
	if !awaited {
		s.use.Unlock()
	}
	if err := s.beginOperation(); err != nil {
		return
	}
	defer s.endOperation()
	if room := s.freeSpace.roomNow(0); room.Size > 0 {
		s.room.Store(&room)
	}
	switch {
	case s.volume.writable() != nil: // until restart, or until runFlusher finds space
	case s.checkHeadroom(0) != nil:
		_ = s.findSpace() // Writable reports the result
	case !s.opensForWriting() || awaited:
		_ = s.writeProbe() // as above
	}
}

// hangError returns replication.ErrDiskHangs if the disk has not answered for hangTime.
func (s *Store) hangError() error {
	if began := s.lookStarted.Load(); began != nil && time.Since(*began) >= hangTime {
		return replication.ErrDiskHangs
	}
	return nil
}

// opensForWriting reports whether a file can be opened for writing. It also writes zero bytes: on a
// frozen file system, Linux lets even such a write wait (vfs_write in fs/read_write.c), but not the
// opening.
func (s *Store) opensForWriting() bool {
	f, err := s.volume.fs.OpenFile(formatFile, readWrite)
	if err != nil {
		return false
	}
	defer closeQuietly(f)
	_, err = f.Write(nil)
	return err == nil
}

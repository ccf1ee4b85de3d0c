package disk

import (
	"time"

	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
)

// hangTime is the duration of a CheckDisk after which the disk is reported as hung. A lower value
// would report slow disks, and a higher one would keep clients waiting longer.
const hangTime = 5 * time.Second

// CheckDisk checks the disk, so that Writable, Stats and Space stay current even if no values are
// written. One goroutine should call it about once per second. If the disk hangs, CheckDisk blocks,
// which is how the store detects the hang.
//
// CheckDisk first tries to open a file for writing. This costs no write, and fails on a file system
// that became read-only after an error. Only then does CheckDisk attempt a write, and a failure of
// that write puts the store into the failed state. CheckDisk also writes while other calls are
// waiting for the disk, so that it blocks whenever they do.
func (s *Store) CheckDisk() {
	began := time.Now()
	s.checkStarted.Store(&began)
	defer s.checkStarted.Store(nil)
	awaited := !s.use.TryLock()
	if !awaited {
		s.use.Unlock()
	}
	if err := s.beginOperation(); err != nil {
		return
	}
	defer s.endOperation()
	if space := s.freeSpace.current(0); space.Size > 0 {
		s.space.Store(&space)
	}
	s.trimStaging()
	switch {
	case s.volume.Writable() != nil: // until restart, or until runFlusher finds space
	case s.checkHeadroom(0) != nil:
		_ = s.findSpace() // Writable reports the result
	case !s.opensForWriting() || awaited:
		_ = s.writeProbe() // as above
	}
}

// hangError returns replication.ErrDiskHangs if the disk has been unresponsive for hangTime.
func (s *Store) hangError() error {
	if began := s.checkStarted.Load(); began != nil && time.Since(*began) >= hangTime {
		return replication.ErrDiskHangs
	}
	return nil
}

// opensForWriting reports whether a file can be opened for writing. It also writes zero bytes,
// because on a frozen file system Linux blocks even such a write (vfs_write in fs/read_write.c),
// but not the open call.
func (s *Store) opensForWriting() bool {
	f, err := s.volume.FS.OpenFile(formatFile, volume.ReadWrite)
	if err != nil {
		return false
	}
	defer closeQuietly(f)
	_, err = f.Write(nil)
	return err == nil
}

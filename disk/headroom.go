package disk

import (
	"fmt"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
)

// Values leave headroom on the disk for what must continue without them: segments of the journal
// for deletes, which free more space than they take, and the next checkpoint. So a disk that only
// this node fills is never quite full, and every acknowledged record has space for its file. This
// also holds on copy-on-write file systems, where preallocating space has no effect. The ballast
// helps against other programs that fill the disk.
const (
	headroomSegments = 2
	headroomFiles    = uint64(64)
	// headroomIndexBytes is the headroom in the index, which is limited to 32 GiB. Deleting a key
	// that is new to this node takes space there, too. Below minIndexBytes the index accepts
	// nothing.
	headroomIndexBytes = 1 << 30
	minIndexBytes      = 64 << 20
	// fileOverhead is the most that the file of a value takes besides the value: the rest of its
	// last block, and the header line.
	fileOverhead = 4 << 10
	// maxRoomAge is how old the known free space may be when a value is accepted. Later writes are
	// subtracted.
	maxRoomAge = 10 * time.Millisecond
	// ampleBytes and ampleFiles are more than can be used up within a flushPause. While there is
	// more, the system is queried only once per flushPause, because a query takes as long as some
	// writes.
	ampleBytes, ampleFiles = 4 << 30, 1 << 16
)

// freeSpaceCache caches the free space of the disk.
type freeSpaceCache struct {
	query func() (Room, error)

	mu      sync.Mutex // guards the fields below
	queried time.Time
	room    Room
}

// roomNow returns the free space as of at most maxAge ago, or a little longer if there is plenty.
// It returns the zero Room if the space is unknown.
func (l *freeSpaceCache) roomNow(maxAge time.Duration) Room {
	l.mu.Lock()
	defer l.mu.Unlock()
	if maxAge == maxRoomAge && l.room.Free >= ampleBytes && (l.room.Files == 0 || l.room.FreeFiles >= ampleFiles) {
		maxAge = flushPause
	}
	if time.Since(l.queried) > maxAge {
		l.room, _ = l.query() // the zero Room if it fails
		l.queried = time.Now()
	}
	return l.room
}

// invalidate makes the next roomNow query the system.
func (l *freeSpaceCache) invalidate() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queried = time.Time{}
}

// checkHeadroom returns an error if values would use up the headroom, counting the files that are
// still to be written. It returns nil if the free space is unknown. If the disk was full, it
// demands more headroom, so that the result does not change with each key.
//
// Bytes written since the last sync of the files count twice, because btrfs only accounts for them
// at the sync.
func (s *Store) checkHeadroom(age time.Duration) error {
	if s.freeIndexBytes() < headroomIndexBytes {
		return fmt.Errorf("%w: the key index is limited to 32 GiB, and its last %d bytes are reserved for deletes; restart the node to free the space of removed keys", replication.ErrDiskFull, headroomIndexBytes)
	}
	return s.checkHeadroomOf(1, age)
}

// isSpaceScarce reports whether the headroom takes half of the free space. Then files are written
// at once, before values have to wait for that.
func (s *Store) isSpaceScarce() bool { return s.checkHeadroomOf(2, flushPause) != nil }

// checkHeadroomOf is checkHeadroom for a disk with 1/divisor of the free space.
func (s *Store) checkHeadroomOf(divisor uint64, age time.Duration) error {
	room := s.freeSpace.roomNow(age)
	if room.Size == 0 {
		return nil
	}
	need, files := s.headroom()
	switch {
	case room.Free/divisor < need:
		return fmt.Errorf("%w: the last %d bytes are reserved for deletes", replication.ErrDiskFull, need)
	case room.Files > 0 && room.FreeFiles/divisor < files:
		return fmt.Errorf("%w: the last %d inodes are reserved for deletes", replication.ErrDiskFull, files)
	}
	return nil
}

// headroom returns how many bytes and files values must leave free now, including the files that
// are still to be written.
func (s *Store) headroom() (need, files uint64) {
	waiting, pending := s.pendingBytes()
	segments := int64(headroomSegments)
	files = headroomFiles
	if s.volume.writable() != nil {
		segments++
		files = 2 * files
	}
	return uint64(segments*s.segmentBytes + pending), files + uint64(waiting)
}

// pendingBytes returns how many files are still to be written, and how many bytes they and the next
// checkpoint need.
func (s *Store) pendingBytes() (files int, bytes int64) {
	files, size := s.dirty.totals()
	return files, s.snapshotBytes.Load() + s.relogBytes() + size + int64(files)*fileOverhead + s.unsyncedBytes()
}

// renewalSpace returns how many bytes a full disk has left for values that add no data, such as TTL
// renewals. Checkpoints free their space again, so they may use the headroom. They must leave the
// ballast, the space for pending files and a snapshot, and one journal segment. Without that segment
// no checkpoint could start, and deletes would have no journal space.
func (s *Store) renewalSpace() int64 {
	room := s.freeSpace.roomNow(maxRoomAge)
	waiting, pending := s.pendingBytes()
	if !s.volume.keepsBallast() || room.Files > 0 && room.FreeFiles < headroomFiles/2+uint64(waiting) {
		return 0
	}
	free := int64(min(room.Free, ampleBytes)) - pending
	used, further := s.journal.Capacity()
	// withSegments returns the space that is left once n further segments exist.
	withSegments := func(n int) int64 { return free - int64(max(0, n-further))*s.segmentBytes }
	// Renewals either fit well into the current segment, or may use up the next one.
	return max(min(withSegments(1), s.segmentBytes*3/4-used), withSegments(2))
}

// checkValueSpace returns an error if there is no space for values. If the disk is known to be
// full, it returns at once: finding space takes a second on some file systems, and runFlusher does
// it.
func (s *Store) checkValueSpace() error {
	if err := s.volume.writable(); err != nil && s.hasGoroutines {
		return err
	}
	if s.volume.hasSpace() && s.checkHeadroom(maxRoomAge) == nil {
		return nil
	}
	return s.findSpace()
}

// findSpace flushes the dirty set and returns nil if values can be accepted. After the disk was
// full, this takes three things: every record is flushed, the ballast exists, and there is headroom.
func (s *Store) findSpace() error {
	err := s.trimSpares()
	if err == nil {
		err = s.flushing.run(s.flush)
	}
	if err == nil {
		err = s.volume.restoreBallast()
	}
	if err == nil {
		err = s.prepareSegment()
	}
	if err == nil && s.unsyncedBytes() > 0 && s.checkHeadroom(0) != nil {
		err = s.syncFiles(false)
	}
	if err != nil {
		return err
	}
	if err := s.checkHeadroom(0); err != nil {
		return s.volume.setFull(err)
	}
	s.volume.clearFull()
	return nil
}

// trimSpares frees the space that the journal keeps for speed alone, if space is scarce.
func (s *Store) trimSpares() error {
	if s.volume.hasSpace() && !s.isSpaceScarce() {
		return nil
	}
	defer s.freeSpace.invalidate()
	return s.volume.handleError(s.journal.TrimSpares())
}

// reclaimSpace is findSpace, but also makes a checkpoint if that would shorten the journal.
func (s *Store) reclaimSpace() error {
	err := s.findSpace()
	minimum := 2*(s.segmentBytes+s.relogBytes()) + s.snapshotBytes.Load()
	if err == nil || s.volume.failure() != nil || s.journal.Size() <= minimum && !s.needsFirstCheckpoint() {
		return err
	}
	if err := s.checkpoints.run(s.checkpoint); err != nil {
		return err
	}
	return s.findSpace()
}

// needsFirstCheckpoint reports whether renewals are filling a journal that has never had a checkpoint.
// The first checkpoint takes a segment and frees none, so it must run while there is space for the
// segment that the second one needs.
func (s *Store) needsFirstCheckpoint() bool {
	return s.hasRenewals.Load() && s.snapshotSegment.Load() == 0 && s.freeSpace.roomNow(maxRoomAge).Free >= uint64(s.segmentBytes)
}

// checkCheckpointSpace returns an error if there is no space for what a checkpoint relogs and for
// its snapshot. It returns nil if the free space is unknown. A checkpoint that cannot be completed
// would take journal space from deletes, and each attempt would take more.
func (s *Store) checkCheckpointSpace() error {
	relogged := s.relogBytes()
	snapshot := s.snapshotBytes.Load()
	if relogged <= s.segmentBytes/2 && snapshot <= int64(s.volume.ballastBytes) {
		return nil // the next segment exists, and so does the ballast
	}
	room := s.freeSpace.roomNow(maxRoomAge)
	need := relogged + snapshot
	if room.Size > 0 && room.Free < uint64(need) {
		return fmt.Errorf("%w: a checkpoint needs %d bytes", replication.ErrDiskFull, need)
	}
	return nil
}

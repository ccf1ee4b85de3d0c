package disk

import (
	"fmt"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
)

// Values must leave headroom on the disk for the next checkpoint and for the journal entries of
// deletes, which free more space than they take. A disk that only this node uses therefore never
// fills completely, and every acknowledged record has space for its file. This also holds on
// copy-on-write file systems, where preallocation has no effect. The ballast protects against other
// programs that fill the disk.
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
	// minIncomingBytes is the space of a batch from which it is reserved before the batch is written.
	minIncomingBytes = 32 << 10
	// maxSpaceAge is the maximum age of the cached free space when a value is accepted. Later
	// writes are subtracted.
	maxSpaceAge = 10 * time.Millisecond
	// ampleBytes and ampleFiles cannot be used up within a flushPause. While more is free, the
	// system is queried only once per flushPause, because a query costs as much as several writes.
	ampleBytes = 4 << 30
	ampleFiles = 1 << 16
)

// freeSpaceCache caches the free space of the disk.
type freeSpaceCache struct {
	query func() (Space, error)

	mu      sync.Mutex // guards the fields below
	queried time.Time
	space   Space
}

// current returns the free space as of at most maxAge ago, or a little longer if there is plenty.
// It returns the zero Space if the space is unknown.
func (l *freeSpaceCache) current(maxAge time.Duration) Space {
	l.mu.Lock()
	defer l.mu.Unlock()
	if maxAge == maxSpaceAge && l.space.Free >= ampleBytes && (l.space.Files == 0 || l.space.FreeFiles >= ampleFiles) {
		maxAge = flushPause
	}
	if time.Since(l.queried) > maxAge {
		l.space, _ = l.query() // the zero Space if it fails
		l.queried = time.Now()
	}
	return l.space
}

// invalidate makes the next current query the system.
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
		return fmt.Errorf("%w: the key index is limited to 32 GiB, and its last %d bytes are reserved for deletes; "+
			"restart the node to free the space of removed keys", replication.ErrDiskFull, headroomIndexBytes)
	}
	return s.checkHeadroomOf(1, age)
}

// isSpaceScarce reports whether the headroom takes half of the free space. Files are then written
// immediately, so that later values need not wait for them.
func (s *Store) isSpaceScarce() bool { return s.checkHeadroomOf(2, flushPause) != nil }

// checkHeadroomOf is checkHeadroom for a disk with 1/divisor of the free space.
func (s *Store) checkHeadroomOf(divisor uint64, age time.Duration) error {
	space := s.freeSpace.current(age)
	if space.Size == 0 {
		return nil
	}
	need, files := s.headroom()
	switch {
	case space.Free/divisor < need:
		return fmt.Errorf("%w: the last %d bytes are reserved for deletes", replication.ErrDiskFull, need)
	case space.Files > 0 && space.FreeFiles/divisor < files:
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
	return uint64(segments*s.segmentBytes + pending + s.incomingBytes.Load()), files + uint64(waiting)
}

// reserveIncoming adds the space of a large batch to the headroom, so that the batch cannot take the space of the next
// checkpoint. The caller must subtract the result from incomingBytes after the batch.
func (s *Store) reserveIncoming(writes []*pendingWrite) (bytes int64) {
	for _, w := range writes {
		if !w.record.IsRenewal() {
			bytes += 2 * int64(len(w.record.Value)) // in the journal and in its file
		}
	}
	if bytes < minIncomingBytes {
		return 0
	}
	s.incomingBytes.Add(bytes)
	if s.freeSpace.current(flushPause).Free < ampleBytes {
		s.freeSpace.invalidate() // the journal may have grown by several such batches
	}
	return bytes
}

// pendingBytes returns how many files are still to be written, and how many bytes they and the next
// checkpoint need.
func (s *Store) pendingBytes() (files int, bytes int64) {
	files, size := s.dirty.totals()
	return files, s.snapshotBytes.Load() + s.relogBytes() + size + int64(files)*fileOverhead + s.unsyncedBytes()
}

// renewalSpace returns how many bytes a full disk has left for values that add no data, such as TTL
// renewals. Checkpoints free their space again, so they may use the headroom. They must leave the
// ballast, the space for pending files and a snapshot, and one journal segment. Without that
// segment no checkpoint could start, and deletes would have no journal space.
//
// forGrowth is a further limit for write-backs that add data. No checkpoint frees their space, so they
// must also leave half a segment for heads and renewals, and the segment that the first checkpoint takes.
func (s *Store) renewalSpace() (left, forGrowth int64) {
	space := s.freeSpace.current(maxSpaceAge)
	waiting, pending := s.pendingBytes()
	if !s.volume.keepsBallast() || space.Files > 0 && space.FreeFiles < headroomFiles/2+uint64(waiting) {
		return 0, 0
	}
	free := int64(min(space.Free, ampleBytes)) - pending
	used, further := s.journal.Capacity()
	// withSegments returns the space that is left once n further segments exist.
	withSegments := func(n int) int64 { return free - int64(max(0, n-further))*s.segmentBytes }
	forGrowth = withSegments(1) - s.segmentBytes/2
	if s.snapshotSegment.Load() == 0 {
		forGrowth -= s.segmentBytes
	}
	if space.Files > 0 { // each value counts as at least fileOverhead
		files := int64(min(space.FreeFiles, ampleFiles)) - int64(waiting) - int64(headroomFiles*3/4)
		forGrowth = min(forGrowth, files*fileOverhead)
	}
	// Renewals either fit well into the current segment, or may use up the next one.
	return max(min(withSegments(1), s.segmentBytes*3/4-used), withSegments(2)), forGrowth
}

// checkValueSpace returns an error if there is no space for values. If the disk is known to be
// full, it returns immediately and leaves the recovery to runFlusher, because that takes a second
// on some file systems.
func (s *Store) checkValueSpace() error {
	if err := s.volume.writable(); err != nil && s.hasGoroutines {
		return err
	}
	if s.volume.hasSpace() && s.checkHeadroom(maxSpaceAge) == nil {
		return nil
	}
	return s.findSpace()
}

// findSpace flushes the dirty set and returns nil if values can be accepted. After the disk was
// full, this takes three things: every record is flushed, the ballast exists, and there is
// headroom.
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
	s.volume.reserve.isStuck.Store(false)
	s.volume.reserve.growth.Store(0)
	return nil
}

// trimSpares removes the journal's spare segments if space is scarce. They only improve speed.
func (s *Store) trimSpares() error {
	if s.volume.hasSpace() && !s.isSpaceScarce() {
		return nil
	}
	defer s.freeSpace.invalidate()
	return s.volume.handleError(s.journal.TrimSpares())
}

// reclaimSpace is findSpace, but also makes a checkpoint if that would shorten the journal.
func (s *Store) reclaimSpace() error {
	wasFull := !s.volume.hasSpace() // a large batch may need more space than findSpace demands
	err := s.findSpace()
	if err == nil && !wasFull || s.volume.failure() != nil || !s.canShortenJournal() {
		return err
	}
	err = s.checkpoints.run(s.checkpoint)
	s.volume.reserve.isStuck.Store(err != nil)
	if err != nil {
		return err
	}
	return s.findSpace()
}

// canShortenJournal reports whether a full disk would gain from a checkpoint.
func (s *Store) canShortenJournal() bool {
	return s.journal.Size() > 2*(s.segmentBytes+s.relogBytes())+s.snapshotBytes.Load() || s.needsFirstCheckpoint()
}

// needsFirstCheckpoint reports whether renewals are filling a journal that has never had a
// checkpoint. The first checkpoint takes a segment and frees none, so it must run while there is
// space for the segment that the second one needs.
func (s *Store) needsFirstCheckpoint() bool {
	return s.usedHeadroom.Load() && s.snapshotSegment.Load() == 0 &&
		s.freeSpace.current(maxSpaceAge).Free >= uint64(s.segmentBytes)
}

// checkCheckpointSpace returns an error if there is no space for a checkpoint's relogged entries
// and its snapshot. It returns nil if the free space is unknown. A checkpoint that cannot be
// completed would take journal space from deletes, and each attempt would take more.
func (s *Store) checkCheckpointSpace() error {
	relogged := s.relogBytes()
	snapshot := s.snapshotBytes.Load()
	if relogged <= s.segmentBytes/2 && snapshot <= int64(s.volume.ballastBytes) {
		return nil // the next segment exists, and so does the ballast
	}
	space := s.freeSpace.current(maxSpaceAge)
	need := relogged + snapshot
	if space.Size > 0 && space.Free < uint64(need) {
		return fmt.Errorf("%w: a checkpoint needs %d bytes", replication.ErrDiskFull, need)
	}
	return nil
}

package disk

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/disk/internal/headroom"
	"github.com/protocol7/snakes/replication"
)

// This file measures the disk space, and acts on the decisions of package headroom.

const (
	// headroomIndexBytes is the headroom in the index, which is limited to 32 GiB. Deleting a key
	// that is new to this node takes space there, too. Below minIndexBytes the index accepts
	// nothing.
	headroomIndexBytes = 1 << 30
	minIndexBytes      = 64 << 20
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

// takeFile subtracts an inode that a flush has just taken, because its record is about to leave the backlog.
func (l *freeSpaceCache) takeFile() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.space.FreeFiles -= min(1, l.space.FreeFiles)
}

// decideSpace returns what may be written, given the free space as of at most age ago.
func (s *Store) decideSpace(age time.Duration) headroom.Decision {
	return s.decideWith(func() Space { return s.freeSpace.current(age) })
}

func (s *Store) decideWith(space func() Space) headroom.Decision {
	used, allocated := s.journal.Capacity()
	// A write counts as incoming, then in the backlog, and then on the disk. Reading in that order cannot miss it.
	state := headroom.State{
		Incoming:        headroom.Amount{Bytes: s.incomingBytes.Load(), Files: s.incomingFiles.Load()},
		Backlog:         s.dirty.backlog(),
		UnsyncedBytes:   s.unsyncedBytes(),
		UnsyncedJournal: s.unsyncedJournal.Load(),
		Free:            space().amount(),
		Journal: headroom.Journal{
			Bytes:         s.journal.Size(),
			SegmentBytes:  s.segmentBytes,
			UsedBytes:     used,
			Allocated:     int64(allocated),
			HasCheckpoint: s.snapshotSegment.Load() > 0,
		},
		Values:        int64(s.Len()),
		SnapshotBytes: s.snapshotBytes.Load(),
		RelogBytes:    s.relogBytes(),
		BallastBytes:  int64(s.volume.BallastBytes()),
		HasBallast:    s.volume.KeepsBallast(),
		IsFull:        s.volume.Writable() != nil,
		HasRenewed:    s.usedHeadroom.Load(),
	}
	return headroom.Decide(state)
}

// amount returns the free space, which is unlimited where it is unknown.
func (s Space) amount() headroom.Amount {
	free := headroom.Amount{Bytes: headroom.Unlimited, Files: headroom.Unlimited}
	if s.Size > 0 {
		free.Bytes = int64(min(s.Free, headroom.Unlimited))
	}
	if s.Size > 0 && s.Files > 0 {
		free.Files = int64(min(s.FreeFiles, headroom.Unlimited))
	}
	return free
}

// checkHeadroom returns an error if values would use up the headroom of the index or the disk.
func (s *Store) checkHeadroom(age time.Duration) error {
	switch d := s.decideSpace(age); {
	case s.freeIndexBytes() < headroomIndexBytes:
		return fmt.Errorf("%w: the key index is limited to 32 GiB, and its last %d bytes are reserved for deletes; "+
			"restart the node to free the space of removed keys", replication.ErrDiskFull, headroomIndexBytes)
	case d.LacksBytes:
		return fmt.Errorf("%w: the last %d bytes are reserved for deletes", replication.ErrDiskFull, d.Need.Bytes)
	case d.LacksFiles:
		return fmt.Errorf("%w: the last %d inodes are reserved for deletes", replication.ErrDiskFull, d.Need.Files)
	}
	return nil
}

// headroom returns how many bytes and files values must leave free now. It does no I/O.
func (s *Store) headroom() (bytes, files uint64) {
	need := s.decideWith(func() Space { return Space{} }).Need
	return uint64(need.Bytes), uint64(need.Files)
}

// reserveIncoming adds the new files of a batch to the headroom, and its bytes if it is large, so that the batch
// cannot take the space of the next checkpoint. The caller must pass the result to releaseIncoming after the batch.
func (s *Store) reserveIncoming(writes []*pendingWrite) (need headroom.Amount) {
	for _, w := range writes {
		if !w.record.IsRenewal() {
			need.Bytes += 2 * int64(len(w.record.Value)) // in the journal and in its file
		}
		if w.createsFile() {
			need.Files++
			need.Bytes += headroom.FileOverhead
		}
	}
	s.incomingFiles.Add(need.Files)
	if need.Bytes < minIncomingBytes {
		return headroom.Amount{Files: need.Files}
	}
	s.incomingBytes.Add(need.Bytes)
	if s.freeSpace.current(flushPause).Free < ampleBytes {
		s.freeSpace.invalidate() // the journal may have grown by several such batches
	}
	return need
}

func (s *Store) releaseIncoming(reserved headroom.Amount) {
	s.incomingBytes.Add(-reserved.Bytes)
	s.incomingFiles.Add(-reserved.Files)
}

// checkValueSpace returns an error if there is no space for values. If the disk is known to be
// full, it returns immediately and leaves the recovery to runFlusher, because that takes a second
// on some file systems.
func (s *Store) checkValueSpace() error {
	if err := s.volume.Writable(); err != nil && s.hasGoroutines {
		return err
	}
	if s.volume.HasSpace() && s.checkHeadroom(maxSpaceAge) == nil {
		return nil
	}
	return s.findSpace()
}

// findSpace flushes until values can be accepted, and otherwise marks the disk as full and returns an error.
func (s *Store) findSpace() error { return s.spaceSearches.run(s.searchSpace) }

// searchSpace is run by s.spaceSearches. Writers may be waiting, so it flushes no more than necessary.
func (s *Store) searchSpace() error {
	if err := s.trimSpares(); err != nil {
		return err
	}
	// If writes fail although space is reported, as under a quota, only a complete flush proves that there is space.
	trustsReport := s.volume.HasSpace() || s.wasShort || s.decideSpace(0).IsShort()
	defer func() { s.wasShort = s.decideSpace(maxSpaceAge).IsShort() }()
	if trustsReport {
		if isFound, err := s.flushUntilCovered(); isFound || err != nil {
			return err
		}
	}
	err := s.flushing.run(s.flush)
	if err == nil {
		err = s.restoreReserves()
	}
	if err == nil && s.unsyncedBytes()+s.unsyncedJournal.Load() > 0 && s.checkHeadroom(0) != nil {
		err = s.syncFiles(false)
	}
	if err != nil {
		return err
	}
	if err := s.checkHeadroom(0); err != nil {
		return s.volume.SetFull(err)
	}
	s.clearFull()
	return nil
}

// flushUntilCovered flushes growing portions, removals first, and accepts values as soon as the reported space covers
// the remaining records. It leaves the last portion to its caller.
func (s *Store) flushUntilCovered() (isCovered bool, err error) {
	var keys []string
	for n := minPortionFiles; ; n = min(2*n, largePortionFiles) {
		if s.checkHeadroom(0) == nil && s.restoreReserves() == nil && s.checkHeadroom(0) == nil {
			s.clearFull()
			s.wakeFlusher()
			return true, nil
		}
		if keys == nil {
			s.loadReplayed()
			keys = slices.Concat(s.dirty.removableKeys(), s.dirty.writableKeys())
		}
		if len(keys) <= n {
			return false, nil
		}
		err := s.flushing.runAlone(func() error { return s.flushKeys(keys[:n], math.MaxUint64) })
		if err == nil && s.decideSpace(0).LacksBytes {
			err = s.syncFiles(false) // file systems may report freed blocks only after a sync
		}
		if err != nil {
			return false, err
		}
		keys = keys[n:]
	}
}

// restoreReserves creates the ballast and the next segment of the journal, unless they exist.
func (s *Store) restoreReserves() error {
	if err := s.volume.RestoreBallast(); err != nil {
		return err
	}
	return s.prepareSegment()
}

// trimSpares removes the journal's spare segments and the staging file if space is scarce. They only improve speed.
func (s *Store) trimSpares() error {
	s.trimStaging()
	if !s.needsSpace() {
		return nil
	}
	defer s.freeSpace.invalidate()
	return s.volume.HandleError(s.journal.TrimSpares())
}

// reclaimSpace is findSpace, but also makes a checkpoint if that would shorten the journal.
func (s *Store) reclaimSpace() error {
	wasFull := !s.volume.HasSpace() // a large batch may need more space than findSpace demands
	err := s.findSpace()
	if err == nil && !wasFull || s.volume.Failure() != nil || !s.decideSpace(maxSpaceAge).ShouldCheckpoint {
		return err
	}
	err = s.checkpoints.run(s.checkpoint)
	s.reserve.isStuck.Store(err != nil)
	if err != nil {
		return err
	}
	return s.findSpace()
}

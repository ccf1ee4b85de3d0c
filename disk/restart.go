package disk

import (
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk/internal/headroom"
	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
)

// Need is an amount of free disk space.
type Need struct {
	// Bytes is the space, and Files the number of inodes.
	Bytes, Files uint64
}

// NeedAfterArchive estimates the free space that Archive and a new store in the same directory need. With
// keepsArchive, that includes a second copy of the current values. It does no I/O.
func (s *Store) NeedAfterArchive(keepsArchive bool) Need {
	bytes, files := s.headroom()
	need := Need{Bytes: bytes + uint64(headroom.Segments*s.segmentBytes), Files: files + headroom.KeyDirs}
	if keepsArchive {
		need.Bytes += uint64(s.Usage("").Bytes)
		need.Files += uint64(max(0, s.index.Len()-s.index.TombstoneCount()))
	}
	return need
}

// ShrinkJournal frees as much of the journal's disk space as possible. It returns the same errors as Apply.
func (s *Store) ShrinkJournal() error {
	if err := s.beginOperation(); err != nil {
		return err
	}
	defer s.endOperation()
	for range snapshotFileNames { // each snapshot keeps the segments after it
		if err := s.checkpoints.run(s.checkpoint); err != nil {
			return err
		}
	}
	return s.volume.HandleError(s.journal.TrimSpares())
}

// CheckDirectory returns an error unless the disk of a data directory has the given free space, and can
// write and sync a file of the size of a journal segment. No Store may have the directory open.
// CheckDirectory blocks while the disk hangs.
func CheckDirectory(dir string, need Need) error {
	space, _ := SpaceAt(dir) // zero if the space is unknown, and then the write decides
	if space.Size > 0 && space.Free < need.Bytes || space.Files > 0 && space.FreeFiles < need.Files {
		return fmt.Errorf("%w: %d bytes and %d inodes are free", replication.ErrDiskFull, space.Free, space.FreeFiles)
	}
	files, err := volume.NewOSFS(dir)
	if err != nil {
		return err
	}
	v := volume.New(files, 0, hclog.NewNullLogger(), func() {})
	name := v.StagedName("probe")
	v.DiscardFile(name) // an earlier call may have been unable to remove it
	if err := v.CreateFile(name, make([]byte, maxSegmentBytes)); err != nil {
		return err
	}
	return files.Remove(name)
}

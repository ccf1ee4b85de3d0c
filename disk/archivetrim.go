package disk

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/protocol7/snakes/replication"
)

// IsSpaceBelow reports whether less than the given percentage of the disk's bytes or inodes is left for values. It
// may block if the disk hangs.
func (s *Store) IsSpaceBelow(percent uint64) bool {
	space := s.freeSpace.current(maxSpaceAge)
	bytes, files := s.headroom()
	return space.Size > 0 && space.Free < bytes+space.Size/100*percent ||
		space.Files > 0 && space.FreeFiles < files+space.Files/100*percent
}

// TrimArchive deletes from the archive at path as long as proceed returns true, and reports whether it has reached the
// end. It first deletes the journals and snapshots, which are never read, and then the records for which isSpare
// returns true. It keeps unreadable records, and needs no disk space. A crash may undo some deletions.
func (s *Store) TrimArchive(path string, proceed func() bool, isSpare func(replication.Record) bool) (bool, error) {
	unused := slices.Clone(snapshotFileNames[:])
	if _, err := s.listArchive(path, path); err != nil {
		return false, err
	}
	for _, dir := range []string{promisesDir, journalDir} {
		names, err := s.listArchive(path, joinPath(path, dir))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		for _, name := range names {
			unused = append(unused, joinPath(dir, name))
		}
	}
	var failure error // of a deletion; the other files may still free space
	remove := func(file string) {
		if err := s.volume.FS.Remove(joinPath(path, file)); err != nil {
			failure = err
		}
		s.freeSpace.invalidate()
	}
	for _, file := range unused {
		if !proceed() {
			return false, failure
		}
		remove(file)
	}
	for file, err := range s.archivedFiles(path) {
		if err != nil || !proceed() {
			return false, errors.Join(err, failure)
		}
		if r, err := s.readArchived(path, file); err == nil && isSpare(r) {
			remove(file)
		}
	}
	dirs, err := s.listArchive(path, joinPath(path, keysDir))
	for _, dir := range dirs {
		if isKeyDir(dir) {
			_ = s.volume.FS.Remove(joinPath(path, joinPath(keysDir, dir))) // fails unless it is empty
		}
	}
	return true, errors.Join(err, failure)
}

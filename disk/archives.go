package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/disk/internal/volume"
	"github.com/protocol7/snakes/replication"
)

// settledFile marks an archive as merged.
const settledFile = "settled"

// Archive describes data that was archived by [Store.Archive].
type Archive struct {
	// Path is the slash-separated path of the archive, relative to the data directory.
	Path string
	// Reason is the reason that was passed to [Store.Archive].
	Reason string
	// Since is the time of archiving, with a precision of one second.
	Since time.Time
	// Settled reports whether [Store.MarkMerged] was called.
	Settled bool
}

// Archives returns the existing archives, oldest first, and ignores unrelated files. It fails if
// the disk cannot be read, or with an error that wraps os.ErrClosed.
func (s *Store) Archives() ([]Archive, error) {
	if err := s.beginOperation(); err != nil {
		return nil, err
	}
	defer s.endOperation()
	names, err := s.volume.ListNames(archivesDir)
	if err != nil {
		return nil, fmt.Errorf("archived data: %w", err)
	}
	slices.Sort(names)
	var archives []Archive
	for _, name := range names {
		r, ok := parseArchivePath(joinPath(archivesDir, name))
		if !ok {
			continue
		}
		files, err := s.volume.ListNames(r.Path)
		if err != nil {
			return nil, fmt.Errorf("archived data: %w", err)
		}
		r.Settled = slices.Contains(files, settledFile)
		archives = append(archives, r)
	}
	return archives, nil
}

func parseArchivePath(path string) (Archive, bool) {
	name, ok := strings.CutPrefix(path, archivesDir+"/")
	if !ok || len(name) <= len(archiveTimeLayout) || name[len(archiveTimeLayout)] != '-' {
		return Archive{}, false
	}
	since, err := time.Parse(archiveTimeLayout, name[:len(archiveTimeLayout)])
	reason := name[len(archiveTimeLayout)+1:]
	return Archive{Path: path, Reason: reason, Since: since}, err == nil && validateName(reason) == nil
}

// Records yields the records of the archive at path, including tombstones, in no particular order.
// It verifies their checksums.
//
// If a file is corrupt or holds the record of another key, Records yields an error that wraps
// replication.ErrDamaged and continues. It does the same for a file that has had read errors for a
// minute, across several calls. Any other error stops the iteration: the archive does not exist
// (fs.ErrNotExist), the disk cannot be read, or the store is closed (os.ErrClosed).
//
// Records does not modify the archive. The caller owns the records, and the loop body may block or
// call the store.
func (s *Store) Records(path string) iter.Seq2[replication.Record, error] {
	return func(yield func(replication.Record, error) bool) {
		for file, err := range s.archivedFiles(path) {
			var r replication.Record
			if err == nil {
				r, err = s.readArchived(path, file)
				if errors.Is(err, fs.ErrNotExist) { // TrimArchive has deleted it
					continue
				}
			}
			if !yield(r, err) || err != nil && !errors.Is(err, replication.ErrDamaged) {
				return
			}
		}
	}
}

// archivedFiles yields the record files of an archive, relative to its path. It stops after an error.
func (s *Store) archivedFiles(path string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		keys := joinPath(path, keysDir)
		dirs, err := s.listArchive(path, keys)
		for _, dir := range dirs {
			if !isKeyDir(dir) && joinPath(keysDir, dir) != journalOnlyDir { // Open has logged it
				continue
			}
			var files []string
			if files, err = s.listArchive(path, joinPath(keys, dir)); err != nil {
				break
			}
			for _, file := range files {
				if !yield(joinPath(keysDir, joinPath(dir, file)), nil) {
					return
				}
			}
		}
		if err != nil {
			yield("", fmt.Errorf("archived data: %w", err))
		}
	}
}

func (s *Store) listArchive(path, dir string) ([]string, error) {
	if err := s.beginOperation(); err != nil {
		return nil, err
	}
	defer s.endOperation()
	if _, ok := parseArchivePath(path); !ok {
		return nil, fmt.Errorf("%.80q: %w", path, fs.ErrNotExist)
	}
	names, err := s.volume.FS.List(dir)
	slices.Sort(names)
	return names, err
}

func (s *Store) readArchived(path, file string) (replication.Record, error) {
	if err := s.beginOperation(); err != nil {
		return replication.Record{}, err
	}
	defer s.endOperation()
	data, err := s.volume.FS.ReadFile(joinPath(path, file))
	if volume.IsBusy(err) || errors.Is(err, fs.ErrNotExist) {
		return replication.Record{}, fmt.Errorf("read %s: %w", joinPath(path, file), err)
	}
	if err == nil {
		s.archiveReadFailures.remove(joinPath(path, file))
	} else if !isCorruption(err) {
		if since, _ := s.archiveReadFailures.add(joinPath(path, file), err); time.Since(since) < damageAfter {
			return replication.Record{}, fmt.Errorf("read %s: %w", joinPath(path, file), err)
		}
	}
	var r replication.Record
	if err == nil {
		r, err = parseRecord(data)
	}
	if err == nil && keyPath(r.Key) != file && journalOnlyPath(r.Key) != file {
		err = fmt.Errorf("%w: record of %s is in the file of another key", ErrBadContent, r.Key)
	}
	if err != nil {
		return replication.Record{}, fmt.Errorf("%w: %s: %w", replication.ErrDamaged, joinPath(path, file), err)
	}
	return r, nil
}

// MarkMerged durably marks the archive at path as merged, which Archives then reports. The archive
// is not removed. The error wraps fs.ErrNotExist if the archive does not exist. Other errors are
// the same as for Apply.
func (s *Store) MarkMerged(path string) error {
	if _, err := s.listArchive(path, path); err != nil {
		return fmt.Errorf("mark archive as merged: %w", err)
	}
	if err := s.beginOperation(); err != nil {
		return err
	}
	defer s.endOperation()
	if err := s.volume.ReplaceFile(path, settledFile, "settled", nil); err != nil {
		return fmt.Errorf("mark archive as merged: %w", err)
	}
	return nil
}

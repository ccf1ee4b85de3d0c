package disk

import (
	"errors"
	"io/fs"
	"os"

	"github.com/protocol7/snakes/disk/internal/volume"
)

// The directories in which Populate prepares the data, before and after it is complete.
const (
	importingDir = "import.partial"
	importedDir  = "import.complete"
)

// errUnfinished keeps Open from treating an interrupted Populate as an empty or a complete store.
var errUnfinished = errors.New("an import into it was interrupted; start the node with --redis-dir again, " +
	"or use another data directory")

// Populate gives a new data directory its first content, and does nothing if dir already has a store.
// fill must create a store in the directory that it receives, and close it.
//
// Open never sees a part of that content. After a crash, the next call of Populate calls fill again,
// or finishes without it if fill had succeeded. dir may be a mount point, so it is never renamed.
func Populate(dir string, fill func(dir string) error) error {
	files, err := volume.NewOSFS(dir)
	if err != nil {
		return err
	}
	if isNew, err := lacksStore(files, dir); !isNew { // before Lock creates a file
		return err
	}
	lock, err := lockDir(files, dir)
	if err != nil {
		return err
	}
	defer closeQuietly(lock)
	if isNew, err := lacksStore(files, dir); !isNew { // another process may have held the lock
		return err
	}
	if _, err := files.List(importedDir); errors.Is(err, fs.ErrNotExist) {
		partial := files.Path(importingDir)
		if err := os.RemoveAll(partial); err != nil {
			return err
		}
		if err := fill(partial); err != nil {
			return errors.Join(err, os.RemoveAll(partial))
		}
		if err := files.Rename(importingDir, importedDir); err != nil {
			return err
		}
	}
	return moveImported(files)
}

func lacksStore(files *volume.OSFS, dir string) (bool, error) {
	format, err := readFormat(files, dir)
	if errors.Is(err, errUnfinished) {
		return true, nil
	}
	return format == "" && err == nil, err
}

// moveImported moves the content of importedDir to the top. The format file goes last, because it
// makes the directory a store.
func moveImported(files *volume.OSFS) error {
	names, err := files.List(importedDir)
	if err := errors.Join(err, files.SyncRoot()); err != nil {
		return err
	}
	for _, name := range names {
		if name == formatFile || name == "lock" {
			continue
		}
		if err := files.Rename(joinPath(importedDir, name), name); err != nil {
			return err
		}
	}
	if err := files.SyncRoot(); err != nil {
		return err
	}
	if err := files.Rename(joinPath(importedDir, formatFile), formatFile); err != nil {
		return err
	}
	if err := files.SyncRoot(); err != nil {
		return err
	}
	return os.RemoveAll(files.Path(importedDir))
}

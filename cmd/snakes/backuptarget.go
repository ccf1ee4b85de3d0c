package main

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// backupTarget is where a backup is written.
type backupTarget interface {
	io.Writer
	// commit saves what was written. It is called once the backup is complete.
	commit() error
	// discard removes what was written, unless commit has saved it.
	discard()
}

// outputTarget writes a backup to standard output, so discard cannot undo anything.
type outputTarget struct{ io.Writer }

func (outputTarget) commit() error { return nil }
func (outputTarget) discard()      {}

// fileTarget writes a backup to a temporary file, which only its owner can read. commit renames it.
type fileTarget struct {
	*os.File
	path string
}

// createFileTarget creates a temporary file in the directory of path. If there is a file at path,
// it asks for confirmation first.
func (r *remoteCommands) createFileTarget(ctx context.Context, path string) (backupTarget, error) {
	switch info, err := os.Stat(path); {
	case err == nil && !info.Mode().IsRegular():
		return nil, &usageError{path + " is not a regular file", "Specify a FILE, or - for standard output."}
	case err == nil:
		warning := path + " already exists and will be replaced once the backup is complete."
		if err := r.confirm(ctx, warning); err != nil {
			return nil, err
		}
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return nil, err
		}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*.part") // mode 0600
	if err != nil {
		return nil, err
	}
	return &fileTarget{file, path}, nil
}

// commit implements backupTarget. It syncs the data before the rename, and the directory after it,
// so that a power cut leaves either the old file or the whole backup.
func (f *fileTarget) commit() error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), f.path); err != nil {
		return err
	}
	return syncDirectory(filepath.Dir(f.path))
}

// discard implements backupTarget.
func (f *fileTarget) discard() {
	_ = f.Close()           // fails after commit
	_ = os.Remove(f.Name()) // fails after commit, which has renamed the file
}

func syncDirectory(path string) error {
	if runtime.GOOS == "windows" {
		return nil // Windows cannot sync directories
	}
	directory, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(directory.Sync(), directory.Close())
}

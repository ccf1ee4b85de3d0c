package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// directory is a Store in a file system.
type directory string

// prepare checks that files can be created in the directory. It creates a missing directory only if
// its path is relative, because an absolute one may be on a volume that is not mounted.
func (d directory) prepare() error {
	if !filepath.IsAbs(string(d)) {
		if err := os.MkdirAll(string(d), 0o700); err != nil {
			return err
		}
	}
	file, err := os.CreateTemp(string(d), ".snakes-probe-")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("the directory %s does not exist; create or mount it", d)
	case err != nil:
		return fmt.Errorf("create a file in %s: %w", d, errors.Unwrap(err)) // without the random name
	}
	return errors.Join(file.Close(), os.Remove(file.Name()))
}

// List implements Store.
func (d directory) List(_ context.Context, prefix string) (map[string]int64, error) {
	entries, err := os.ReadDir(string(d))
	files := make(map[string]int64)
	for _, entry := range entries {
		if !entry.Type().IsRegular() || !strings.HasPrefix(entry.Name(), prefix) {
			continue
		}
		switch info, err := entry.Info(); {
		case err == nil:
			files[entry.Name()] = info.Size()
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	return files, err
}

func (d directory) size(_ context.Context, name string) (int64, error) {
	info, err := os.Stat(d.Location(name))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Open implements Store.
func (d directory) Open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	file, err := os.Open(d.Location(name))
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), nil
}

// Location implements Store.
func (d directory) Location(name string) string { return filepath.Join(string(d), name) }

// Close implements Store.
func (directory) Close() {}

func (d directory) create(_ context.Context, name string) (fileWriter, error) {
	file, err := os.OpenFile(d.Location(partialName(name)), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return localFile{file, d.Location(name)}, nil
}

func (d directory) remove(_ context.Context, name string) error {
	if err := os.Remove(d.Location(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// abortUploads has nothing to do, because List returns unfinished files too.
func (directory) abortUploads(context.Context, string, func(string) bool) error { return nil }

// localFile is a file with a temporary name, which commit renames to path.
type localFile struct {
	*os.File
	path string
}

func (f localFile) commit() error { return CommitFile(f.File, f.path) }

// CommitFile closes file and renames it to path. It syncs the data before the rename and the
// directory after it, so that a power cut leaves either the old file or the whole new one.
func CommitFile(file *os.File, path string) error {
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}
	return SyncDirectory(filepath.Dir(path))
}

// SyncDirectory makes the names in a directory durable.
func SyncDirectory(path string) error {
	if runtime.GOOS == "windows" {
		return nil // Windows cannot sync directories
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func (f localFile) abort() {
	_ = f.Close() // both calls fail after commit
	_ = os.Remove(f.Name())
}

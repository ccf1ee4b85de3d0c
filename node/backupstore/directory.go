package backupstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// directory is a Store in a file system. It is never created automatically, because a missing
// directory usually means that a network file system is not mounted.
type directory string

// List implements Store.
func (d directory) List(_ context.Context, prefix string) (names []string, err error) {
	entries, err := os.ReadDir(string(d))
	for _, entry := range entries {
		if entry.Type().IsRegular() && strings.HasPrefix(entry.Name(), prefix) {
			names = append(names, entry.Name())
		}
	}
	return names, err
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
	file, err := os.OpenFile(d.Location(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return localFile{file}, nil
}

// rename syncs the directory, so that the new name is durable before older backups are removed.
func (d directory) rename(_ context.Context, from, to string) error {
	if err := os.Rename(d.Location(from), d.Location(to)); err != nil {
		return err
	}
	if runtime.GOOS == "windows" {
		return nil // Windows cannot sync directories
	}
	dir, err := os.Open(string(d))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func (d directory) remove(_ context.Context, name string) error {
	if err := os.Remove(d.Location(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// abortUploads has nothing to do, because List returns unfinished files too.
func (directory) abortUploads(context.Context, string, func(string) bool) error { return nil }

type localFile struct{ *os.File }

func (f localFile) finish() error { return errors.Join(f.Sync(), f.Close()) }

func (f localFile) abort(context.Context) {
	_ = f.Close() // fails after finish
}

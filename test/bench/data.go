//go:build linux

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/bench/machine"
)

// makeDataDir creates a data directory under parent and returns its absolute path. An empty parent
// means the temporary directory. If that is in memory, where syncs are free, the current directory
// is used instead.
func makeDataDir(parent string) (string, error) {
	if parent == "" {
		parent = os.TempDir()
		if on, err := machine.FileSystem(parent); err != nil || machine.Volatile(on) {
			parent = "."
		}
	}
	dir, err := os.MkdirTemp(parent, "snakes-bench-")
	if err != nil {
		return "", fmt.Errorf("make a directory for the data: %w", err)
	}
	return filepath.Abs(dir)
}

// removals is the number of directories that removeData removes in parallel. Sixteen halve the
// total time. With the mount option "discard", each removal waits for the disk, because the file
// system reports every freed block to it.
const removals = 16

// removeData removes dir, which may have millions of files.
func removeData(dir string) error {
	var folders []string
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			folders = append(folders, path)
		}
		return err
	})
	var all errgroup.Group
	all.SetLimit(removals)
	for _, folder := range slices.Backward(folders) { // subdirectories come first
		all.Go(func() error { return os.RemoveAll(folder) })
	}
	return errors.Join(err, all.Wait())
}

// countFreeFiles returns how many files of 4 KiB the file system of dir has space for.
func countFreeFiles(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, fmt.Errorf("free space for the data: %w", err)
	}
	files := s.Bavail * uint64(s.Frsize) / 4096
	if s.Files > 0 { // 0 means that the file system does not count files
		files = min(files, s.Ffree)
	}
	return files, nil
}

package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/backupstore"
)

// backupTarget is where a backup is written.
type backupTarget interface {
	io.Writer
	// commit saves what was written. It is called once the backup is complete, and may set the
	// location in its summary.
	commit(ctx context.Context, summary *backupSummary) error
	// discard removes what was written, unless commit has saved it.
	discard()
}

// createTarget returns the target for the argument of the backup command. isFull is false if the
// backup may lack keys.
func (r *remoteCommands) createTarget(
	cmd *cobra.Command, location string, isFull, isEncrypted bool,
) (backupTarget, error) {
	if location == "-" {
		if isTerminal(r.stdout) {
			return nil, usageErrorf(cmd,
				"cannot write a backup to a terminal; specify a FILE or redirect standard output")
		}
		return outputTarget{r.stdout}, nil
	}
	ctx := cmd.Context()
	store, name, err := openStore(location)
	if err != nil {
		return nil, err
	}
	if store == nil {
		return r.createFileTarget(ctx, location)
	}
	if name == "" && !isFull { // restore would take it for the newest backup of all keys
		return nil, usageErrorf(cmd, "a backup with --db, --prefix or -r 1 needs a file name, but %s is a directory",
			location)
	}
	target := &storeTarget{store: store, name: name, isEncrypted: isEncrypted}
	err = r.confirmReplace(ctx, store, name)
	if err == nil {
		target.Upload, err = backupstore.NewUpload(ctx, store, cmp.Or(name, "manual"))
	}
	if err != nil {
		store.Close()
		return nil, err
	}
	return target, nil
}

// confirmReplace asks for confirmation if store has a file with this name.
func (r *remoteCommands) confirmReplace(ctx context.Context, store backupstore.Store, name string) error {
	if name == "" || r.yes {
		return nil
	}
	names, err := store.List(ctx, name)
	if err != nil || !slices.Contains(names, name) {
		return err
	}
	return r.confirm(ctx, store.Location(name)+" already exists and will be replaced once the backup is complete.")
}

// storeTarget writes a backup to a directory or to S3.
type storeTarget struct {
	*backupstore.Upload
	store       backupstore.Store
	name        string // empty if commit generates the name
	isEncrypted bool
}

// commit implements backupTarget.
func (t *storeTarget) commit(ctx context.Context, s *backupSummary) error {
	name := cmp.Or(t.name, backupstore.Name{
		Owner:       backupstore.OwnerOf(s.Cluster, s.ClusterID),
		Time:        s.Time,
		Keys:        s.Keys,
		IsEncrypted: t.isEncrypted,
	}.String())
	s.Location = t.store.Location(name)
	return t.Publish(ctx, name)
}

// discard implements backupTarget.
func (t *storeTarget) discard() {
	t.Discard()
	t.store.Close()
}

// outputTarget writes a backup to standard output, so discard cannot undo anything.
type outputTarget struct{ io.Writer }

func (outputTarget) commit(context.Context, *backupSummary) error { return nil }
func (outputTarget) discard()                                     {}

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
func (f *fileTarget) commit(context.Context, *backupSummary) error {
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

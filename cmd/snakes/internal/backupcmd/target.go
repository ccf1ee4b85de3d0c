package backupcmd

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
)

// backupTarget is where a backup is written.
type backupTarget interface {
	// save verifies, encrypts and stores the backup in source.
	save(ctx context.Context, source io.Reader, recipients backupstore.Recipients) (backupSummary, error)
	// discard releases the target, and removes an incomplete backup.
	discard()
}

// createTarget returns the target for the argument of the backup command. isFull is false if the
// backup may lack keys.
func (r *Runner) createTarget(ctx context.Context, location string, isFull bool) (backupTarget, error) {
	if location == "-" {
		if cli.IsTerminal(r.Stdout) {
			return nil, cli.UsageErrorf(r.Command,
				"cannot write a backup to a terminal; specify a FILE or redirect standard output")
		}
		return outputTarget{r.Stdout}, nil
	}
	store, name, err := r.openStore(ctx, location)
	if err != nil {
		return nil, err
	}
	if store == nil {
		return r.createFileTarget(ctx, location)
	}
	if name == "" && !isFull { // restore would take it for the newest backup of all keys
		return nil, cli.UsageErrorf(r.Command,
			"a backup with --db, --prefix or -r 1 needs a file name, but %s is a directory", location)
	}
	if err := r.confirmReplace(ctx, store, name); err != nil {
		store.Close()
		return nil, err
	}
	return storeTarget{store, name}, nil
}

// confirmReplace asks for confirmation if store has a file with this name.
func (r *Runner) confirmReplace(ctx context.Context, store backupstore.Store, name string) error {
	if name == "" || r.Yes {
		return nil
	}
	files, err := store.List(ctx, name)
	if _, exists := files[name]; !exists {
		return err
	}
	return r.Confirm(ctx,
		store.Location(name)+" already exists and will be replaced once the backup is complete.")
}

// storeTarget writes a backup to a directory or to S3.
type storeTarget struct {
	store backupstore.Store
	name  string // empty if save generates the name
}

func (t storeTarget) save(ctx context.Context, source io.Reader, to backupstore.Recipients) (backupSummary, error) {
	saved, err := backupstore.Save(ctx, t.store, source, backupstore.SaveOptions{File: t.name, Recipients: to})
	summary := backupSummary{Location: t.store.Location(saved.File), Header: saved.Header, Trailer: saved.Trailer}
	summary.setDatabases(saved.Databases)
	summary.Suspect = saved.Suspect
	summary.UnreadableKeys = saved.Unreadable
	return summary, err
}

func (t storeTarget) discard() { t.store.Close() }

// outputTarget writes a backup to standard output, so discard cannot undo anything.
type outputTarget struct{ io.Writer }

func (t outputTarget) save(_ context.Context, source io.Reader, to backupstore.Recipients) (backupSummary, error) {
	encrypted, err := to.Encrypt(t)
	if err != nil {
		return backupSummary{}, err
	}
	summary, err := summarizeBackup(io.TeeReader(source, encrypted), backup.Scope{})
	if err != nil {
		return backupSummary{}, err
	}
	summary.Groups = nil
	return summary, encrypted.Close()
}

func (outputTarget) discard() {}

// fileTarget writes a backup to a temporary file, which only its owner can read. save renames it.
type fileTarget struct {
	*os.File
	path string
}

// createFileTarget creates a temporary file in the directory of path. If there is a file at path,
// it asks for confirmation first.
func (r *Runner) createFileTarget(ctx context.Context, path string) (backupTarget, error) {
	switch info, err := os.Stat(path); {
	case err == nil && !info.Mode().IsRegular():
		return nil, cli.NewUsageError(path+" is not a regular file", "Specify a FILE, or - for standard output.")
	case err == nil:
		warning := path + " already exists and will be replaced once the backup is complete."
		if err := r.Confirm(ctx, warning); err != nil {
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

func (f *fileTarget) save(ctx context.Context, source io.Reader, to backupstore.Recipients) (backupSummary, error) {
	summary, err := outputTarget{f}.save(ctx, source, to)
	if err != nil {
		return summary, err
	}
	return summary, backupstore.CommitFile(f.File, f.path)
}

// discard implements backupTarget.
func (f *fileTarget) discard() {
	_ = f.Close()           // fails after save
	_ = os.Remove(f.Name()) // fails after save, which has renamed the file
}

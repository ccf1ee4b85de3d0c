package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
	"github.com/protocol7/snakes/node/client"
)

// Source selects and decrypts the backup that Verify or Restore reads.
type Source struct {
	// Location is a file, a directory, an S3 URL, or "-" for standard input.
	Location string
	// IdentityFiles and Before are the values of --identity and --before.
	IdentityFiles []string
	Before        string
	// Scope selects keys within the backup.
	Scope backup.Scope
}

// clusterChooser selects one of several clusters by their backups, or returns "".
type clusterChooser func([]backupstore.Entry) (backupstore.Owner, error)

// storeOptions applies --timeout and --cacert to S3.
func (r *Runner) storeOptions() backupstore.Options {
	return backupstore.Options{IdleTimeout: r.IdleTimeout, CAFile: r.CAFile}
}

// openStore returns the store for a directory or an S3 URL, and the name of the object that the URL
// selects, if any. The store is nil for all other paths.
func (r *Runner) openStore(ctx context.Context, location string) (store backupstore.Store, name string, err error) {
	if backupstore.IsURL(location) {
		if err := backupstore.Validate(location); err != nil {
			return nil, "", cli.NewUsageError(err.Error(), "Specify a FILE, a directory or s3://BUCKET/PATH.")
		}
		return backupstore.OpenURL(ctx, location, r.storeOptions())
	}
	if info, statErr := os.Stat(location); statErr == nil && info.IsDir() && location != "-" {
		store, err = backupstore.Open(ctx, location, backupstore.Options{})
	}
	return store, "", err
}

// backupFile is an open backup: a file, an S3 object, a pipe or standard input. Reads return the
// plaintext.
type backupFile struct {
	name   string
	size   int64     // 0: unknown
	seeker io.Seeker // nil if the backup can be read only once
	// isChosen is set if the command has selected the backup among several.
	isChosen bool
	// isEncrypted is valid after the first read, and readErr is the error of the last failed read.
	isEncrypted atomic.Bool
	readErr     atomic.Pointer[error]

	identities backupstore.Identities
	store      backupstore.Store             // nil unless the backup is in a directory or in S3
	reopen     func() (io.ReadCloser, error) // returns the stored bytes from their start
	plaintext  io.Reader                     // nil before the first read

	mu     sync.Mutex // guards stored, because Close may interrupt a read
	stored io.ReadCloser
}

// openBackup opens the backup that source selects. chooseCluster may be nil.
func (r *Runner) openBackup(ctx context.Context, source Source, chooseCluster clusterChooser) (*backupFile, error) {
	location := source.Location
	if slices.Contains(source.IdentityFiles, "") {
		return nil, cli.UsageErrorf(r.Command, "--identity is empty; check for an unset shell variable")
	}
	identities, err := backupstore.ReadIdentities(source.IdentityFiles)
	if err != nil {
		return nil, fmt.Errorf("--identity: %w", err)
	}
	var before time.Time
	if source.Before != "" {
		if before, err = client.ParseTime(source.Before, time.Now()); err != nil {
			return nil, cli.UsageErrorf(r.Command, "--before %v", err)
		}
	}
	store, name, err := r.openStore(ctx, location)
	if err != nil {
		return nil, err
	}
	f := &backupFile{name: location, identities: identities, store: store, isChosen: store != nil && name == ""}
	switch {
	case f.isChosen:
		name, err = r.chooseBackup(ctx, store, before, identities, source.Scope, chooseCluster)
	case source.Before != "":
		err = cli.UsageErrorf(r.Command,
			"--before needs a directory or an S3 prefix with backups, but got %s", location)
	case location == "-":
		f.name = "standard input"
		f.stored = io.NopCloser(r.Stdin)
		return f, nil
	case store == nil:
		return f, f.openPath(location)
	}
	if err == nil {
		err = f.openInStore(ctx, store, name)
	}
	if err != nil {
		_ = f.Close() // nothing was read
		return nil, err
	}
	return f, nil
}

// openPath opens a local file or a pipe.
func (f *backupFile) openPath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	f.stored = file
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		f.size = info.Size()
		f.seeker = f
		f.reopen = func() (io.ReadCloser, error) {
			_, err := file.Seek(0, io.SeekStart)
			return file, err
		}
	}
	return nil
}

func (f *backupFile) openInStore(ctx context.Context, store backupstore.Store, name string) (err error) {
	f.name = store.Location(name)
	f.seeker = f
	f.reopen = func() (io.ReadCloser, error) {
		stored, _, err := store.Open(ctx, name)
		return stored, err
	}
	f.stored, f.size, err = store.Open(ctx, name)
	return err
}

// Read implements io.Reader. The first call detects encryption, and reopens the backup after a Seek.
// An S3 response therefore does not time out while the user answers a prompt.
func (f *backupFile) Read(p []byte) (int, error) {
	if f.plaintext == nil {
		f.plaintext = f.startReading()
	}
	n, err := f.plaintext.Read(p)
	if err != nil && err != io.EOF {
		f.readErr.Store(&err)
	}
	return n, err
}

// startReading returns the plaintext, or a reader that fails with the reason why there is none.
func (f *backupFile) startReading() io.Reader {
	f.mu.Lock()
	stored := f.stored
	f.mu.Unlock()
	var err error
	if stored == nil {
		if stored, err = f.reopen(); err != nil {
			return failingReader{err}
		}
		f.mu.Lock()
		f.stored = stored
		f.mu.Unlock()
	}
	plaintext, isEncrypted, err := f.identities.Decrypt(stored)
	f.isEncrypted.Store(isEncrypted)
	if err != nil {
		return failingReader{err}
	}
	return plaintext
}

// hasUnusedIdentity reports whether --identity was given for a backup that turned out to be plaintext.
func (f *backupFile) hasUnusedIdentity() bool { return len(f.identities) > 0 && !f.isEncrypted.Load() }

type failingReader struct{ err error }

// Read implements io.Reader.
func (f failingReader) Read([]byte) (int, error) { return 0, f.err }

// Seek implements io.Seeker. It supports only rewinding.
func (f *backupFile) Seek(offset int64, whence int) (int64, error) {
	if offset != 0 || whence != io.SeekStart || f.reopen == nil {
		return 0, errors.ErrUnsupported
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.plaintext = nil
	f.readErr.Store(nil)
	if f.store == nil {
		_, err := f.reopen() // rewinds the same file
		return 0, err
	}
	if f.stored != nil {
		_ = f.stored.Close() // it was only read
		f.stored = nil
	}
	return 0, nil
}

// Close implements io.Closer.
func (f *backupFile) Close() (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stored != nil {
		err = f.stored.Close()
	}
	if f.store != nil {
		f.store.Close()
	}
	return err
}

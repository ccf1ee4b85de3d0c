package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/backupstore"
)

// sourceFlags select and decrypt the backup that verify or restore reads.
type sourceFlags struct {
	identityFiles []string
	before        string
	scope         backup.Scope
	// chooseCluster, unless nil, selects one of several clusters by their backups, or returns "".
	chooseCluster func([]backupstore.Entry) (backupstore.Owner, error)
}

// addTo adds the flags to cmd. verb is what the command does with the keys.
func (s *sourceFlags) addTo(cmd *cobra.Command, verb string) {
	addScopeFlags(cmd, &s.scope, verb)
	cmd.Flags().StringArrayVar(&s.identityFiles, "identity", nil,
		"`FILE` with the age private key that decrypts the backup; repeatable")
	cmd.Flags().StringVar(&s.before, "before", "",
		"use the newest backup from before `TIME`, such as 2026-01-31T14:30Z, or 2h for two hours ago")
}

// storeOptions applies --timeout and --cacert to S3.
func (r *remoteCommands) storeOptions(cmd *cobra.Command) backupstore.Options {
	return backupstore.Options{IdleTimeout: r.idleTimeout(cmd), CAFile: cmp.Or(r.caFile, r.setting("SNAKES_CACERT"))}
}

// openStore returns the store for a directory or an S3 URL, and the name of the object that the URL
// selects, if any. The store is nil for all other paths.
func (r *remoteCommands) openStore(
	cmd *cobra.Command, location string,
) (store backupstore.Store, name string, err error) {
	if backupstore.IsURL(location) {
		if err := backupstore.Validate(location); err != nil {
			return nil, "", cli.NewUsageError(err.Error(), "Specify a FILE, a directory or s3://BUCKET/PATH.")
		}
		return backupstore.OpenURL(cmd.Context(), location, r.storeOptions(cmd))
	}
	if info, statErr := os.Stat(location); statErr == nil && info.IsDir() && location != "-" {
		store, err = backupstore.Open(cmd.Context(), location, backupstore.Options{})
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

// openBackup opens the backup at location, or standard input if location is "-".
func (r *remoteCommands) openBackup(cmd *cobra.Command, location string, flags sourceFlags) (*backupFile, error) {
	ctx := cmd.Context()
	if slices.Contains(flags.identityFiles, "") {
		return nil, usageErrorf(cmd, "--identity is empty; check for an unset shell variable")
	}
	identities, err := backupstore.ReadIdentities(flags.identityFiles)
	if err != nil {
		return nil, fmt.Errorf("--identity: %w", err)
	}
	var before time.Time
	if flags.before != "" {
		if before, err = parseBefore(flags.before, time.Now()); err != nil {
			return nil, usageErrorf(cmd, "--before %v", err)
		}
	}
	store, name, err := r.openStore(cmd, location)
	if err != nil {
		return nil, err
	}
	f := &backupFile{name: location, identities: identities, store: store, isChosen: store != nil && name == ""}
	switch {
	case f.isChosen:
		name, err = r.chooseBackup(ctx, store, before, identities, flags)
	case flags.before != "":
		err = usageErrorf(cmd, "--before needs a directory or an S3 prefix with backups, but got %s", location)
	case location == "-":
		f.name = "standard input"
		f.stored = io.NopCloser(r.stdin)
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

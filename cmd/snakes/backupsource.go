package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/node/backupstore"
)

func addIdentityFlag(cmd *cobra.Command, path *string) {
	cmd.Flags().StringVar(path, "identity", "", "`FILE` with the age private key that decrypts the backup")
}

// openStore returns the store for a directory or an S3 URL, and the name of the object that the URL
// selects, if any. The store is nil for all other paths.
func openStore(location string) (store backupstore.Store, name string, err error) {
	if backupstore.IsURL(location) {
		if err := backupstore.Validate(location); err != nil {
			return nil, "", &usageError{err.Error(), "Specify a FILE, a directory or s3://BUCKET/PATH."}
		}
		return backupstore.OpenURL(location)
	}
	if info, statErr := os.Stat(location); statErr == nil && info.IsDir() {
		store, err = backupstore.Open(location)
	}
	return store, "", err
}

// backupFile is an open backup: a file, an S3 object, a pipe or standard input. Reads return the
// plaintext.
type backupFile struct {
	name   string
	size   int64     // 0: unknown
	seeker io.Seeker // nil if the backup can be read only once

	identities backupstore.Identities
	store      backupstore.Store             // nil unless the backup is in a directory or in S3
	reopen     func() (io.ReadCloser, error) // returns the stored bytes from their start
	plaintext  io.Reader                     // nil before the first read

	mu     sync.Mutex // guards stored, because Close may interrupt a read
	stored io.ReadCloser
}

// openBackup opens the backup at location, or standard input if location is "-".
func (r *remoteCommands) openBackup(ctx context.Context, location, identityFile string) (*backupFile, error) {
	identities, err := backupstore.ReadIdentities(identityFile)
	if err != nil {
		return nil, fmt.Errorf("--identity: %w", err)
	}
	f := &backupFile{name: location, identities: identities}
	if location == "-" {
		f.name = "standard input"
		f.stored = io.NopCloser(r.stdin)
		return f, nil
	}
	store, name, err := openStore(location)
	if err != nil {
		return nil, err
	}
	if store == nil {
		return f, f.openPath(location)
	}
	if name == "" {
		name, err = backupstore.Newest(ctx, store)
		if err == nil {
			fmt.Fprintln(r.stderr, "using the newest backup,", store.Location(name))
		}
	}
	if err == nil {
		err = f.openInStore(ctx, store, name)
	}
	if err != nil {
		store.Close()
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
	f.store = store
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
	return f.plaintext.Read(p)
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
	plaintext, err := f.identities.Decrypt(stored)
	if err != nil {
		return failingReader{err}
	}
	return plaintext
}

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

package backupstore

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"time"
)

const (
	partialSuffix = ".partial"
	// discardTimeout is short because a node that is shutting down waits for Discard.
	discardTimeout = 2 * time.Second
)

// Upload is a file that is being written under a temporary name. It is not safe for concurrent use.
type Upload struct {
	// OnProgress is called whenever bytes have been written or read back.
	OnProgress func()

	store       Store
	name        string
	file        fileWriter
	buffered    *bufio.Writer
	hash        hash.Hash
	size        int64
	isPublished bool
}

// NewUpload creates a temporary file whose name starts with stem. ctx also applies to all writes.
// The caller must call [Upload.Discard].
func NewUpload(ctx context.Context, store Store, stem string) (*Upload, error) {
	name := stem + "-" + rand.Text()[:12] + partialSuffix
	file, err := store.create(ctx, name)
	if err != nil {
		return nil, err
	}
	return &Upload{
		OnProgress: func() {},
		store:      store,
		name:       name,
		file:       file,
		buffered:   bufio.NewWriterSize(file, 64<<10),
		hash:       sha256.New(),
	}, nil
}

// Write implements io.Writer.
func (u *Upload) Write(p []byte) (int, error) {
	n, err := u.buffered.Write(p)
	u.hash.Write(p[:n])
	u.size += int64(n)
	u.OnProgress()
	return n, err
}

// Size returns the number of bytes written.
func (u *Upload) Size() int64 { return u.size }

// Publish completes the file, checks that the store returns exactly the bytes written, and then
// gives the file its final name. It replaces any file with that name.
func (u *Upload) Publish(ctx context.Context, name string) error {
	if err := u.buffered.Flush(); err != nil {
		return err
	}
	if err := u.file.finish(); err != nil {
		return err
	}
	if err := u.readBack(ctx); err != nil {
		return err
	}
	if err := u.store.rename(ctx, u.name, name); err != nil {
		return err
	}
	u.isPublished = true
	return nil
}

func (u *Upload) readBack(ctx context.Context) error {
	stored, _, err := u.store.Open(ctx, u.name)
	if err != nil {
		return err
	}
	defer stored.Close()
	hash := sha256.New()
	for err == nil {
		_, err = io.CopyN(hash, stored, 1<<20)
		u.OnProgress()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if err != io.EOF {
		return fmt.Errorf("read %s back: %w", u.store.Location(u.name), err)
	}
	if !bytes.Equal(hash.Sum(nil), u.hash.Sum(nil)) {
		return fmt.Errorf("%s differs from the data that was written; check the storage", u.store.Location(u.name))
	}
	return nil
}

// Discard removes the temporary file, unless it has been published. It ignores errors, because a
// leftover file is never mistaken for a backup, and [Prune] removes those of scheduled backups.
func (u *Upload) Discard() {
	if u.isPublished {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), discardTimeout)
	defer cancel()
	u.file.abort(ctx)
	_ = u.store.remove(ctx, u.name)
}

package volume

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication"
)

// TmpDir is the directory of staged files.
const TmpDir = "tmp"

// Volume writes files durably and keeps track of errors of the disk. It is safe for concurrent use.
//
//	           no space            ClearFull
//	writable ───────────> disk full ─────────> writable
//	    │                     │
//	    └─────────────────────┴──> failed: any other error of a write, rename or sync
type Volume struct {
	// FS is for all other operations. Callers pass the errors of their writes to HandleError.
	FS FS

	logger       hclog.Logger
	ballastBytes int
	stagedCount  atomic.Uint64 // numbers the files in tmp
	fullCount    atomic.Uint64 // how often there was no space
	onFull       func()        // called when values start to be rejected; must not block

	ballastMu sync.Mutex // held while the ballast is created

	// syncMu is held while names are synced, until a failure is known: the kernel reports it only
	// once.
	syncMu sync.Mutex

	mu         sync.Mutex // guards the fields below
	failed     error      // why nothing is written any more; wraps replication.ErrReadOnly
	full       error      // why values are rejected; wraps replication.ErrDiskFull
	hasBallast bool
}

// New returns a writable volume without a ballast; see FindBallast and RestoreBallast. ballastBytes is the
// size of the ballast. onFull is called when values start to be rejected, and must not block.
func New(files FS, ballastBytes int, logger hclog.Logger, onFull func()) *Volume {
	return &Volume{FS: files, ballastBytes: ballastBytes, logger: logger, onFull: onFull}
}

// syncError marks an error after which the content of the disk is unknown.
type syncError struct{ error }

// Unwrap returns the error that e marks.
func (e syncError) Unwrap() error { return e.error }

// NewSyncError marks err as an error after which the content of the disk is unknown, so that HandleError never
// takes it for a temporary error or a full disk.
func NewSyncError(err error) error { return syncError{err} }

// Failure returns the error for all writes if v has failed, otherwise nil.
func (v *Volume) Failure() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.failed
}

// Writable returns an error if the disk is known to be full or failed.
func (v *Volume) Writable() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return cmp.Or(v.failed, v.full)
}

// SetFailed makes the volume read-only because of err, and returns the error for the caller.
func (v *Volume) SetFailed(err error) error {
	v.mu.Lock()
	first := v.failed == nil
	if first {
		v.failed = fmt.Errorf("%w: %w", replication.ErrReadOnly, err)
	}
	err = v.failed
	v.mu.Unlock()
	if first {
		v.logger.Error("disk failed, read-only until restart", "error", err)
	}
	return err
}

// HandleError updates the state of v after a file operation returned err, and returns the error for
// the caller. nil and temporary errors change nothing. Other errors mean that the disk is full or
// has failed.
func (v *Volume) HandleError(err error) error {
	var unknown syncError
	switch {
	case err == nil, IsTemporary(err) && !errors.As(err, &unknown), errors.Is(err, replication.ErrReadOnly):
		return err
	case IsFull(err) && !errors.As(err, &unknown):
		return v.SetFull(fmt.Errorf("%w: %w", replication.ErrDiskFull, err))
	default:
		return v.SetFailed(err)
	}
}

// IsTemporary reports whether err says that a file could not even be opened, for a reason other
// than the disk: the machine lacks memory or file handles, or the file belongs to another user for
// now. Nothing was written then, and trying again is safe.
func IsTemporary(err error) bool { return IsBusy(err) || errors.Is(err, fs.ErrPermission) }

// StagedName returns the name of a new file in tmp. kind is a part of it, for people and tests.
func (v *Volume) StagedName(kind string) string {
	return fmt.Sprintf("%s/%d-%s", TmpDir, v.stagedCount.Add(1), kind)
}

// CreateFile creates a file and syncs it, because its content must be durable before any other name
// leads to it. After an error the file does not exist.
func (v *Volume) CreateFile(name string, content []byte) error {
	f, err := v.FS.OpenFile(name, CreateNew)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = SyncAndClose(f, name, err); err != nil {
		v.DiscardFile(name)
	}
	return err
}

// SyncAndClose syncs and closes a file. err is the error from writing it. If err is not nil, the
// file is only closed. It returns the first error.
func SyncAndClose(f File, name string, err error) error {
	if err == nil {
		if err = f.Sync(); err != nil {
			err = syncError{fmt.Errorf("sync %s: %w", name, err)}
		}
	}
	return cmp.Or(err, f.Close())
}

// RenameFile renames a staged file.
func (v *Volume) RenameFile(staged, name string) error {
	if err := v.Failure(); err != nil {
		return err
	}
	return v.HandleError(v.FS.Rename(staged, name))
}

// DiscardFile removes a file in tmp. If that fails, the next disk.Open removes it.
func (v *Volume) DiscardFile(name string) { _ = v.FS.Remove(name) }

// syncNames makes durable the names that are in directory dir at the time of the call. d is that
// directory, open.
func (v *Volume) syncNames(dir string, d Directory) error {
	v.syncMu.Lock()
	defer v.syncMu.Unlock()
	if err := v.Failure(); err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		return v.SetFailed(fmt.Errorf("sync directory %s: %w", dir, err))
	}
	return nil
}

// ReplaceFile durably replaces file name in directory dir by one with the given content, which is
// small: it may use the ballast. Concurrent readers get either the old content or the new. The
// directory is opened first, because a lack of file handles must not show after the rename.
func (v *Volume) ReplaceFile(dir, name, kind string, content []byte) error {
	return v.RetryWithBallast(func() error {
		d, err := v.FS.OpenDir(dir)
		if err != nil {
			return v.HandleError(err)
		}
		defer closeQuietly(d)
		if err := v.Failure(); err != nil {
			return err
		}
		staged := v.StagedName(kind)
		if err := v.CreateFile(staged, content); err != nil {
			return v.HandleError(err)
		}
		if err := v.RenameFile(staged, path.Join(dir, name)); err != nil {
			v.DiscardFile(staged)
			return err
		}
		return v.syncNames(dir, d)
	})
}

// CreateDir creates a directory, unless it exists, and makes its name durable.
func (v *Volume) CreateDir(dir string) error {
	if err := v.HandleError(v.FS.Mkdir(dir)); err != nil {
		return err
	}
	return v.SyncDir(path.Dir(dir))
}

// RemoveFiles durably removes those files of a directory that exist.
func (v *Volume) RemoveFiles(dir string, names ...string) error {
	for _, name := range names {
		if err := v.HandleError(v.FS.Remove(path.Join(dir, name))); err != nil {
			return err
		}
	}
	return v.SyncDir(dir)
}

// SyncDir makes all names in dir durable. A killed process may have left names that can be read but
// that a power cut would remove.
func (v *Volume) SyncDir(dir string) error {
	d, err := v.FS.OpenDir(dir)
	if err != nil {
		return err
	}
	defer closeQuietly(d)
	return v.syncNames(dir, d)
}

// closeQuietly closes a file that was only read, or that is synced already, so that nothing can
// fail.
func closeQuietly(c io.Closer) { _ = c.Close() }

// ListNames returns the names in a directory, or none if it does not exist.
func (v *Volume) ListNames(dir string) ([]string, error) {
	names, err := v.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

package disk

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

// tmpDir is the directory of staged files.
const tmpDir = "tmp"

// volume writes files durably and keeps track of errors of the disk.
//
//	           no space            a value has space, see findSpace
//	writable ───────────> disk full ─────────> writable
//	    │                     │
//	    └─────────────────────┴──> failed: any other error of a write, rename or sync
//
// A volume that has failed stays so. After a failed sync, the kernel may drop what was not written
// and report success the next time. So nothing written since the last successful sync is reliable,
// and another sync proves nothing.
type volume struct {
	fs           fileSystem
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

// newVolume returns a writable volume without a ballast; see findBallast and restoreBallast. ballastBytes is the
// size of the ballast. onFull is called when values start to be rejected, and must not block.
func newVolume(files fileSystem, ballastBytes int, logger hclog.Logger, onFull func()) *volume {
	return &volume{fs: files, ballastBytes: ballastBytes, logger: logger, onFull: onFull}
}

// syncError marks an error after which the content of the disk is unknown.
type syncError struct{ error }

// Unwrap returns the error that e marks.
func (e syncError) Unwrap() error { return e.error }

// newSyncError marks err as an error after which the content of the disk is unknown, so that handleError never
// takes it for a temporary error or a full disk.
func newSyncError(err error) error { return syncError{err} }

// failure returns the error for all writes if v has failed, otherwise nil.
func (v *volume) failure() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.failed
}

// writable returns an error if the disk is known to be full or failed.
func (v *volume) writable() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return cmp.Or(v.failed, v.full)
}

// setFailed makes the volume read-only because of err, and returns the error for the caller.
func (v *volume) setFailed(err error) error {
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

// handleError updates the state of v after a file operation returned err, and returns the error for
// the caller. nil and temporary errors change nothing. Other errors mean that the disk is full or
// has failed.
func (v *volume) handleError(err error) error {
	var unknown syncError
	switch {
	case err == nil, isTemporary(err) && !errors.As(err, &unknown), errors.Is(err, replication.ErrReadOnly):
		return err
	case isFull(err) && !errors.As(err, &unknown):
		return v.setFull(fmt.Errorf("%w: %w", replication.ErrDiskFull, err))
	default:
		return v.setFailed(err)
	}
}

// isTemporary reports whether err says that a file could not even be opened, for a reason other
// than the disk: the machine lacks memory or file handles, or the file belongs to another user for
// now. Nothing was written then, and trying again is safe.
func isTemporary(err error) bool { return isBusy(err) || errors.Is(err, fs.ErrPermission) }

// stagedName returns the name of a new file in tmp. kind is a part of it, for people and tests.
func (v *volume) stagedName(kind string) string {
	return fmt.Sprintf("%s/%d-%s", tmpDir, v.stagedCount.Add(1), kind)
}

// createFile creates a file and syncs it, because its content must be durable before any other name
// leads to it. After an error the file does not exist.
func (v *volume) createFile(name string, content []byte) error {
	f, err := v.fs.OpenFile(name, createNew)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = syncAndClose(f, name, err); err != nil {
		v.discardFile(name)
	}
	return err
}

// syncAndClose syncs and closes a file. err is the error from writing it. If err is not nil, the
// file is only closed. It returns the first error.
func syncAndClose(f file, name string, err error) error {
	if err == nil {
		if err = f.Sync(); err != nil {
			err = syncError{fmt.Errorf("sync %s: %w", name, err)}
		}
	}
	return cmp.Or(err, f.Close())
}

// renameFile renames a staged file.
func (v *volume) renameFile(staged, name string) error {
	if err := v.failure(); err != nil {
		return err
	}
	return v.handleError(v.fs.Rename(staged, name))
}

// discardFile removes a file in tmp. If that fails, the next Open removes it.
func (v *volume) discardFile(name string) { _ = v.fs.Remove(name) }

// syncNames makes durable the names that are in directory dir at the time of the call. d is that
// directory, open.
func (v *volume) syncNames(dir string, d directory) error {
	v.syncMu.Lock()
	defer v.syncMu.Unlock()
	if err := v.failure(); err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		return v.setFailed(fmt.Errorf("sync directory %s: %w", dir, err))
	}
	return nil
}

// replaceFile durably replaces file name in directory dir by one with the given content, which is
// small: it may use the ballast. Concurrent readers get either the old content or the new. The
// directory is opened first, because a lack of file handles must not show after the rename.
func (v *volume) replaceFile(dir, name, kind string, content []byte) error {
	return v.retryWithBallast(func() error {
		d, err := v.fs.OpenDir(dir)
		if err != nil {
			return v.handleError(err)
		}
		defer closeQuietly(d)
		if err := v.failure(); err != nil {
			return err
		}
		staged := v.stagedName(kind)
		if err := v.createFile(staged, content); err != nil {
			return v.handleError(err)
		}
		if err := v.renameFile(staged, path.Join(dir, name)); err != nil {
			v.discardFile(staged)
			return err
		}
		return v.syncNames(dir, d)
	})
}

// createDir creates a directory, unless it exists, and makes its name durable.
func (v *volume) createDir(dir string) error {
	if err := v.handleError(v.fs.Mkdir(dir)); err != nil {
		return err
	}
	return v.syncDir(path.Dir(dir))
}

// removeFiles durably removes those files of a directory that exist.
func (v *volume) removeFiles(dir string, names ...string) error {
	for _, name := range names {
		if err := v.handleError(v.fs.Remove(path.Join(dir, name))); err != nil {
			return err
		}
	}
	return v.syncDir(dir)
}

// syncDir makes all names in dir durable. A killed process may have left names that can be read but
// that a power cut would remove.
func (v *volume) syncDir(dir string) error {
	d, err := v.fs.OpenDir(dir)
	if err != nil {
		return err
	}
	defer closeQuietly(d)
	return v.syncNames(dir, d)
}

// closeQuietly closes a file that was only read, or that is synced already, so that nothing can
// fail.
func closeQuietly(c io.Closer) { _ = c.Close() }

// listNames returns the names in a directory, or none if it does not exist.
func (v *volume) listNames(dir string) ([]string, error) {
	names, err := v.fs.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

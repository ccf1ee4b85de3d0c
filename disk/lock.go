package disk

import (
	"errors"
	"fmt"
	"io"

	"github.com/protocol7/snakes/disk/internal/volume"
)

// InUseError is returned by Open if another Store has the directory open, in this process or
// another.
type InUseError struct {
	// Dir is the data directory.
	Dir string
	// PID is the id of the process that has the directory open, or 0 if it is unknown.
	PID int
}

// Error implements error.
func (e *InUseError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("data directory %s is in use by another process", e.Dir)
	}
	return fmt.Sprintf("data directory %s is in use by process %d", e.Dir, e.PID)
}

// lockDir locks the data directory dir until the lock is closed. If it is locked already, the error is an *InUseError.
func lockDir(files volume.FS, dir string) (io.Closer, error) {
	lock, err := files.Lock()
	if locked, ok := errors.AsType[*volume.LockedError](err); ok {
		return nil, &InUseError{Dir: dir, PID: locked.PID}
	}
	return lock, err
}

// closeQuietly closes a file that was only read, or that is synced already, so that nothing can fail.
func closeQuietly(c io.Closer) { _ = c.Close() }

package volume

import (
	"crypto/rand"
	"errors"

	"github.com/protocol7/snakes/replication"
)

// The ballast is a file that is removed when other programs fill the disk. Values are then
// rejected, but the journal, state and snapshots must still be written. The first of these writes
// that finds no space removes the ballast, and values stay rejected until it is restored. Journal
// segments are preallocated, but copy-on-write file systems can need space even to overwrite them.
const (
	// BallastFile is the name of the ballast.
	BallastFile = "reserve"
	// DefaultBallastBytes is its usual size.
	DefaultBallastBytes = 256 << 10
)

// RetryWithBallast runs op, which takes little space and must be safe to repeat when the disk is
// full. If op finds no space, it removes the ballast and runs op again.
func (v *Volume) RetryWithBallast(op func() error) error {
	err := op()
	if errors.Is(err, replication.ErrDiskFull) && v.ReleaseBallast() {
		err = op()
	}
	return err
}

// HasSpace reports whether the ballast exists and no operation is known to have found the disk
// full.
func (v *Volume) HasSpace() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.full == nil && v.hasBallast
}

// BallastBytes returns the size of the ballast in bytes, whether or not it exists.
func (v *Volume) BallastBytes() int { return v.ballastBytes }

// KeepsBallast reports whether the ballast exists.
func (v *Volume) KeepsBallast() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.hasBallast
}

// SetFull starts rejecting values because of err, and returns err.
func (v *Volume) SetFull(err error) error {
	v.fullCount.Add(1)
	v.mu.Lock()
	first := v.full == nil
	v.full = err
	v.mu.Unlock()
	if first {
		v.logger.Warn("disk is full; rejecting new values until space is freed", "error", err)
		v.onFull()
	}
	return err
}

// TimesFull returns how often there was no space.
func (v *Volume) TimesFull() uint64 { return v.fullCount.Load() }

// ClearFull accepts values again.
func (v *Volume) ClearFull() {
	v.mu.Lock()
	found := v.full != nil
	v.full = nil
	v.mu.Unlock()
	if found {
		v.logger.Info("disk has free space again")
	}
}

// ReleaseBallast removes the ballast and reports whether there was one.
func (v *Volume) ReleaseBallast() bool {
	v.mu.Lock()
	had := v.hasBallast
	v.hasBallast = false
	v.mu.Unlock()
	if had {
		v.onFull()
	}
	return had && v.FS.Remove(BallastFile) == nil
}

// FindBallast checks whether a previous process has left the ballast.
func (v *Volume) FindBallast() {
	content, err := v.FS.ReadFile(BallastFile)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.hasBallast = err == nil && len(content) == v.ballastBytes
}

// RestoreBallast creates the ballast, unless it exists. It returns an error if there is no space.
// Random bytes are written and synced, because btrfs and ZFS compress zeros away. As nothing uses
// them, a sync that fails for lack of space does no harm, and the name need not be durable.
func (v *Volume) RestoreBallast() error {
	v.ballastMu.Lock()
	defer v.ballastMu.Unlock()
	v.mu.Lock()
	failed := v.failed
	isThere := v.hasBallast
	v.mu.Unlock()
	if failed != nil || isThere {
		return failed
	}
	name := v.StagedName("reserve")
	content := make([]byte, v.ballastBytes)
	rand.Read(content) // never fails
	err := v.CreateFile(name, content)
	if err == nil {
		err = v.FS.Rename(name, BallastFile)
	}
	if err != nil {
		v.DiscardFile(name)
		if unsure, ok := errors.AsType[syncError](err); ok && IsFull(err) {
			err = unsure.error
		}
		return v.HandleError(err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.hasBallast = true
	return nil
}

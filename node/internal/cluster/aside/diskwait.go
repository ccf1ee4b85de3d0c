package aside

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

// diskRetryPause is the time between two checks of the disk of a removed node.
const diskRetryPause = 5 * time.Second

// DiskWait describes the disk of a node at the time of its removal from the cluster. If such a node rejoined
// with a disk that does not work, it would block purging again and leave one more archive each time.
type DiskWait struct {
	problem error // why the disk accepts no values, or nil
	need    disk.Need
	// keepsArchive is set if need includes a second copy of the data.
	keepsArchive bool
}

// NewDiskWait examines the disk of a removed node, which needs space for two copies if it keeps its archive. It does
// not block if the disk hangs.
func NewDiskWait(store *disk.Store, keepsArchive bool) *DiskWait {
	w := &DiskWait{problem: store.Writable(), keepsArchive: keepsArchive}
	w.need = store.NeedAfterArchive(keepsArchive)
	if w.problem == nil {
		// A store that has only just been opened has not noticed yet that it is full.
		if space := store.Space(); space.Size > 0 && space.Free == 0 {
			w.problem = replication.ErrDiskFull
		}
	}
	return w
}

// Blocker returns the state of the disk if it keeps the node from rejoining, and otherwise "". err is the error with
// which the node has stopped, or nil.
func (w *DiskWait) Blocker(err error) replication.Disk {
	return replication.DiskOf(errors.Join(w.problem, err))
}

// Describe completes the sentence "This node ..." for the named node, whose disk has the given state.
func (w *DiskWait) Describe(name string, state replication.Disk) string {
	var disks verdict.Disks
	disks.Add(name, string(state))
	return fmt.Sprintf("%s: %s. It rejoins automatically once the disk works and has %d MiB and %d inodes free",
		verdict.AwaitsDisk, disks.What(), w.need.Bytes>>20+1, w.need.Files)
}

// Await returns when the disk of the store with configuration cfg works again, or ctx is done. It checks the disk
// only while isStoreClosed returns true. It blocks while the disk hangs, even if ctx is done.
func (w *DiskWait) Await(ctx context.Context, cfg disk.Config, isStoreClosed func() bool, logger hclog.Logger) {
	isShrunk := false
	var shrinkAt time.Time
	for sleep.For(ctx, diskRetryPause) == nil {
		if !isStoreClosed() {
			continue
		}
		err := disk.CheckDirectory(cfg.Dir, w.need)
		if err == nil {
			logger.Info("the disk works again; rejoining the cluster")
			return
		}
		if began := time.Now(); errors.Is(err, replication.ErrDiskFull) && !isShrunk && began.After(shrinkAt) {
			shrinkErr := w.shrinkJournal(ctx, cfg)
			isShrunk = shrinkErr == nil
			shrinkAt = time.Now().Add(10 * time.Since(began)) // opening a large store is expensive
			err = errors.Join(err, shrinkErr)
		}
		logger.Debug("the disk does not work yet", "error", err)
	}
}

// shrinkJournal frees the journal of a node that waits for its disk, and updates the space that the node needs. On a
// small disk, the journal itself may have taken that space.
func (w *DiskWait) shrinkJournal(ctx context.Context, cfg disk.Config) error {
	if space, _ := disk.SpaceAt(cfg.Dir); space.Free == 0 {
		return replication.ErrDiskFull // a checkpoint needs some space too
	}
	cfg.Logger = nil // each attempt would report the full disk again
	cfg.Opening = func(disk.OpenProgress) error { return ctx.Err() }
	store, err := disk.Open(cfg)
	if err != nil {
		return err
	}
	if err = store.ShrinkJournal(); err == nil {
		w.need = store.NeedAfterArchive(w.keepsArchive)
	}
	return errors.Join(err, store.Close())
}

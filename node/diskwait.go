package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

// diskRetryPause is the time between two checks of the disk of a removed node.
const diskRetryPause = 5 * time.Second

// diskWait describes the disk of a node at the time of its removal from the cluster. If such a node rejoined
// with a disk that does not work, it would block purging again and leave one more archive each time.
type diskWait struct {
	problem error // why the disk accepts no values, or nil
	need    disk.Need
	// keepsArchive is set if need includes a second copy of the data.
	keepsArchive bool
}

// newDiskWait examines the disk of a removed node. It does not block if the disk hangs.
func (n *Node) newDiskWait(keepsArchive bool) *diskWait {
	w := &diskWait{problem: n.store.Writable(), keepsArchive: keepsArchive}
	w.need = n.store.NeedAfterArchive(keepsArchive)
	if w.problem == nil {
		// A store that has only just been opened has not noticed yet that it is full.
		if space := n.store.Space(); space.Size > 0 && space.Free == 0 {
			w.problem = replication.ErrDiskFull
		}
	}
	return w
}

// blockingDisk returns the state of the disk if it keeps a removed node from rejoining, and otherwise "".
// err is the error with which the node has stopped.
func (n *Node) blockingDisk(err error) replication.Disk {
	if n.diskWait == nil || n.isArchived.Load() {
		return ""
	}
	return replication.DiskOf(errors.Join(n.diskWait.problem, err))
}

// awaitDisk returns when the disk of a removed node works again, or ctx is done. Until then the node
// responds to all requests with the reason.
func (n *Node) awaitDisk(ctx context.Context, state replication.Disk) error {
	need := n.diskWait.need
	var disks verdict.Disks
	disks.Add(n.name, string(state))
	activity := fmt.Sprintf("%s: %s. It rejoins automatically once the disk works and has %d MiB and %d inodes free",
		verdict.AwaitsDisk, disks.What(), need.Bytes>>20+1, need.Files)
	n.logger.Error("this node cannot rejoin its cluster yet", "directory", n.cfg.Data, "reason", "it "+activity)
	n.supervisor.Notify("READY=1\nSTATUS=Not serving: this node " + activity)

	waiting, stop := context.WithCancel(ctx)
	defer stop()
	go func() { // not awaited, because a hung disk must not keep the process from exiting
		defer stop()
		isShrunk := false
		var shrinkAt time.Time
		for sleep.For(waiting, diskRetryPause) == nil {
			if !n.isStoreClosed.Load() {
				continue
			}
			err := disk.CheckDirectory(n.cfg.Data, n.diskWait.need)
			if err == nil {
				n.logger.Info("the disk works again; rejoining the cluster")
				return
			}
			if began := time.Now(); errors.Is(err, replication.ErrDiskFull) && !isShrunk && began.After(shrinkAt) {
				shrinkErr := n.shrinkJournal(waiting)
				isShrunk = shrinkErr == nil
				shrinkAt = time.Now().Add(10 * time.Since(began)) // opening a large store is expensive
				err = errors.Join(err, shrinkErr)
			}
			n.logger.Debug("the disk does not work yet", "error", err)
		}
	}()
	return n.idleOutside(waiting, "disk", activity)
}

// shrinkJournal frees the journal of a node that waits for its disk, and updates the space that the node needs. On a
// small disk, the journal itself may have taken that space.
func (n *Node) shrinkJournal(ctx context.Context) error {
	if space, _ := disk.SpaceAt(n.cfg.Data); space.Free == 0 {
		return replication.ErrDiskFull // a checkpoint needs some space too
	}
	cfg := n.storeConfig()
	cfg.Logger = nil // each attempt would report the full disk again
	cfg.Opening = func(disk.OpenProgress) error { return ctx.Err() }
	store, err := disk.Open(cfg)
	if err != nil {
		return err
	}
	if err = store.ShrinkJournal(); err == nil {
		n.diskWait.need = store.NeedAfterArchive(n.diskWait.keepsArchive)
	}
	return errors.Join(err, store.Close())
}

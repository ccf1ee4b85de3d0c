package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/sleep"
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
}

// newDiskWait examines the disk of a removed node. It does not block if the disk hangs.
func (n *Node) newDiskWait(keepsArchive bool) *diskWait {
	w := &diskWait{problem: n.store.Writable(), need: n.store.NeedAfterArchive(keepsArchive)}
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
	n.notify("READY=1\nSTATUS=Not serving: this node " + activity)

	waiting, stop := context.WithCancel(ctx)
	defer stop()
	go func() { // not awaited, because a hung disk must not keep the process from exiting
		defer stop()
		for sleep.For(waiting, diskRetryPause) == nil {
			if !n.isStoreClosed.Load() {
				continue
			}
			err := disk.CheckDirectory(n.cfg.Data, need)
			if err == nil {
				n.logger.Info("the disk works again; rejoining the cluster")
				return
			}
			n.logger.Debug("the disk does not work yet", "error", err)
		}
	}()
	return n.idleOutside(waiting, "disk", activity)
}

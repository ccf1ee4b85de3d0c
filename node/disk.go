package node

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/replication"
)

const (
	diskStateInterval = 250 * time.Millisecond // between two checks whether the disk accepts writes
	diskCheckInterval = time.Second            // between two checks of the disk itself
)

// checkDisk makes the store check the disk at intervals, until ctx ends. While the disk hangs, it
// blocks.
func (n *Node) checkDisk(ctx context.Context) {
	for n.store.Look(); sleep.For(ctx, diskCheckInterval) == nil; n.store.Look() {
	}
}

// publishDiskState tells the other members whether the disk accepts writes, until ctx ends. They
// then do not rely on this node: if too few disks accept a write, it is rejected before any node
// has it, and nothing waits for a disk that hangs. It also publishes whether there is memory for new
// keys, because the gossiped metadata has no space for a field of its own.
func (n *Node) publishDiskState(ctx context.Context) {
	for {
		state := replication.DiskOf(n.store.Writable())
		if n.index.update(n.members.View()) && state == "" {
			state = replication.MemoryFull
		}
		n.membership.SetDisk(string(state))
		if sleep.For(ctx, diskStateInterval) != nil {
			return
		}
	}
}

package node

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

const (
	diskStateInterval = 250 * time.Millisecond // between updates of the gossiped disk state
	diskCheckInterval = time.Second            // between checks of the disk itself
)

// checkDisk runs the store's disk check periodically until ctx is done. It blocks while the disk
// hangs.
func (n *Node) checkDisk(ctx context.Context) {
	n.store.CheckDisk()
	for sleep.For(ctx, diskCheckInterval) == nil {
		n.store.CheckDisk()
	}
}

// publishDiskState gossips whether the disk accepts writes, until ctx is done. With this state,
// coordinators avoid waiting for a hung disk, and reject a write before any node stores it if too
// few disks would accept it. A full index is published in the same field, because the gossip
// metadata has no space for another one. It also gossips the state of the warm-up.
func (n *Node) publishDiskState(ctx context.Context) {
	for {
		state := replication.DiskOf(n.store.Writable())
		if n.index.Update(n.membership.Snapshot().Members, n.members.View()) && state == "" {
			state = replication.MemoryFull
		}
		n.membership.SetDisk(string(state))
		n.membership.SetWarmth(n.status.Warmth())
		if sleep.For(ctx, diskStateInterval) != nil {
			return
		}
	}
}

// needsReserve is for disk.Store.LimitReserve. While the other members form a majority with working disks, heads
// carry new data, which would use up the reserve within seconds.
func (n *Node) needsReserve() bool {
	view := n.members.View()
	return !view.HasMajority(func(i int) bool {
		m := &view.Members[i]
		return m.ID != view.Self && m.Live && m.Synced && m.Disk.WriteError(false) == nil
	})
}

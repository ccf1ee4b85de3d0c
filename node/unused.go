package node

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/sleep"
)

// unusedState exists while the only writes in the data directory have created the databases of --atomic-db. The data
// alone cannot show that, because tombstones are purged.
const unusedState = "unused"

// hasOnlyOwnWrites implements membership.Config.HasOnlyOwnWrites.
func (n *Node) hasOnlyOwnWrites() bool {
	_, err := n.store.LoadState(unusedState)
	return err == nil && n.databases.Store.HasOnlyEmptyHeads()
}

// markUnused saves unusedState on an empty node that may create databases before it finds the cluster of its seeds.
func (n *Node) markUnused() error {
	if len(n.cfg.AtomicDatabases) == 0 || len(n.cfg.Join) == 0 || n.writeCount() > 0 {
		return nil
	}
	return n.store.SaveState(unusedState, nil)
}

// awaitFirstUse removes unusedState once a client has written, long before the traces of that write can be purged.
func (n *Node) awaitFirstUse(ctx context.Context) {
	if _, err := n.store.LoadState(unusedState); err != nil {
		return
	}
	var checked uint64
	for sleep.For(ctx, time.Second) == nil {
		if count := n.writeCount(); count == checked || n.databases.Store.HasOnlyEmptyHeads() {
			checked = count
		} else if n.store.RemoveState(unusedState) == nil { // otherwise the next round retries
			return
		}
	}
}

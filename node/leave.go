package node

import (
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

// Leave starts removing this node from the cluster permanently, after which Run returns. It does
// not wait for the removal. It implements api.Config.Operations.
func (n *Node) Leave() error {
	if err := n.leaver.Check(); err != nil {
		return err
	}
	n.leaver.Start()
	return nil
}

// AcceptLoss accepts the loss of writes in an unreadable part of the journal, or of data that only
// unavailable members have. It implements api.Config.Operations.
func (n *Node) AcceptLoss() error {
	switch {
	case !n.membership.Snapshot().Joined():
		return replication.ErrNotReady
	case n.replication.Syncer.Synced():
		if loss := n.store.Loss(); loss.ID == "" || loss.Accepted {
			return errkind.ErrSynced
		}
		n.logger.Warn("loss accepted: the unreadable part of the journal")
		return n.store.AcceptLoss()
	}
	if err := n.databases.Recovery.BeginRecovery(); err != nil {
		return err
	}
	n.logger.Warn("loss accepted: data that only unavailable members have")
	n.replication.Syncer.AcceptLoss()
	return nil
}

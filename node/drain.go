package node

import (
	"context"

	"github.com/protocol7/snakes/node/internal/errkind"
)

// Drain directs clients and other members away from this node until Undrain or a restart. It
// implements api.Config.Operations.
func (n *Node) Drain() error {
	n.drainMu.Lock()
	defer n.drainMu.Unlock()
	n.stepDown(context.Background(), func() {
		if !n.isDrained.Swap(true) {
			n.logger.Info("drained: clients and members use other nodes, until a restart or undrain")
		}
		n.membership.SetDraining(true)
		n.streams.Disconnect() // their clients resume on other nodes
		n.redis.EndConnections()
	})
	return nil
}

// Undrain puts a drained node back into service. It implements api.Config.Operations.
func (n *Node) Undrain() error {
	n.drainMu.Lock()
	defer n.drainMu.Unlock()
	if n.isLeaving.Load() {
		return errkind.ErrLeaving
	}
	if n.isDrained.Swap(false) {
		n.logger.Info("undrained: clients and members may use this node again")
	}
	n.membership.SetDraining(false)
	return nil
}

// drainToLeave makes the other members avoid this node while it leaves.
func (n *Node) drainToLeave() {
	n.drainMu.Lock()
	defer n.drainMu.Unlock()
	n.membership.SetDraining(true)
}

// cancelLeave makes the node an ordinary member again. A node that was drained stays drained.
func (n *Node) cancelLeave() {
	n.drainMu.Lock()
	defer n.drainMu.Unlock()
	n.membership.SetDraining(n.isDrained.Load())
	n.isLeaving.Store(false)
}

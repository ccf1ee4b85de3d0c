package node

import (
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
)

// checkFeature returns why the cluster cannot use a feature, or nil.
func (n *Node) checkFeature(f membership.Feature) error { return n.membership.Snapshot().Check(f) }

// largestValue returns the highest limit on the size of a value that can apply in any database.
func (n *Node) largestValue() int64 {
	if n.hasDefaultLimit && membership.LargeValues.Fits(n.budget.Memory) {
		return engine.LargeValue
	}
	return n.cfg.MaxValue
}

// largestArgument is largestValue for Redis commands, which may name a member that larger nodes have accepted.
func (n *Node) largestArgument() int64 {
	if n.hasDefaultLimit {
		return engine.LargeValue
	}
	return n.cfg.MaxValue
}

// maxValueOf returns the current limit on the size of the value of a key.
func (n *Node) maxValueOf(key string) int64 {
	if number := head.NumberOf(key); number != head.None && n.databases.Store.HasHead(number) {
		return n.databases.Engine.MaxValue()
	}
	return n.cfg.MaxValue
}

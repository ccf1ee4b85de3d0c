package repair

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
)

// vacateBlockers bounds the tombstones that are kept for nodes that cannot receive or store them. It
// calls Config.Vacate for each such node that blocks more than Config.TombstoneLimit. passed is the
// time since the last call.
//
// The Collector never drops tombstones merely because a node is impaired. They become stable only
// once the roster no longer has the node's id, and from then on no member accepts anything from it.
// A live node with a working disk is never vacated, because a slow copy would then start over forever.
//
// A node always gets Config.TombstoneAge to catch up, because its tombstones would be kept that long
// anyway. That period restarts whenever there is no working majority. Otherwise, after a power failure
// or a network partition, the members that return last would have to copy all data, and disks that
// fill together would lose the majority that can delete keys.
func (c *Collector) vacateBlockers(ctx context.Context, passed time.Duration) {
	if c.cfg.TombstoneLimit == nil || c.cfg.Vacate == nil {
		return
	}
	view := c.cfg.Members.View()
	if !view.InForce(view.Self) || !isServing(view) {
		c.served = 0
		return
	}
	served := c.served // the majority may have returned only at the end of the first tick
	c.served += passed
	last := c.last.Load()
	for id, first := range last.sightings {
		m, known := view.Member(id)
		isOverdue := min(served, time.Since(first.at)) >= c.cfg.TombstoneAge
		if known && !isWorking(m) && isOverdue && last.blames(view, id) && last.blocked[id] > c.cfg.TombstoneLimit() {
			c.vacate(ctx, quorum.NameOf(view, id), id, last.blocked[id])
		}
	}
}

// awaitBlockers bounds the tombstones that are kept for members that are merely slow. Writes wait for each one that
// blocks more than half of Config.TombstoneLimit, so that it receives all further tombstones and can catch up.
func (c *Collector) awaitBlockers() {
	if c.cfg.TombstoneLimit == nil {
		return
	}
	view := c.cfg.Members.View()
	last := c.last.Load()
	limit := c.cfg.TombstoneLimit() / 2
	var ids []string
	for _, m := range view.Others {
		canStore := !m.Gone && m.Disk.WriteError(false) == nil
		blocksThisNode := last.blames(view, m.ID) && last.blocked[m.ID] > limit
		if canStore && (blocksThisNode || c.blocksItself(m.ID, limit)) {
			ids = append(ids, m.ID)
		}
	}
	c.cfg.Coordinator.SetAwaited(ids)
}

// blocksItself reports whether a lagging member has over limit tombstones more than this node. It purges them only
// after its own pulls have finished, and its full index would make all nodes reject new keys.
func (c *Collector) blocksItself(id string, limit uint64) bool {
	peer, _ := c.monitor.Peer(id)
	return c.cfg.Coordinator.Pace(id).IsLagging && peer.Tombstones > uint64(c.cfg.Store.TombstoneCount())+limit
}

// isWorking reports whether a node is live, and its disk accepts values.
func isWorking(m quorum.Member) bool { return m.Live && m.Disk.WriteError(false) == nil }

// isServing reports whether this node and a majority of the members are working and synced. A node
// with a full disk cannot complete its pulls, so it cannot tell which peers lack tombstones.
func isServing(view *quorum.View) bool {
	serves := func(i int) bool { return isWorking(view.Members[i]) && view.Members[i].Synced }
	return view.Synced && serves(view.SelfIndex) && view.HasMajority(serves)
}

// vacate calls Config.Vacate and logs the result.
func (c *Collector) vacate(ctx context.Context, name, id string, held uint64) {
	if err := c.cfg.Vacate(ctx, id); err != nil {
		c.cfg.Logger.Warn("too many tombstones are kept for a node, but the members cannot stop waiting for it yet",
			"node", name, "error", err)
		return
	}
	c.cfg.Logger.Warn("no longer keeping tombstones for a node that is absent or cannot store them; "+
		"it will copy all data again when it returns", "node", name, "id", id, "tombstones", held)
}

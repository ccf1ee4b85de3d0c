package repair

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
)

// vacateAbsent bounds the tombstones that are kept for absent nodes. It calls Config.Vacate for
// each one that blocks more than Config.TombstoneLimit. passed is the time since the last call.
//
// The Collector never drops tombstones merely because a node is absent. They become stable only
// once the roster no longer has the node's id, and from then on no member accepts anything from it.
//
// A node always gets Config.TombstoneAge to return, because its tombstones would be kept that long
// anyway. That period restarts whenever there is no live, synced majority. Otherwise, after a power
// failure or a network partition, the members that return last would have to copy all data.
func (c *Collector) vacateAbsent(ctx context.Context, passed time.Duration) {
	if c.cfg.TombstoneLimit == nil || c.cfg.Vacate == nil {
		return
	}
	view := c.cfg.Members.View()
	absences := make(map[string]time.Duration)
	isServing := func(i int) bool { return view.Members[i].Live && view.Members[i].Synced }
	if view.Synced && view.InForce(view.Self) && view.HasMajority(isServing) {
		for _, m := range view.Members {
			if m.Live || m.Vacant {
				continue
			}
			if before, wasAbsent := c.absences[m.ID]; wasAbsent {
				absences[m.ID] = before + passed
			} else {
				absences[m.ID] = 0
			}
		}
	}
	c.absences = absences
	for id, absence := range absences {
		if absence < c.cfg.TombstoneAge {
			continue
		}
		if held := c.Stats().Blocked[id]; held > c.cfg.TombstoneLimit() {
			c.vacate(ctx, quorum.NameOf(view, id), id, held)
		}
	}
}

// vacate calls Config.Vacate and logs the result.
func (c *Collector) vacate(ctx context.Context, name, id string, held uint64) {
	if err := c.cfg.Vacate(ctx, id); err != nil {
		c.cfg.Logger.Warn(
			"too many tombstones are kept for an absent node, but the members cannot stop waiting for it yet",
			"node", name, "error", err)
		return
	}
	c.cfg.Logger.Warn("no longer keeping tombstones for an absent node; it will copy all data again when it returns",
		"node", name, "id", id, "tombstones", held)
}

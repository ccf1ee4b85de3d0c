package repair

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

// AwaitSafeRemoval waits until a dead member can be removed from the roster safely, so that every
// quorum of the remaining members has each write that was acknowledged at level quorum.
//
// Such a write is on a majority, and so in every quorum. That still holds after one of its replicas
// is removed, but not after two out of five: a quorum of the remaining three can then exclude the
// last replica. Before each removal, a majority of the remaining members must therefore have every
// write that any majority had. Later writes reach a majority without the dead member. A roster of
// three needs no wait, because both remaining members are in every quorum.
//
// AwaitSafeRemoval relies on the Monitor's exchanges, so Run must be running. Any error is that of
// ctx.
func (m *Monitor) AwaitSafeRemoval(ctx context.Context) error {
	began := m.cfg.Replica.Now()
	// required is the union of the first seen set that each member reports after began.
	required := new(seen.Set)
	reported := make(map[string]bool)
	return wait.Until(ctx, func() (bool, error) {
		view := m.cfg.Members.View()
		if len(view.Rosters) == 0 || len(view.Rosters[0]) <= 3 {
			return true, nil
		}
		sets := m.seenSince(view, began)
		complete := 0
		for id, set := range sets {
			if !reported[id] {
				reported[id] = true
				required.Union(set)
			}
		}
		for _, set := range sets {
			if required.Missing(set) == 0 {
				complete++
			}
		}
		hasReported := func(id string) bool { return reported[id] }
		if complete >= quorum.Majority(len(view.Rosters[0])-1) && quorum.IsUpToDate(view, hasReported) {
			return true, nil
		}
		m.ExchangeSoon(view.Rosters[0]...)
		return false, nil
	})
}

// seenSince returns, by node id, the seen sets of this node and of the live, synced members of the
// roster in force that have reported one after start.
func (m *Monitor) seenSince(view *quorum.View, start time.Time) map[string]*seen.Set {
	sets := map[string]*seen.Set{view.Self: m.cfg.Replica.Seen()}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range view.Rosters[0] {
		member, _ := view.Member(id)
		if p := m.byID[id]; p != nil && member.Live && member.Synced && p.status.At.After(start) {
			sets[id] = p.seen
		}
	}
	return sets
}

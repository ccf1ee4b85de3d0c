package repair

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

// CanSpare returns nil once a dead member can be removed from the roster without a quorum of the
// remaining members missing a write that was acknowledged at level quorum.
//
// Such a write is on a majority, and so in each quorum. It still is after one of its replicas was
// removed, but not after two of five: a quorum of three may then leave the last replica out. So
// first as many members as are a majority of the remaining ones must have all that any majority
// had. What is acknowledged later has a majority without the dead member. Of three members two
// remain, and both are in each quorum.
//
// It has the Monitor ask the other members, so Run must be running. The error is ctx's.
func (m *Monitor) CanSpare(ctx context.Context) error {
	began := m.cfg.Replica.Now()
	// required is what each member had when it reported first.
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
		if complete >= quorum.Majority(len(view.Rosters[0])-1) && quorum.IsUpToDate(view, func(id string) bool { return reported[id] }) {
			return true, nil
		}
		m.Urge(view.Rosters[0]...)
		return false, nil
	})
}

// seenSince returns the seen sets of this node and of the live and synced members of the roster in
// force that have reported one after the given time.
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

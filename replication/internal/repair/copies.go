package repair

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// AwaitHandoff waits until every other live member with a working disk has reported all writes that
// this node had seen at the time of the call. Those members must be a majority of the ones that remain. The rest
// fetch the writes from them later. A leaving node calls AwaitHandoff to hand over its data. It
// starts extra exchanges to finish sooner, because the node may accept no writes in the meantime and
// other coordinators may need it for their quorums. Any error is that of ctx.
func (m *Monitor) AwaitHandoff(ctx context.Context) error {
	local := m.cfg.Replica.Seen()
	return wait.Until(ctx, func() (bool, error) {
		view := m.cfg.Members.View()
		lacking := m.countLacking(view, local)
		complete := 0
		awaited := 0
		var asking sync.WaitGroup
		for _, member := range view.Others {
			count, isKnown := lacking[member.ID]
			switch {
			case isKnown && count == 0:
				complete++
			case member.Live && member.Disk.WriteError(false) == nil:
				awaited++
				asking.Go(func() { m.exchangeWith(ctx, member.ID) })
			}
		}
		asking.Wait()
		return awaited == 0 && complete >= quorum.Majority(len(view.Others)), nil
	})
}

// UnderReplicated returns how many writes in set are on fewer members than the default level
// requires, according to the peers' reports. This node must have seen all writes in set.
//
// known is false if too few members have reported or could accept the writes now. Members that are
// not live, or whose disks accept no values, lower the default level as they do for any write.
func (m *Monitor) UnderReplicated(set *seen.Set) (writes uint64, known bool) {
	rule := quorum.Rule{View: m.cfg.Members.View(), Level: quorum.LevelDefault}
	lacking := m.countLacking(rule.View, set)
	// Find the lowest count such that the members which lack no more than that meet the level.
	for _, most := range slices.Sorted(maps.Values(lacking)) {
		stateOf := func(i int) quorum.VoteState {
			member := &rule.Members[i]
			if count, found := lacking[member.ID]; found && count <= most {
				return quorum.Acked
			} else if member.Disk.WriteError(false) != nil {
				return quorum.Failed
			}
			return quorum.Pending
		}
		if rule.Evaluate(stateOf) == quorum.VoteWon {
			return most, true
		}
	}
	return 0, false
}

// SeenByMajority returns a function that reports whether a majority of the members, all live and synced at the time
// of this call, had seen a write. It returns nil if too few such members have reported.
func (m *Monitor) SeenByMajority() func(version.Dot) bool {
	view := m.cfg.Members.View()
	local := m.cfg.Replica.Seen()
	sets := make([]*seen.Set, len(view.Members))
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, member := range view.Members {
		switch p := m.byID[member.ID]; {
		case !member.Live || !member.Synced:
		case member.ID == view.Self:
			sets[i] = local
		case p != nil:
			sets[i] = p.seen // is replaced, but never modified
		}
	}
	if len(view.Rosters) == 0 || !view.HasMajority(func(i int) bool { return sets[i] != nil }) {
		return nil
	}
	return func(d version.Dot) bool {
		return view.HasMajority(func(i int) bool { return sets[i] != nil && sets[i].Has(d) })
	}
}

// countLacking returns how many writes in set each live member lacks, by node id. It omits members
// that have not reported a seen set, and members whose disks cannot accept the missing writes. The
// count for this node is 0.
func (m *Monitor) countLacking(view *quorum.View, set *seen.Set) map[string]uint64 {
	lacking := map[string]uint64{view.Self: 0}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, member := range view.Members {
		p := m.byID[member.ID]
		if !member.Live || p == nil || p.seen == nil {
			continue
		}
		if count := set.Missing(p.seen); count == 0 || member.Disk.WriteError(false) == nil {
			lacking[member.ID] = count
		}
	}
	return lacking
}

package membership

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// undecidedTime is the number of probe intervals that a promotion waits for a suspect member to
// either respond or be marked failed. Gossip detects a failure well within that time, so a member
// that stays suspect for longer is running.
const undecidedTime = 30

// sizing is a node's input to the decisions that keep the roster at [Config.ClusterSize]. The
// gossiped metadata has no space for it, so the member that proposes a change requests it from each
// live node.
type sizing struct {
	// Size is Config.ClusterSize.
	Size int `json:"size,omitempty"`
	// Absences holds the downtime of other nodes that this node has observed, by id.
	Absences map[string]time.Duration `json:"absences,omitempty"`
}

func (k *rosterKeeper) ownSizing() *sizing {
	k.absences.mu.Lock()
	defer k.absences.mu.Unlock()
	return &sizing{Size: k.cfg.ClusterSize, Absences: maps.Clone(k.absences.times)}
}

// surveySizing combines the sizings of all live nodes except replicas. complete is false if a live
// member did not respond.
//
// The result has the largest size, so that no member is removed that any node is configured to
// keep. It has the longest absences, because a node that joined or restarted recently has counted
// less.
func (k *rosterKeeper) surveySizing(ctx context.Context, s *Snapshot) (all *sizing, complete bool) {
	all = k.ownSizing()
	complete = true
	var mu sync.Mutex // guards all and complete
	forAll(s.Members, func(member Member) {
		if member.ID == k.cfg.ID || !member.Live || member.Replica {
			return
		}
		a, err := k.messenger.call(ctx, member.ID, member.Address, message{Ping: true, Sizing: true})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			complete = complete && !member.Counted
		} else if a.Sizing != nil {
			all.Size = max(all.Size, a.Sizing.Size)
			for id, own := range all.Absences {
				all.Absences[id] = max(own, a.Sizing.Absences[id])
			}
		}
	})
	return all, complete
}

// isAboveSize reports whether a roster of n members is larger than this node's Config.ClusterSize.
func (k *rosterKeeper) isAboveSize(n int) bool { return k.cfg.ClusterSize > 0 && n > k.cfg.ClusterSize }

// isSurplusLearner reports whether member is a learner that is down although r has its intended size
// without it. Replicas do not count toward the size, so they are never surplus.
func (k *rosterKeeper) isSurplusLearner(member Member, r roster.Roster) bool {
	isDown := member.State == Failed || member.State == Stopped
	return isDown && !member.Counted && !member.Replica && k.isAboveSize(len(r.Members())+1)
}

// longestDown returns the member of r that has been down longest according to all, if there is one.
// It skips members that respond although gossip has not reported them yet.
func (k *rosterKeeper) longestDown(
	ctx context.Context, s *Snapshot, r roster.Roster, all *sizing,
) (down Member, found bool) {
	candidates := downMembers(s, r)
	slices.SortStableFunc(candidates, func(a, b Member) int {
		return cmp.Compare(all.Absences[b.ID], all.Absences[a.ID])
	})
	for _, member := range candidates {
		if k.view.isGone(member.ID) && !k.messenger.isReachable(ctx, member) {
			return member, true
		}
	}
	return Member{}, false
}

// downMembers returns the members of r that have failed or stopped.
func downMembers(s *Snapshot, r roster.Roster) []Member {
	return slices.DeleteFunc(slices.Clone(s.Members), func(member Member) bool {
		return !r.Has(member.ID) || member.ID == s.Self || member.State != Failed && member.State != Stopped
	})
}

// displacedMember returns the id of the member that a learner replaces because r already has its
// intended size, or "" if the roster grows. hold means that the learner must wait until it is clear
// whether a member is down.
func (k *rosterKeeper) displacedMember(ctx context.Context, s *Snapshot, r roster.Roster) (gone string, hold bool) {
	grown := len(r.Members()) + 1
	if !k.isAboveSize(grown) {
		return "", false
	}
	all, complete := k.surveySizing(ctx, s)
	if grown <= all.Size {
		return "", false
	}
	if down, found := k.longestDown(ctx, s, r, all); found {
		return down.ID, false
	}
	isUndecided := func(member Member) bool {
		isRecent := k.cfg.Now().Sub(member.Since) < undecidedTime*k.cfg.ProbeInterval
		return member.Counted && member.State == Suspect && isRecent
	}
	return "", !complete || slices.ContainsFunc(s.Members, isUndecided)
}

// findSurplus returns a member to remove because it is down and r is larger than its intended size.
// This node acts only once some member has been down for delay.
func (k *rosterKeeper) findSurplus(ctx context.Context, r roster.Roster, delay time.Duration) (_ Member, found bool) {
	s := k.view.Snapshot()
	n := len(r.Members())
	isDue := func(member Member) bool { return k.absentFor(member.ID) >= delay }
	if !k.isAboveSize(n) || !slices.ContainsFunc(downMembers(s, r), isDue) {
		return Member{}, false
	}
	all, complete := k.surveySizing(ctx, s)
	if !complete || n <= all.Size {
		return Member{}, false
	}
	return k.longestDown(ctx, s, r, all)
}

// LeaveOnlyIfSurplus reports whether this node is a member of a roster that exceeds the largest Config.ClusterSize
// among the live nodes. If so, Leave fails from then on with ErrNotSurplus instead of taking the roster below that
// size. Leave checks each roster to which it proposes the removal, so this also holds for concurrent leaves.
//
// The result is false if this node has no size, or if ctx is done before all live members have responded.
func (m *Membership) LeaveOnlyIfSurplus(ctx context.Context) bool {
	for r := m.ledger.Roster(); r.Has(m.cfg.ID) && m.keeper.isAboveSize(len(r.Members())); r = m.ledger.Roster() {
		if all, complete := m.keeper.surveySizing(ctx, m.Snapshot()); complete {
			m.leaver.keptSize.Store(int64(all.Size))
			return len(r.Members()) > all.Size
		}
		if !pause(ctx, m.cfg.ProbeInterval/10) {
			break
		}
	}
	return false
}

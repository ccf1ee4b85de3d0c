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

func (m *Membership) ownSizing() *sizing {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &sizing{Size: m.cfg.ClusterSize, Absences: maps.Clone(m.absences.times)}
}

// surveySizing combines the sizings of all live nodes except replicas. complete is false if a live
// member did not respond.
//
// The result has the largest size, so that no member is removed that any node is configured to
// keep. It has the longest absences, because a node that joined or restarted recently has counted
// less.
func (m *Membership) surveySizing(ctx context.Context, s *Snapshot) (all *sizing, complete bool) {
	all = m.ownSizing()
	complete = true
	var mu sync.Mutex // guards all and complete
	forAll(s.Members, func(member Member) {
		if member.ID == m.cfg.ID || !member.Live || member.Replica {
			return
		}
		a, err := m.call(ctx, member.ID, member.Address, message{Ping: true, Sizing: true})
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
func (m *Membership) isAboveSize(n int) bool { return m.cfg.ClusterSize > 0 && n > m.cfg.ClusterSize }

// isSurplusLearner reports whether member is a learner that is down although r has its intended size
// without it. Replicas do not count toward the size, so they are never surplus.
func (m *Membership) isSurplusLearner(member Member, r roster.Roster) bool {
	isDown := member.State == Failed || member.State == Stopped
	return isDown && !member.Counted && !member.Replica && m.isAboveSize(len(r.Members())+1)
}

// longestDown returns the member of r that has been down longest according to all, if there is one.
// It skips members that respond although gossip has not reported them yet.
func (m *Membership) longestDown(
	ctx context.Context, s *Snapshot, r roster.Roster, all *sizing,
) (down Member, found bool) {
	candidates := downMembers(s, r)
	slices.SortStableFunc(candidates, func(a, b Member) int {
		return cmp.Compare(all.Absences[b.ID], all.Absences[a.ID])
	})
	for _, member := range candidates {
		if m.isGone(member.ID) && !m.isReachable(ctx, member) {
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
func (m *Membership) displacedMember(ctx context.Context, s *Snapshot, r roster.Roster) (gone string, hold bool) {
	grown := len(r.Members()) + 1
	if !m.isAboveSize(grown) {
		return "", false
	}
	all, complete := m.surveySizing(ctx, s)
	if grown <= all.Size {
		return "", false
	}
	if down, found := m.longestDown(ctx, s, r, all); found {
		return down.ID, false
	}
	isUndecided := func(member Member) bool {
		isRecent := m.cfg.Now().Sub(member.Since) < undecidedTime*m.cfg.ProbeInterval
		return member.Counted && member.State == Suspect && isRecent
	}
	return "", !complete || slices.ContainsFunc(s.Members, isUndecided)
}

// findSurplus returns a member to remove because it is down and r is larger than its intended size.
// This node acts only once some member has been down for delay.
func (m *Membership) findSurplus(ctx context.Context, r roster.Roster, delay time.Duration) (down Member, found bool) {
	s := m.Snapshot()
	n := len(r.Members())
	isDue := func(member Member) bool { return m.absentFor(member.ID) >= delay }
	if !m.isAboveSize(n) || !slices.ContainsFunc(downMembers(s, r), isDue) {
		return Member{}, false
	}
	all, complete := m.surveySizing(ctx, s)
	if !complete || n <= all.Size {
		return Member{}, false
	}
	return m.longestDown(ctx, s, r, all)
}

package quorum

import "slices"

// CaughtUp reports whether this node has all the data that it needs to become synced and count for
// reads.
//
//   - A member of the roster in force needs no pull if it is marked, or if it is the only member.
//   - Any other node must have pulled from every live, synced member, and from enough members to
//     have every write that was ever acknowledged at level quorum. In a roster of n members, that
//     is n - majority + 1, because any set of that size overlaps every majority. The node does not
//     count itself. The rule applies to each roster that may be in force.
//
// marked is true if this node was synced before, as a member of this cluster and with its current
// data. lossAccepted is true if an operator has accepted the loss of data that only absent members
// have. pulled reports whether this process has completed a pull from a node. If this node is a
// member, only pulls since it became one count.
func CaughtUp(view *View, marked, lossAccepted bool, pulled func(id string) bool) bool {
	return view.needsNoPull(marked) || view.hasDataOfEnough(pulled, lossAccepted)
}

// IsUpToDate reports whether a node that was absent has the writes that it missed. got reports
// whether the node has, since its return, received all data of a peer. That must hold for every
// other live, synced member. Together with the node's own data, those peers must also cover every
// write that was ever acknowledged at level quorum.
func IsUpToDate(view *View, got func(id string) bool) bool {
	return view.hasDataOfEnough(func(id string) bool { return id == view.Self || got(id) }, false)
}

// hasDataOfEnough reports whether this node has the data of all other live, synced members in each
// roster that may be in force. Unless lossAccepted is true, the members whose data it has must also
// overlap every majority. It returns false if the node has not joined a cluster.
func (v *View) hasDataOfEnough(has func(id string) bool, lossAccepted bool) bool {
	needsPull := func(id string) bool { return v.canPullFrom(id) && !has(id) }
	if v.Joining() || slices.ContainsFunc(slices.Concat(v.Rosters...), needsPull) {
		return false
	}
	return lossAccepted || v.missingSources(has) == 0
}

// canPullFrom reports whether node id is a peer that serves pulls.
func (v *View) canPullFrom(id string) bool {
	m, _ := v.Member(id)
	return id != v.Self && m.Live && m.Synced
}

// missingSources returns how many more members must satisfy has before they overlap every majority.
// That takes n - majority + 1 of n members. The result is the maximum over all rosters.
func (v *View) missingSources(has func(id string) bool) (most int) {
	for _, roster := range v.Rosters {
		missing := len(roster) - Majority(len(roster)) + 1
		for _, id := range roster {
			if has(id) {
				missing--
			}
		}
		most = max(most, missing)
	}
	return most
}

// needsNoPull reports whether this node's current data is enough for it to be synced.
func (v *View) needsNoPull(marked bool) bool {
	return v.IsOnlyMember() || marked && v.InForce(v.Self)
}

// Awaited returns how many absent members must become live and synced before this node can become
// synced. Without them it waits indefinitely, unless an operator accepts the loss. The arguments
// are those of CaughtUp.
func Awaited(view *View, marked bool, pulled func(id string) bool) int {
	if view.needsNoPull(marked) {
		return 0
	}
	return view.missingSources(func(id string) bool { return id != view.Self && (pulled(id) || view.canPullFrom(id)) })
}

package repair

import (
	"slices"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// stability is the rule that decides whether a tombstone may be dropped. It is a pure function of
// the known nodes, the writes that were pulled from each, and this node's seen set.
//
// A tombstone is stable if this node has pulled its dot from every node that may have a record,
// live or not. These are the learners and the other members of each roster that may be in force,
// except vacancies, which have no records.
//
// It is not enough that those nodes have seen the tombstone. A pull also gives this node every
// older write of the key that the source knew of, and the ids of the nodes that the source has
// given records to. Afterwards no node can deliver such a write, unless it is already in flight.
type stability struct {
	self   string
	local  *seen.Set
	others []pulledFrom // ascending by id
	// isPast reports whether this node's clock will only issue timestamps after t. Otherwise this
	// node could drop the tombstone and then write the key with a version below it, while other
	// nodes still have the tombstone.
	isPast func(t version.Timestamp) bool
	// isJoined is true if this node has joined a cluster. Before that, it does not know all nodes.
	isJoined bool
}

// pulledFrom is the set of writes that this node has pulled from one peer.
type pulledFrom struct {
	id     string
	pulled *seen.Set
}

func newStability(
	view *quorum.View, local *seen.Set, pulled func(id string) *seen.Set, isPast func(version.Timestamp) bool,
) stability {
	s := stability{self: view.Self, local: local, isPast: isPast, isJoined: len(view.Rosters) > 0}
	// Members should include the nodes of all rosters. To be safe, use the union of both.
	ids := slices.Concat(view.Rosters...)
	for _, m := range view.Members {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if member, _ := view.Member(id); id != view.Self && !member.Vacant {
			s.others = append(s.others, pulledFrom{id, pulled(id)})
		}
	}
	return s
}

// blockers returns the ids of the nodes that keep a tombstone with version v from being stable,
// possibly including this node. It returns nil if the tombstone is stable.
func (s stability) blockers(v version.Version) (ids []string) {
	for _, p := range s.others {
		if !p.pulled.Has(v.Dot) {
			ids = append(ids, p.id)
		}
	}
	if !s.isJoined || !s.local.Has(v.Dot) || !s.isPast(v.Timestamp) {
		ids = append(ids, s.self)
	}
	return ids
}

// writes returns the writes that this node has seen, and has pulled from all other nodes.
func (s stability) writes() *seen.Set {
	common := s.local
	for _, p := range s.others {
		common = common.Without(common.Without(p.pulled))
	}
	return common
}

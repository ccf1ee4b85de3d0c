package repair

import (
	"slices"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// stability is the rule by which a tombstone may be dropped. It is a pure function of the known
// nodes, of what was pulled from each, and of what was seen here.
//
// A tombstone is stable if this node has pulled its dot from every node that may have a record,
// live or not: the other members of each roster that may be in force, and learners. A vacancy has
// no records. It is not enough that those nodes have seen it. With a pull this node also gets every
// older write of the key that the source knew of, and learns of the nodes to which the source gave
// records. So no node is left that could bring such a write later, except for writes in flight.
type stability struct {
	self   string
	local  *seen.Set
	others []pulledFrom // ascending by id
	// isPast reports whether this node's clock will only issue timestamps after t. Otherwise, without
	// its tombstone, a key could be written here at a version below that of the tombstone, which other
	// nodes still have.
	isPast func(t version.Timestamp) bool
	// isJoined: this node is in a cluster. Before that it does not know all nodes.
	isJoined bool
}

// pulledFrom is what was pulled from one node.
type pulledFrom struct {
	id     string
	pulled *seen.Set
}

func newStability(view *quorum.View, local *seen.Set, pulled func(id string) *seen.Set, isPast func(version.Timestamp) bool) stability {
	s := stability{self: view.Self, local: local, isPast: isPast, isJoined: len(view.Rosters) > 0}
	// Members should contain all rosters, but a node that is only in one of the two must count, too.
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

// blockers returns the ids of the nodes that keep a tombstone at v from being stable, this node
// included; nil if it is stable.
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

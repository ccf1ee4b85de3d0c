package status

import (
	"cmp"
	"slices"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
)

// Members returns the nodes of s in the form of the client API, without measurements. They are
// sorted by name.
func Members(s *membership.Snapshot) (all []client.Member) {
	for _, m := range s.Members { // in the order of their ids
		all = append(all, newMember(m))
	}
	slices.SortStableFunc(all, func(x, y client.Member) int { return cmp.Compare(x.Name, y.Name) })
	return all
}

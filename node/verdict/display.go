package verdict

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// maxRepeats is the number of nodes with the same problem that are displayed individually.
const maxRepeats = 3

// Condense returns problems for display. If more than three nodes have a problem with the same code and
// word, it keeps the first and replaces the others by one entry that names their nodes.
func Condense(problems []Problem) (condensed []Problem) {
	type kind struct {
		code Code
		word Word
	}
	names := make(map[kind][]string)
	for _, p := range problems {
		if p.Node != "" {
			names[kind{p.Code, p.Word}] = append(names[kind{p.Code, p.Word}], p.Node)
		}
	}
	isShown := make(map[kind]bool)
	for _, p := range problems {
		k := kind{p.Code, p.Word}
		switch {
		case p.Node == "" || len(names[k]) <= maxRepeats:
			condensed = append(condensed, p)
		case !isShown[k]:
			isShown[k] = true
			others := names[k][1:]
			condensed = append(condensed, p, Problem{
				Code: p.Code, Word: p.Word, Severity: p.Severity,
				What: fmt.Sprintf("The problem %s is reported %d more times, for %s.",
					p.Code, len(others), joinNames(others)),
				Do: "'snakes status -o json' has the details of each.",
			})
		}
	}
	return condensed
}

// DescribeReplicas returns a phrase such as "47 replicas" or "47 replicas (2 down)", or "" if there
// are none.
func DescribeReplicas(nodes []client.Member) string {
	replicas := 0
	down := 0
	for _, m := range nodes {
		if m.IsReplica() {
			replicas++
		}
		if m.IsReplica() && isDown(m.State) {
			down++
		}
	}
	switch {
	case replicas == 0:
		return ""
	case down == 0:
		return text.Count(replicas, "replica", "replicas")
	}
	return fmt.Sprintf("%s (%d down)", text.Count(replicas, "replica", "replicas"), down)
}

// LayoutColumns returns the names of the columns ROLE and ZONE as far as a table of nodes needs them,
// and a function that returns the cells of these columns for a node.
func LayoutColumns(nodes []client.Member) (names []string, cells func(client.Member) []string) {
	hasReplicas := slices.ContainsFunc(nodes, client.Member.IsReplica)
	hasZones := slices.ContainsFunc(nodes, func(m client.Member) bool { return m.Zone != "" })
	choose := func(role, zone string) (chosen []string) {
		if hasReplicas {
			chosen = append(chosen, cmp.Or(role, "-"))
		}
		if hasZones {
			chosen = append(chosen, cmp.Or(zone, "-"))
		}
		return chosen
	}
	return choose("ROLE", "ZONE"), func(m client.Member) []string { return choose(string(m.Role), m.Zone) }
}

// MembersFirst returns a copy of nodes in which the replicas follow the other nodes, in the same order.
func MembersFirst(nodes []client.Member) []client.Member {
	sorted := slices.Clone(nodes)
	slices.SortStableFunc(sorted, func(a, b client.Member) int { return compareBools(a.IsReplica(), b.IsReplica()) })
	return sorted
}

package verdict

import (
	"fmt"
	"maps"
	"slices"
)

// zoneProblems reports each zone whose loss would leave no quorum. A member without a zone is assumed
// to be in none of the named ones.
func (c *cluster) zoneProblems() (problems []Problem) {
	v := c.bestView()
	sizes := make(map[string]int)
	for _, n := range c.members() {
		if zone := n.status().Zone; zone != "" {
			sizes[zone]++
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(sizes)) {
		if v.Known == 1 || v.Known-sizes[zone] >= v.Quorum {
			continue
		}
		problems = append(problems, Problem{
			Code: CodeZoneMajority, Word: OK,
			What: fmt.Sprintf("Losing zone %s would stop the cluster: it has %d of the %d members, and a quorum is %d.",
				zone, sizes[zone], v.Known, v.Quorum),
			Do:      "Use at least three zones, with fewer than half of the members in each. To list the members:",
			Command: snakesCommand("members", c.bestNode().url()),
		})
	}
	return problems
}

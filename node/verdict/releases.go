package verdict

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/protocol7/snakes/membership"
)

// compareReleases orders versions by their numbers, so that 1.10.0 follows 1.9.0.
func compareReleases(a, b string) int {
	numbers := func(version string) []int {
		n := make([]int, 3)
		_, _ = fmt.Sscanf(version, "%d.%d.%d", &n[0], &n[1], &n[2]) // missing numbers count as 0
		return n
	}
	return cmp.Or(slices.Compare(numbers(a), numbers(b)), cmp.Compare(a, b))
}

// releaseProblems reports members that run different releases.
func (c *cluster) releaseProblems() []Problem {
	names := make(map[string][]string) // by release
	for _, n := range c.members() {
		if m := n.status(); m.Version != "" && !isDown(m.State) {
			names[m.Version] = append(names[m.Version], n.name())
		}
	}
	if len(names) < 2 {
		return nil
	}
	var reports []string
	for _, release := range slices.SortedFunc(maps.Keys(names), compareReleases) {
		reports = append(reports, fmt.Sprintf("%s on %s", release, joinNames(names[release])))
	}
	return []Problem{{
		Code: CodeMixedVersions, Word: OK, What: "Members run different versions: " + strings.Join(reports, ", ") + ".",
		Do: "Upgrade all members to the newest version.", Command: snakesCommand("members", c.bestNode().url()),
	}}
}

// outdatedNodes returns the nodes that a responding node rejects because of their release.
func (c *cluster) outdatedNodes() []*node {
	isStrict := func(n *node) bool { return n.self.Protocol >= membership.Protocol }
	if !slices.ContainsFunc(c.responding, isStrict) {
		return nil
	}
	return c.selectNodes(func(n *node) bool {
		m := n.status()
		member := membership.Member{
			Address: m.Address, Version: m.Version, Protocol: uint8(m.Protocol), Vacant: m.Vacant,
		}
		return member.CheckRelease() != nil
	})
}

// outdatedProblems reports the outdated members and replicas.
func (c *cluster) outdatedProblems() []Problem {
	outdated := c.fleet.outdatedNodes()
	if outdated == nil {
		return nil
	}
	var reports []string
	for _, n := range outdated {
		reports = append(reports, fmt.Sprintf("%s (%s)", c.fleet.label(n), n.status().Version))
	}
	p := Problem{
		Code: CodeReleaseOutdated,
		Word: Degraded,
		What: fmt.Sprintf("The upgraded nodes reject %s, because they need release %s or later.",
			joinNames(reports), membership.OldestRelease),
		Do: "Stop each outdated node, and start it with the new release and the same data directory. " +
			"To see the releases:",
		Command: snakesCommand("members", c.bestNode().url()),
	}
	if len(outdated) == 1 {
		p.Node = outdated[0].name()
	}
	switch {
	case c.outdatedNodes() == nil: // only replicas
		p.Word = OK
	case !c.isWritable():
		p.Word = NoWrites
		p.What = c.failure() + ". " + p.What
	}
	return []Problem{p}
}

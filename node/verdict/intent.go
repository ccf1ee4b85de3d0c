package verdict

import "slices"

// intentProblems returns notes for a single-node cluster and for a cluster whose keys are all gone.
// These states are usually intended, but are emergencies otherwise.
func (c *cluster) intentProblems() (problems []Problem) {
	v := c.bestView()
	server := c.bestNode().url()
	if len(c.fleet.nodes) == 1 && v.Known == 1 && c.bestNode().self.State != "joining" && !c.bestNode().staysOut() {
		p := Problem{
			Code: CodeSingleNode, Word: OK, What: "This is a single-node cluster.",
			Do: "To grow it, let empty nodes join it. To merge it into another cluster, restart it with --join and " +
				"a member's address; keys in Redis databases prevent that. Its events show any attempts to join:",
			Command: snakesCommand("events", server),
		}
		if v.HasSeeds {
			p.Do = "It was started with --join, but has not met another node yet. Start the other nodes, " +
				"and check that they can reach it. Its events show any attempts to join:"
		}
		problems = append(problems, p)
	}
	hasKeys := func(n *node) bool { return n.status().Keys > 0 }
	if v.Tombstones > 0 && !slices.ContainsFunc(c.members(), hasKeys) {
		problems = append(problems, Problem{
			Code: CodeAllKeysDeleted, Word: OK, What: "All keys have been deleted or have expired.",
			Do: "If this is unexpected, restore a backup with " + c.quoteCommand("restore FILE --as-new") + ". " +
				"The events show who ran a bulk delete, and when:",
			Command: snakesCommand("events --all", server),
		})
	}
	return problems
}

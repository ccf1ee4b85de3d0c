package verdict

import (
	"slices"

	"github.com/protocol7/snakes/node/client"
)

// returnsTo reports whether m is a running learner that is going to fill its own vacancy.
func returnsTo(m, vacancy client.Member) bool {
	return vacancy.Vacant && m.Learner && !m.IsReplica() && m.Name == vacancy.Name && !isDown(m.State)
}

// WithoutRefilled returns a copy of nodes without the vacancies whose nodes have returned, so that a table lists
// each node once.
func WithoutRefilled(nodes []client.Member) []client.Member {
	return slices.DeleteFunc(slices.Clone(nodes), func(vacancy client.Member) bool {
		return slices.ContainsFunc(nodes, func(m client.Member) bool { return returnsTo(m, vacancy) })
	})
}

// hasReturned reports whether n is a vacancy whose node is running again.
func (c *cluster) hasReturned(n *node) bool {
	return len(c.selectNodes(func(other *node) bool { return returnsTo(other.status(), n.status()) })) > 0
}

// returningProblem reports a vacancy for which hasReturned is true.
func (c *cluster) returningProblem(n *node) Problem {
	p := Problem{
		Code: CodeCatchingUp, Word: Degraded, Node: n.name(),
		What: n.name() + " has returned, and counts as a member once it has copied all data again.",
	}
	p.Do, p.Command = waitReady(c.bestNode().url())
	if c.lacksWorkingDisks() {
		disks := c.noDisksProblem()
		p.What = n.name() + " has returned, but cannot become a member again, because " + c.badDisks().What() + "."
		p.Do = disks.Do
		p.Command = disks.Command
	}
	return p
}

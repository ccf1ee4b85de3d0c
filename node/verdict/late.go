package verdict

import (
	"fmt"
	"net"
)

// lateProblems reports the members that respond later than the others.
func (c *cluster) lateProblems() (problems []Problem) {
	for _, n := range c.members() {
		late := c.selectNodes(func(other *node) bool { return n.by[other.id].Late })
		lagging := c.selectNodes(func(other *node) bool { return n.by[other.id].Lagging })
		awaiting := c.selectNodes(func(other *node) bool { return n.by[other.id].Awaited })
		var problem Problem
		switch {
		case isDown(n.status().State):
			continue
		case len(awaiting) > 0:
			problem = Problem{Code: CodeMemberAwaited, Word: OK, What: c.label(n) +
				" is so far behind that it blocks the purging of tombstones, so atomic databases wait for it."}
		case len(lagging) > 0:
			problem = Problem{Code: CodeMemberLagging, Word: OK, What: c.label(n) +
				" cannot keep up, so writes to atomic databases are acknowledged before they reach its disk."}
		case len(late) > 0:
			problem = Problem{Code: CodeMemberLate, Word: OK, What: fmt.Sprintf(
				"%s often responds late to %s, so requests at the default level do not wait for it.",
				c.label(n), joinNames(namesOf(late)))}
		default:
			continue
		}
		host, _, _ := net.SplitHostPort(n.status().Address)
		problem.Do = "Check whether it lacks CPU time, its disk stalls, or its network link is saturated or loses " +
			"packets. From another machine:"
		problem.Command = "ping -c 100 -i 0.2 " + Quote(host)
		problems = append(problems, problem)
	}
	return problems
}

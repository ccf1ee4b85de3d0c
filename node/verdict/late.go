package verdict

import (
	"fmt"
	"net"
)

// lateProblems reports the members that other nodes do not wait for, because they often respond late.
func (c *cluster) lateProblems() (problems []Problem) {
	for _, n := range c.members() {
		reporters := c.selectNodes(func(other *node) bool { return n.by[other.id].Late })
		if len(reporters) == 0 || isDown(n.status().State) {
			continue
		}
		host, _, _ := net.SplitHostPort(n.status().Address)
		problems = append(problems, Problem{
			Code: CodeMemberLate,
			Word: OK,
			What: fmt.Sprintf("%s often responds late to %s, so requests at the default level do not wait for it.",
				c.label(n), joinNames(namesOf(reporters))),
			Do:      "Check whether its disk stalls or its network link loses packets. From another machine:",
			Command: "ping -c 100 -i 0.2 " + Quote(host),
		})
	}
	return problems
}

package verdict

import (
	"fmt"
	"net"

	"github.com/protocol7/snakes/node/text"
)

// lagProblems reports the members that respond later than the others, and the likely cause.
func (c *cluster) lagProblems() (problems []Problem) {
	for _, n := range c.members() {
		if isDown(n.status().State) {
			continue
		}
		late := c.selectNodes(func(other *node) bool { return n.by[other.id].Late })
		lagging := c.selectNodes(func(other *node) bool { return n.by[other.id].Lagging })
		awaiting := c.selectNodes(func(other *node) bool { return n.by[other.id].Awaited })
		advice := "Its disk is the likely cause. Check the latency and the IOPS limit of that disk, and then its CPU."
		if len(late) > 0 {
			advice = "Its network link or a lack of CPU time is the likely cause."
		}
		if len(awaiting) > 0 {
			problems = append(problems, Problem{Code: CodeMemberAwaited, Word: OK, Do: advice, What: c.label(n) +
				" is so far behind that it blocks the purging of tombstones, so writes wait for it."})
		} else if len(lagging) > 0 {
			problems = append(problems, Problem{Code: CodeMemberLagging, Word: OK, Do: advice, What: c.label(n) +
				" cannot keep up, so writes are acknowledged before they reach its disk."})
		}
		if len(late) > 0 {
			host, _, _ := net.SplitHostPort(n.status().Address)
			problems = append(problems, Problem{
				Code: CodeMemberLate, Word: OK,
				What:    fmt.Sprintf("%s often responds late to %s.", c.label(n), joinNames(namesOf(late))),
				Do:      "Check whether its link is saturated or loses packets. From another machine:",
				Command: "ping -c 100 -i 0.2 " + text.Quote(host),
			})
		}
	}
	return problems
}

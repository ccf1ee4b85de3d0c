package verdict

import (
	"fmt"
	"strings"

	"github.com/protocol7/snakes/node/text"
)

// minCrashes is the number of recent crashes that is a problem. A power cut causes one. The alert
// SnakesNodeCrashing has the same limit.
const minCrashes = 3

// crashProblems warns of the nodes that keep crashing or have recovered from a panic.
func (c *cluster) crashProblems() (problems []Problem) {
	for _, n := range c.responding {
		p := Problem{Code: CodeNodeCrashing, Word: OK, Node: n.name()}
		p.Do = "Look for a stack trace in the node's log."
		var facts []string
		if count := n.view.RecentCrashes; count >= minCrashes {
			facts = append(facts, fmt.Sprintf("crashed %d times", count))
			p.Do += " If there is none, check the kernel log for the OOM killer."
		}
		if n.view.RecentPanic {
			facts = append(facts, "recovered from a panic")
		}
		if facts == nil {
			continue
		}
		p.What = fmt.Sprintf("%s has %s in the last ten minutes.", c.label(n), strings.Join(facts, " and "))
		if n.view.Unit != "" {
			p.Command = "sudo journalctl -u " + text.Quote(n.view.Unit) + " --since -15min"
		}
		problems = append(problems, p)
	}
	return problems
}

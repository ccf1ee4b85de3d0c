package verdict

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// AwaitsDisk is part of all responses of a removed node that is waiting for its disk.
const AwaitsDisk = "was removed from its cluster and is waiting for its disk"

// purgeProblems returns one warning for each running node that keeps others from purging tombstones. The
// problems about nodes that are down already mention their tombstones.
func (c *cluster) purgeProblems() (problems []Problem) {
	reported := make(map[string]bool)
	for _, n := range c.responding {
		for _, m := range n.view.Members {
			if m.BlockingSeconds == 0 || isDown(m.State) || reported[m.ID] {
				continue
			}
			reported[m.ID] = true
			step := AdviseBlocker(m, m.ID == n.self.ID, n.url())
			problems = append(problems, Problem{
				Code: CodePurgingBlocked, Word: OK, Node: m.Name, Do: step.Do, Command: step.Command,
				What: fmt.Sprintf("%s has kept %s from purging tombstones for %v, and %s. They take more and more memory.",
					m.Name, c.label(n), time.Duration(m.BlockingSeconds)*time.Second,
					Count(int(m.Blocks), "is waiting", "are waiting")),
			})
		}
	}
	return problems
}

// AdviseBlocker explains how to resume the purging of tombstones that m blocks. isSelf is true if m has
// reported that itself. server is the URL of a healthy node for the command, or empty.
func AdviseBlocker(m client.Member, isSelf bool, server string) Step {
	forget := "snakes forget " + Quote(m.Name)
	if server != "" {
		forget += " --server " + Quote(server)
	}
	switch {
	case isSelf:
		return Step{"The tombstones are ahead of its clock. Check the clock of every node:", "timedatectl"}
	case isDown(m.State):
		return Step{"Start it, or remove it permanently:", forget}
	case m.Disk != "":
		return Step{"Repair its disk or free space on it. Otherwise stop the node, and remove it:", forget}
	}
	return Step{"Check its log and its network. If it cannot catch up, stop the node, and remove it:", forget}
}

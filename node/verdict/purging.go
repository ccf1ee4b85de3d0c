package verdict

import (
	"fmt"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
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
			problems = append(problems, c.purgeProblem(n, m))
		}
	}
	return problems
}

func (c *cluster) purgeProblem(n *node, blocker client.Member) Problem {
	p := Problem{
		Code: CodePurgingBlocked, Word: OK, Node: blocker.Name,
		What: fmt.Sprintf("%s has kept %s from purging tombstones for %v, and %s. They take more and more memory.",
			blocker.Name, c.label(n), time.Duration(blocker.BlockingSeconds)*time.Second,
			text.Count(int(blocker.Blocks), "is waiting", "are waiting")),
		Do:      AdviseBlocker(blocker, blocker.ID == n.self.ID) + " To follow the progress:",
		Command: snakesCommand("members", n.url()),
	}
	if blocker.ID == n.self.ID {
		p.What = fmt.Sprintf("%s cannot purge %s with a timestamp in the future.",
			c.label(n), text.Count(int(blocker.Blocks), "tombstone", "tombstones"))
	} else {
		p.LastResort = &Step{RemoveBlocker, snakesCommand("forget "+text.Quote(blocker.Name), n.url())}
	}
	return p
}

// RemoveBlocker introduces the command that removes a node which blocks purging.
const RemoveBlocker = "If it cannot recover, stop it and remove it permanently:"

// AdviseBlocker explains how to resume the purging of tombstones that m blocks. isSelf is true if m has
// reported that itself.
func AdviseBlocker(m client.Member, isSelf bool) string {
	switch {
	case isSelf:
		return "The tombstones are ahead of its clock, so check the clocks of all nodes."
	case isDown(m.State):
		return "Start it again."
	case m.Disk != "":
		return "Repair its disk, or free space on it."
	case !m.Synced:
		return "Let it finish copying the data."
	}
	return "Check its log and its network."
}

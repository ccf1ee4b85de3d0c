package verdict

import (
	"fmt"
	"slices"

	"github.com/protocol7/snakes/node/text"
)

// isLeaving reports whether n rejects writes because it is leaving the cluster.
func (n *node) isLeaving() bool { return n.view != nil && n.view.Leaving }

// addLeaveAdvice corrects the problem that the responding node n is draining, if it is in fact leaving.
func (c *cluster) addLeaveAdvice(p *Problem, n *node) {
	switch {
	case n.isLeaving():
		p.What = c.label(n) + " is leaving the cluster, and accepts no writes."
		p.Do = "A leave finishes or is cancelled within seconds. Its events show the progress:"
		p.Command = snakesCommand("events", n.url())
	case n.view.LeaveStarted:
		awaited := "the other members have"
		behind := c.selectNodes(func(other *node) bool {
			m := other.by[n.id]
			return isCounted(m) && !isDown(m.State) && m.Behind > 0
		})
		if behind != nil {
			awaited = joinNames(namesOf(behind)) + text.Plural(len(behind), " has", " have")
		}
		p.What = fmt.Sprintf("%s is leaving the cluster, and waits until %s its data.", c.label(n), awaited)
		p.Do = "Keep it running, because a restart cancels the leave. The column BEHIND shows the progress:"
		p.Command = snakesCommand("members", n.url())
	}
}

// adviseAcceptLoss returns the step that must precede forgetting a member while too few have caught up to agree on
// that. It is nil if they can still catch up without the missing members.
func (c *cluster) adviseAcceptLoss() *Step {
	for _, n := range c.members() {
		if progress := n.self.Progress; progress != nil && progress.Awaited > 0 {
			return &Step{
				fmt.Sprintf("As a last resort, if the missing members are permanently lost, let %s continue "+
					"without their data. You can then forget them:", n.name()),
				snakesCommand("recover --accept-loss", n.url()),
			}
		}
	}
	return nil
}

// leavers returns the members that accept no writes only because they are leaving.
func (c *cluster) leavers() []*node {
	return slices.DeleteFunc(c.members(), func(n *node) bool { return !n.isLeaving() || n.diskState() != "" })
}

// isBlockedByLeave reports whether writes lack a quorum only because members are leaving. The other nodes
// do not know that a leaving node rejects writes, so they still report that they accept them.
func (c *cluster) isBlockedByLeave() bool {
	writable := c.countWritable()
	quorum := c.bestView().Quorum
	return writable < quorum && writable+len(c.leavers()) >= quorum
}

// blockingLeaveProblem reports a cluster for which isBlockedByLeave is true.
func (c *cluster) blockingLeaveProblem() Problem {
	v := c.bestView()
	names := namesOf(c.leavers())
	return Problem{
		Code: CodeNoWrites,
		Word: NoWrites,
		What: fmt.Sprintf("%s: %d of %d members must store each write, but only %d can while %s %s leaving.",
			c.failure(), v.Quorum, v.Known, c.countWritable(), joinNames(names), text.Plural(len(names), "is", "are")),
		Do:      "A leave finishes or is cancelled within seconds. Check again:",
		Command: snakesCommand("status", c.bestNode().url()),
	}
}

// promotionProblems reports a learner that has caught up, while a member is down that has not. Such a member
// can block the promotion, unless --cluster-size lets the learner replace it.
func (c *cluster) promotionProblems() []Problem {
	waiting := c.selectNodes(func(n *node) bool {
		m := n.status()
		return m.Learner && !m.IsReplica() && m.Synced && !isDown(m.State)
	})
	awaited := slices.DeleteFunc(c.members(), func(n *node) bool {
		m := n.status()
		return !isDown(m.State) || m.Synced || m.Vacant
	})
	if v := c.bestView(); len(waiting) == 0 || len(awaited) == 0 || v.Alive < v.Quorum || c.clusterSize() > 0 {
		return nil
	}
	return []Problem{{
		Code: CodePromotionBlocked,
		Word: Degraded,
		Node: waiting[0].name(),
		What: fmt.Sprintf("%s cannot become a member yet, because %s went down before it had caught up.",
			c.label(waiting[0]), c.label(awaited[0])),
		Do:      fmt.Sprintf("Start %s again. To list the members:", awaited[0].name()),
		Command: snakesCommand("members", c.bestNode().url()),
		LastResort: &Step{
			"If it will never return, remove it:",
			snakesCommand("forget "+text.Quote(c.uniqueName(awaited[0])), c.bestNode().url()),
		},
	}}
}

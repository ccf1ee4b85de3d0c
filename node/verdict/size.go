package verdict

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

const (
	// restartTime is how long a member can be down for an ordinary restart.
	restartTime = time.Minute
	// overlapTime is how long a replaced machine may keep running after its successor has joined.
	overlapTime = time.Hour
	// smallestSize is the smallest valid --cluster-size.
	smallestSize = 3
)

// clusterSize returns the --cluster-size in effect, which is the largest one, or 0 if no responding
// node has the flag.
func (c *cluster) clusterSize() (size int) {
	for _, n := range c.responding {
		size = max(size, n.view.ClusterSize)
	}
	return size
}

// sizeProblems reports problems with the number of members.
func (c *cluster) sizeProblems() []Problem {
	if c.clusterSize() == 0 {
		return c.replacementProblems()
	}
	return slices.Concat(c.sizeDisagreementProblems(), c.sizeMismatchProblems())
}

// sizeDisagreementProblems reports nodes that have different values of --cluster-size.
func (c *cluster) sizeDisagreementProblems() []Problem {
	names := make(map[int][]string) // by size
	for _, n := range c.responding {
		names[n.view.ClusterSize] = append(names[n.view.ClusterSize], n.name())
	}
	if len(names) < 2 {
		return nil
	}
	var reports []string
	for _, size := range slices.Sorted(maps.Keys(names)) {
		value := "not set"
		if size > 0 {
			value = fmt.Sprint(size)
		}
		reports = append(reports, value+" on "+joinNames(names[size]))
	}
	return []Problem{{
		Code: CodeSizeDisagreement, Word: OK,
		What: fmt.Sprintf("The nodes disagree about --cluster-size: %s. The largest value, %d, applies.",
			strings.Join(reports, ", "), c.clusterSize()),
		Do:      "Restart the nodes one at a time with the same --cluster-size. To list them:",
		Command: snakesCommand("members", c.bestNode().url()),
	}}
}

// sizeMismatchProblems reports a number of members that differs from --cluster-size.
func (c *cluster) sizeMismatchProblems() []Problem {
	best := c.bestNode()
	size := c.clusterSize()
	if best.view.Known == size || best.self.State == "joining" {
		return nil
	}
	p := Problem{
		Code: CodeSizeMismatch, Word: OK,
		What: fmt.Sprintf("The cluster has %s, but --cluster-size is %d.",
			text.Count(best.view.Known, "member", "members"), size),
		Do:      "Start more nodes with --join. To wait for them:",
		Command: snakesCommand(fmt.Sprintf("status --wait alive=%d --timeout 10m", size), best.url()),
	}
	if best.view.Known > size {
		p.What += " A member that stops or fails is removed, even if it is only restarting."
		p.Do = "Stop the surplus members one at a time, or raise --cluster-size. To list the members:"
		p.Command = snakesCommand("members", best.url())
	}
	return []Problem{p}
}

// replacementProblems reports machines that appear to have been replaced but still count toward the
// quorum. Each further replacement brings the cluster closer to losing its quorum.
func (c *cluster) replacementProblems() []Problem {
	v := c.bestView()
	var replaced []*node
	var successor *node
	for _, n := range c.members() {
		m := n.status()
		if n.view == nil && isDown(m.State) && startingDetail(n) == "" && c.now.Sub(m.Since) >= restartTime {
			if found := c.findSuccessor(m); found != nil {
				replaced = append(replaced, n)
				successor = found
			}
		}
	}
	if len(replaced) == 0 || v.Known <= smallestSize || v.Alive < v.Quorum {
		return nil
	}
	return []Problem{{
		Code: CodeMemberReplaced, Word: OK,
		What: fmt.Sprintf("%s is a new member, and %s %s down. If machines are being replaced, "+
			"the old members still count toward the quorum, "+
			"and further replacements will stop the cluster.", c.label(successor), joinNames(namesOf(replaced)),
			text.Plural(len(replaced), "is", "are")),
		Do: fmt.Sprintf("Start new nodes with --cluster-size %d, so that replaced members are removed "+
			"automatically. To list the members:",
			max(smallestSize, v.Known-len(replaced))),
		Command: snakesCommand("members", c.bestNode().url()),
		LastResort: &Step{
			"If a machine no longer exists, remove its member now:",
			snakesCommand("forget "+text.Quote(c.uniqueName(replaced[0])), c.bestNode().url()),
		},
	}}
}

// findSuccessor returns the newest member if it may have been started to replace down, or nil.
func (c *cluster) findSuccessor(down client.Member) *node {
	admitted := func(n *node) time.Time { return *cmp.Or(n.view.Admitted, new(time.Time)) }
	members := slices.DeleteFunc(c.members(), func(n *node) bool { return n.view == nil || !isCounted(n.self) })
	if len(members) == 0 {
		return nil
	}
	slices.SortStableFunc(members, func(a, b *node) int { return admitted(a).Compare(admitted(b)) })
	oldest := members[0]
	newest := members[len(members)-1]
	overlap := down.Since.Sub(admitted(newest))
	// In a cluster that was just created, all members are new. It usually has an odd number of
	// them.
	wasAddedLater := admitted(newest).Sub(admitted(oldest)) >= restartTime || c.bestView().Known%2 == 0
	if overlap < 0 || overlap < overlapTime && wasAddedLater {
		return newest
	}
	return nil
}

package verdict

import (
	"fmt"
	"strings"
)

// rejectionProblems returns a warning for each node that has recently rejected Redis commands. The
// cluster is healthy, but an application may be ignoring the errors.
func (c *cluster) rejectionProblems() (problems []Problem) {
	for _, n := range c.responding {
		var kinds []string
		for _, r := range n.view.RedisRejections {
			cause := r.Code
			if r.Feature != "" {
				cause += " (" + r.Feature + ")"
			}
			kinds = append(kinds, fmt.Sprintf("%s %s with %s, last from %s at %s",
				strings.ToUpper(r.Command), Count(int(r.Count), "time", "times"), cause, r.Client,
				c.formatTime(r.Last)))
		}
		if len(kinds) == 0 {
			continue
		}
		problems = append(problems, Problem{
			Code: CodeRedisRejected,
			Word: OK,
			Node: n.name(),
			What: fmt.Sprintf("%s has rejected Redis commands: %s.", c.label(n), strings.Join(kinds, "; ")),
			Do: "Applications often ignore such errors. UNSUPPORTED is a command that snakes lacks, " +
				"CROSSSLOT, blocking pops and streams need an atomic database (see snakes db --help), " +
				"and TOOLARGE exceeds --max-value or another limit. Identify the application among the node's clients:",
			Command: "redis-cli -u " + Quote(strings.Replace(n.url(), "http", "redis", 1)) + " client list",
		})
	}
	return problems
}

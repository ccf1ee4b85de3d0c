package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// maxRejectionRows is the number of kinds of rejection that the warning lists.
const maxRejectionRows = 10

// rejection is a kind of rejection in the whole cluster, and the node that had the latest one.
type rejection struct {
	client.RedisRejection
	node *node
}

// rejectionProblems returns one warning if nodes have recently rejected Redis commands. The cluster is
// healthy, but an application may be ignoring the errors.
func (c *cluster) rejectionProblems() []Problem {
	rejections := c.mergeRejections()
	if len(rejections) == 0 {
		return nil
	}
	table := &Table{Columns: []string{"Command", "Error", "Cause", "Count", "Last client", "When"}}
	for _, r := range rejections[:min(len(rejections), maxRejectionRows)] {
		table.Rows = append(table.Rows, []string{
			strings.ToUpper(r.Command), r.Code, cmp.Or(r.Feature, "-"), strconv.FormatUint(r.Count, 10),
			r.Client + " on " + r.node.name(), text.Ago(c.now.Sub(r.Last)) + " ago",
		})
	}
	names := c.namesWhere(func(v *client.Members) bool { return len(v.RedisRejections) > 0 })
	p := Problem{
		Code: CodeRedisRejected,
		Word: OK,
		What: fmt.Sprintf("%s %s rejected Redis commands in the last hour. Applications often ignore such errors.",
			joinNames(names), text.Plural(len(names), "has", "have")),
		Table: table,
		Do:    "Identify the application among the clients:",
		Command: "redis-cli -u " + text.Quote(strings.Replace(rejections[0].node.url(), "http", "redis", 1)) +
			" client list",
	}
	if len(names) == 1 {
		p.Node = names[0]
	}
	problems := []Problem{p}
	for _, r := range rejections {
		if r.Detail != "" {
			problems = append(problems, Problem{
				Code: CodeRedisRejected,
				Word: OK,
				Node: r.node.name(),
				What: fmt.Sprintf("%s has undone a transaction that exceeded a limit.", c.label(r.node)),
				Do:   "The error was: " + r.Detail,
			})
		}
	}
	return problems
}

// mergeRejections returns the rejections of all nodes, newest first.
func (c *cluster) mergeRejections() (merged []rejection) {
	var all []rejection
	for _, n := range c.responding {
		for _, r := range n.view.RedisRejections {
			all = append(all, rejection{r, n})
		}
	}
	slices.SortStableFunc(all, func(a, b rejection) int { return b.Last.Compare(a.Last) })
	for _, r := range all {
		isSame := func(m rejection) bool { return m.Command == r.Command && m.Code == r.Code && m.Feature == r.Feature }
		if i := slices.IndexFunc(merged, isSame); i >= 0 {
			merged[i].Count += r.Count
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

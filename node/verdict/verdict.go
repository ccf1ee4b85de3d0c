package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// Word is a verdict in one word.
type Word string

// The words, from best to worst.
const (
	OK       Word = "OK"        // every member is healthy
	Insecure Word = "INSECURE"  // healthy, but anyone on the network has full access
	Degraded Word = "DEGRADED"  // a member is missing or has a problem; reads and writes succeed
	Split    Word = "SPLIT"     // running members cannot reach each other
	NoWrites Word = "NO WRITES" // no responding node accepts writes; see Verdict.Serves
)

// Words has all words, from best to worst.
var Words = []Word{OK, Insecure, Degraded, Split, NoWrites}

// compareWords is positive if a is worse than b.
func compareWords(a, b Word) int { return cmp.Compare(slices.Index(Words, a), slices.Index(Words, b)) }

// Verdict is the state of a cluster.
type Verdict struct {
	Word Word `json:"verdict"`
	// Sentence summarizes the cluster's health, including whether reads and writes succeed.
	Sentence string `json:"sentence"`
	// Serves reports which requests succeed at the default consistency level.
	Serves Service `json:"serves"`
	// Problems is sorted with the worst first. Problems with the word OK are warnings and notes.
	Problems []Problem `json:"problems"`
	// Severity is that of the worst problem. It can be SeverityWarning although Word is OK.
	Severity Severity `json:"severity"`
	// Sides has the names of the nodes on each side of a split. Sides that accept writes come
	// first. It is empty if there is no split.
	Sides [][]string `json:"sides,omitempty"`
}

// Problem is something that is wrong with a cluster.
type Problem struct {
	// Word is the verdict if this were the only problem.
	Word Word `json:"verdict"`
	// Code identifies the kind of problem. Severity is derived from Word and Code by [Of].
	Code     Code     `json:"code"`
	Severity Severity `json:"severity"`
	// Node is the name of the member with the problem. It is empty if there are several.
	Node string `json:"node,omitempty"`
	// What describes the problem, and Do describes the fix. Command applies the fix or investigates
	// further, and is empty if no single command does. Do mentions it if Command must run on another
	// machine.
	What    string `json:"what"`
	Do      string `json:"do"`
	Command string `json:"command"`
	// Table lists the details of What, or is nil.
	Table *Table `json:"table,omitempty"`
	// LastResort is the fallback if Command does not help, or nil. Irreversible commands appear
	// only here, so that nobody runs one by pasting the first suggestion.
	LastResort *Step `json:"last_resort,omitempty"`
}

// Table has one cell per column in each of its rows.
type Table struct {
	Columns []string   `json:"columns"`
	Rows    [][]string `json:"rows"`
}

// Step is an action for an operator. Do explains when to run Command.
type Step struct {
	Do      string `json:"do"`
	Command string `json:"command"`
}

// Of returns the verdict for a cluster whose nodes returned views. It neither modifies nor retains
// views.
func Of(views []client.View, now time.Time) Verdict {
	c := newCluster(views, now)
	if len(c.responding) == 0 {
		return noResponse(views)
	}
	c = c.withoutReplicas(views)
	v := Verdict{Word: OK, Severity: SeverityOK, Serves: c.service(), Problems: []Problem{}}
	v.Problems = append(v.Problems, c.twoClustersProblems()...)
	v.Problems = append(v.Problems, c.outdatedProblems()...)
	// A running node that is rejected for its release looks like the other side of a partition.
	if !slices.ContainsFunc(c.outdatedNodes(), func(n *node) bool { return n.view != nil }) {
		c.diagnoseNetwork(&v)
	}
	v.Problems = append(v.Problems, c.memberProblems()...)
	v.rankProblems()
	v.Sentence = c.summarize(v)
	return v
}

// diagnoseNetwork adds the sides of a partition and the problems of links to v.
func (c *cluster) diagnoseNetwork(v *Verdict) {
	if sides := c.findSides(); len(sides) > 1 {
		for _, side := range sides {
			v.Sides = append(v.Sides, namesOf(side))
		}
		v.Problems = append(v.Problems, c.splitProblem(sides, v.Sides))
	}
	v.Problems = append(v.Problems, c.linkProblems()...)
	if v.Sides == nil {
		v.Problems = append(v.Problems, c.unreachedProblems()...)
	}
}

// rankProblems sets the severity of each problem, sorts the problems, and gives v the word and
// severity of the worst.
func (v *Verdict) rankProblems() {
	for i, p := range v.Problems {
		v.Problems[i].Severity = severityOf(p)
	}
	slices.SortStableFunc(v.Problems, func(a, b Problem) int {
		return cmp.Or(compareWords(b.Word, a.Word), compareSeverities(b.Severity, a.Severity))
	})
	if len(v.Problems) > 0 {
		v.Word = v.Problems[0].Word
		v.Severity = v.Problems[0].Severity
	}
}

// noResponse returns the verdict if no node has responded.
func noResponse(views []client.View) Verdict {
	v := Verdict{
		Word:     NoWrites,
		Severity: SeverityFailure,
		Sentence: "No node is responding.",
		Serves:   Nothing,
		Problems: []Problem{},
	}
	for _, view := range views {
		v.Problems = append(v.Problems, Problem{
			Code:    CodeNoResponse,
			Word:    NoWrites,
			What:    fmt.Sprintf("%s is not responding: %v.", view.Server, view.Err),
			Do:      "Check that the node is running and reachable from this machine.",
			Command: curlCommand(view.Server, "/-/healthy"),
		})
	}
	v.rankProblems()
	return v
}

// summarize returns the Sentence for v, whose other fields must be set. StatesFirstProblem has the same cases.
func (c *cluster) summarize(v Verdict) string {
	switch v.Word {
	case OK:
		return c.describeHealthy() + " " + c.tolerance("of them")
	case Insecure:
		return c.describeHealthy() + " " + c.tolerance("of them") + " " + v.Problems[0].What
	case Split:
		if v.Problems[0].Code == CodeTwoClusters {
			return v.Problems[0].What
		}
		return fmt.Sprintf("Some members cannot reach each other: %s. Only %s.",
			joinSides(v.Sides), c.describeWriters())
	case NoWrites:
		if v.Sides != nil {
			return fmt.Sprintf("%s, because some members cannot reach each other: %s.", c.failure(), joinSides(v.Sides))
		}
		return v.Problems[0].What
	}
	what := strings.TrimSuffix(v.Problems[0].What, ".")
	others := -1 // excludes the first problem
	for _, p := range v.Problems {
		if p.Word == Degraded {
			others++
		}
	}
	if others > 0 {
		what += fmt.Sprintf(" (and %s)", text.Count(others, "other problem", "other problems"))
	}
	if len(c.members()) == 1 {
		return what + "."
	}
	service := "Reads and writes continue. " + c.tolerance("of the members")
	return what + ". " + strings.Replace(service, "continue. Reads and writes ", "continue. They ", 1)
}

// describeHealthy returns the sentence for a cluster without problems.
func (c *cluster) describeHealthy() string {
	switch n := len(c.members()); n {
	case 1:
		return "The only member is alive and serves reads and writes."
	case 2:
		return "Both members are alive and serve reads and writes."
	default:
		return fmt.Sprintf("All %d members are alive and serve reads and writes.", n)
	}
}

func (c *cluster) describeWriters() string {
	names := c.namesWhere(func(v *client.Members) bool { return v.Writable })
	return joinNames(names) + " " + text.Plural(len(names), "serves", "serve") + " reads and writes"
}

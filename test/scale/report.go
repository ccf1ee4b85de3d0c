package scale

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/test/bench/machine"
)

// report has all results of a full run.
type report struct {
	day     string
	command string
	took    time.Duration
	machine machine.Machine
	large   []round
	medium  []round // only idle
	small   []round
	crowds  []*crowdResult
}

// joinValues joins the values of all rounds, without empty ones.
func joinValues(rounds []round, value func(round) string) string {
	var all []string
	for _, r := range rounds {
		if text := value(r); text != "" {
			all = append(all, text)
		}
	}
	if len(all) == 0 {
		return "-"
	}
	return strings.Join(all, ", ")
}

// deathTimes returns one time of each death, sorted.
func deathTimes(rounds []round, value func(death) time.Duration) []time.Duration {
	var all []time.Duration
	for _, r := range rounds {
		for _, d := range r.Deaths {
			all = append(all, value(d))
		}
	}
	slices.Sort(all)
	return all
}

func formatSeconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

// formatMedian returns the middle one of sorted times and the extremes.
func formatMedian(times []time.Duration) string {
	if len(times) == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%.2f–%.2f)",
		formatSeconds(times[len(times)/2]), times[0].Seconds(), times[len(times)-1].Seconds())
}

func (w wrong) String() string {
	text := fmt.Sprintf("%d (%d nodes)", w.Failures, w.Failed)
	if w.Suspicions > 0 {
		text += fmt.Sprintf(", suspect %d (%d)", w.Suspicions, w.Suspects)
	}
	return text
}

// row is one line of a table.
type row struct {
	name  string
	value func([]round) string
}

func formatTable(rounds []round, rows []row) string {
	var b strings.Builder
	b.WriteString("| | |\n|---|---|\n")
	for _, row := range rows {
		fmt.Fprintf(&b, "| %s | %s |\n", row.name, row.value(rounds))
	}
	return b.String()
}

// startRows returns the rows about cluster formation, for nodes that start together or in sequence.
func startRows(together bool, how string) []row {
	only := func(value func(round) string) func([]round) string {
		return func(rounds []round) string {
			return joinValues(rounds, func(r round) string {
				if r.Plan.Together != together {
					return ""
				}
				return value(r)
			})
		}
	}
	return []row{
		{how + ": all launched after", only(func(r round) string { return formatSeconds(r.Launched) })},
		{how + ": from the last launch to full discovery", only(func(r round) string { return formatSeconds(r.Seen) })},
		{how + ": until all nodes are members", only(func(r round) string { return formatSeconds(r.Counted) })},
		{how + ": CPU time until then, all nodes", only(func(r round) string { return formatSeconds(r.SpentCPU) })},
	}
}

func deathRows() []row {
	times := func(value func(death) time.Duration) func([]round) string {
		return func(rounds []round) string { return formatMedian(deathTimes(rounds, value)) }
	}
	return []row{
		{"killed: first node marks it suspect or failed", times(func(d death) time.Duration { return d.FirstGone })},
		{"killed: all nodes mark it suspect or failed", times(func(d death) time.Duration { return d.LastGone })},
		{"killed: first node marks it failed", times(func(d death) time.Duration { return d.FirstFailed })},
		{"killed: all nodes mark it failed", times(func(d death) time.Duration { return d.LastFailed })},
	}
}

func idleRows() []row {
	figure := func(format string, value func(idle) float64) func([]round) string {
		return func(rounds []round) string {
			return joinValues(rounds, func(r round) string {
				if r.Plan.Idle == 0 {
					return ""
				}
				return fmt.Sprintf(format, value(r.Idle))
			})
		}
	}
	return []row{
		{"idle: CPU per node", figure("%.2f %%", func(i idle) float64 { return 100 * i.CPU })},
		{"idle: memory per node", figure("%.1f MB", func(i idle) float64 { return i.RSS / 1e6 })},
		{"idle: packets per second per node", figure("%.1f", func(i idle) float64 { return i.Packets })},
		{"idle: bytes per second per node", figure("%.0f", func(i idle) float64 { return i.Bytes })},
		{"idle: UDP datagrams per second per node", figure("%.1f", func(i idle) float64 { return i.Datagrams })},
		{"idle: TCP segments per second per node", figure("%.1f", func(i idle) float64 { return i.Segments })},
	}
}

func wrongRows() []row {
	return []row{
		{"starved: live nodes marked failed", func(rounds []round) string {
			return joinValues(rounds, func(r round) string {
				if r.Plan.Starve == 0 {
					return ""
				}
				return r.Starved.String()
			})
		}},
		{"starved: recovery time", func(rounds []round) string {
			return joinValues(rounds, func(r round) string {
				if r.Plan.Starve == 0 {
					return ""
				}
				return formatSeconds(r.Recovered)
			})
		}},
		{"during startup: live nodes marked failed", func(rounds []round) string {
			return joinValues(rounds, func(r round) string { return r.Starting.String() })
		}},
		{"at other times: live nodes marked failed", func(rounds []round) string {
			return joinValues(rounds, func(r round) string { return r.Else.String() })
		}},
	}
}

const roundText = `
Each round runs in its own network namespace, and packet sizes include all headers. Times are read from the nodes' logs
and are accurate to about 20 ms. A cell shows one figure per round, or the median and range over all killed nodes. New
nodes become members one at a time, each by a durable majority decision. In a "starved" round, every core also runs a
busy process with 70 times a node's CPU share. False failure reports are counted, followed by the number of nodes
affected.
`

// Markdown returns the text of RESULTS.md, or of CROWDS.md.
func (r *report) Markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Results\n\nGenerated by `%s` on %s, in %v. [doc.go](doc.go) describes the method.\n",
		r.command, r.day, r.took.Round(time.Second))
	fmt.Fprintf(&b, "\n## Machine\n\n%s\n", r.machine)
	if len(r.large) > 0 {
		fmt.Fprintf(&b, "\n## %d processes\n%s\n", r.large[0].Plan.Nodes, roundText)
		rows := slices.Concat(
			startRows(true, "together"), startRows(false, "sequential"), deathRows(), wrongRows(), idleRows(),
		)
		b.WriteString(formatTable(r.large, rows))
	}
	if len(r.medium) > 0 {
		fmt.Fprintf(&b, "\n## %d processes\n\n", r.medium[0].Plan.Nodes)
		b.WriteString(formatTable(r.medium, idleRows()))
	}
	if len(r.small) > 0 {
		fmt.Fprintf(&b, "\n## %d processes\n\n", r.small[0].Plan.Nodes)
		b.WriteString(formatTable(r.small, slices.Concat(deathRows(), idleRows())))
	}
	for _, g := range r.crowds {
		what := "members"
		if g.counted == 0 {
			what = "learners"
		}
		fmt.Fprintf(&b, "\n## %d %s in one process\n%s", g.members, what, g)
	}
	return b.String()
}

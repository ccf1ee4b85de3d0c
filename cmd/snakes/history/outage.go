package history

import (
	"cmp"
	"net/http"
	"slices"
)

const (
	// outageFailures is how many consecutive writes must fail in an Outage, unless one of them
	// times out and none succeeds for half of that time. Sporadic errors do not produce such a
	// series.
	outageFailures = 5
	// outageWitnesses is how many other writes the node must acknowledge during an Outage. On a
	// machine that stalls, those writes stall too.
	outageWitnesses = 5
)

// Outage is a period in which every plain write at the default consistency level failed on a node,
// while the same node kept acknowledging quorum writes. The quorum writes prove that a majority was
// available and that the machines were responsive, so the default level had to succeed as well.
type Outage struct {
	Node int
	Period
}

// Covers reports whether o was sent to the outage's node during the outage.
func (g Outage) Covers(o Operation) bool {
	return o.Node == g.Node && o.Start <= g.To && o.End >= g.From
}

// FindOutages returns the outages in a history. A write that takes ClientTimeout or longer counts as
// failed, even if it succeeds.
func FindOutages(operations []Operation) []Outage {
	plain := map[int][]Operation{}
	witnesses := map[int][]Operation{}
	for _, o := range operations {
		switch {
		case o.Kind == Get || o.Overloaded || o.Status/100 == 4 || o.Status == http.StatusNotImplemented:
		case o.Setting == "d":
			plain[o.Node] = append(plain[o.Node], o)
		case o.Outcome == Done && Settings[o.Setting].Quorate:
			witnesses[o.Node] = append(witnesses[o.Node], o)
		}
	}
	var outages []Outage
	for node, writes := range plain {
		for _, period := range failedSeries(writes) {
			if period.count(witnesses[node]) >= outageWitnesses {
				outages = append(outages, Outage{Node: node, Period: period})
			}
		}
	}
	return outages
}

// failedSeries returns the periods of consecutive failed writes that are long enough for an Outage.
// It sorts writes.
func failedSeries(writes []Operation) []Period {
	slices.SortFunc(writes, func(a, b Operation) int { return cmp.Compare(a.Start, b.Start) })
	timedOut := func(o Operation) bool { return o.End-o.Start >= ClientTimeout }
	succeeded := func(o Operation) bool { return o.Outcome == Done && !timedOut(o) }
	var periods []Period
	for first := 0; first < len(writes); {
		next := first // the first successful write after the series
		period := Period{From: writes[first].Start}
		for ; next < len(writes) && !succeeded(writes[next]); next++ {
			period.To = max(period.To, writes[next].End)
		}
		if next < len(writes) {
			period.To = min(period.To, writes[next].Start) // that write may have overtaken a slow one
		}
		isLong := period.To-period.From >= ClientTimeout/2 && slices.ContainsFunc(writes[first:next], timedOut)
		if isLong || next-first >= outageFailures {
			periods = append(periods, period)
		}
		first = next + 1
	}
	return periods
}

// count returns the number of operations that lie within p.
func (p Period) count(operations []Operation) (n int) {
	for _, o := range operations {
		if p.contains(o) {
			n++
		}
	}
	return n
}

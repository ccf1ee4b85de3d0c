package histories

import (
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/replication/version"
)

// Anomalies that only a test which injects the faults can observe.
const (
	// ServedByMinority is a quorum operation that succeeded on a node without a majority.
	ServedByMinority history.Anomaly = "served by a minority"
	// ChangedRoster is a node that counts the wrong number of members.
	ChangedRoster history.Anomaly = "changed roster"
	// SlowRecovery means that the cluster was late to recover from a fault. An overloaded machine
	// can cause it.
	SlowRecovery history.Anomaly = "slow recovery"
	// LastingPartition means that the members stay partitioned long after the network has healed.
	LastingPartition history.Anomaly = "lasting partition"
)

// Summary formats the first few violations.
func Summary(violations []history.Violation) string {
	const shown = 8
	var lines []string
	for _, v := range violations[:min(len(violations), shown)] {
		lines = append(lines, fmt.Sprintf("%s: %s", v.Anomaly, v.Message))
	}
	if more := len(violations) - shown; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(lines, "\n  ")
}

// ResetTo replaces the operations of h with one completed put per key in stored. All other writes are
// thereby declared not to have happened, and must not take effect later. The clients must have stopped.
func ResetTo(h *history.History, stored map[string]Found) {
	h.Operations = nil
	for key, f := range stored {
		h.Record(history.Operation{
			Kind: history.Put, Key: key, Setting: "d", Value: f.Value, Version: f.Version,
			Start: h.Now(), End: h.Now(), Outcome: history.Done,
		})
	}
}

// MarkUnknown marks the outcome of all operations at the given nodes that overlap p as unknown.
// history.Check still verifies that the values they returned had been written. The clients must have stopped.
func MarkUnknown(h *history.History, nodes []int, p history.Period) {
	for i := range h.Operations {
		if o := &h.Operations[i]; slices.Contains(nodes, o.Node) && o.End > p.From && o.Start < p.To {
			o.Outcome = history.Unknown
			o.Version = version.Version{}
		}
	}
}

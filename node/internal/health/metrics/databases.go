package metrics

import (
	"strconv"

	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/token"
)

// DatabaseStats are the counters and the health of one database on this node.
type DatabaseStats struct {
	engine.Stats
	Health dbhealth.Record
}

// databaseTotals are the sums for the databases that share a label.
type databaseTotals struct {
	engine.Stats
	suspect, unavailable, stalled float64
}

// AddDatabases enables the metrics of databases. stats returns those that a token may see, in
// ascending order. It must be called at most once, before the first request.
func (m *Metrics) AddDatabases(stats func(token.Grant) []DatabaseStats) {
	m.Applications.databaseStats = stats
}

// collectDatabases writes the metrics of the first MaxDatabases databases that the viewer may see, and
// the sum of the others.
func (a *Applications) collectDatabases(w metricWriter, viewer token.Grant) {
	if a.databaseStats == nil {
		return
	}
	byLabel := make(map[string]databaseTotals)
	for _, s := range a.databaseStats(viewer) {
		if s.Health.State == dbhealth.Ordinary && len(s.Health.Warnings) == 0 {
			continue
		}
		label := strconv.Itoa(s.Health.Number)
		if len(byLabel) >= MaxDatabases {
			label = other
		}
		sum := byLabel[label]
		sum.Transactions += s.Transactions
		sum.Forwarded += s.Forwarded
		sum.DirectReads += s.DirectReads
		sum.Commits += s.Commits
		sum.Redelivered += s.Redelivered
		sum.Waiters += s.Waiters
		sum.suspect += fromBool(dbhealth.Has(s.Health, dbhealth.Suspect))
		sum.unavailable += fromBool(s.Health.Unavailable)
		sum.stalled += fromBool(dbhealth.Has(s.Health, dbhealth.Stalled))
		byLabel[label] = sum
	}
	for label, s := range byLabel {
		w.writeCounter("atomic_transactions_total", "Transactions of this node in a database.",
			s.Transactions, "db", label)
		w.writeCounter("atomic_forwarded_total", "Transactions of this node that the owner of the database ran.",
			s.Forwarded, "db", label)
		w.writeCounter("atomic_direct_reads_total", "Reads that this node confirmed without waiting for a commit.",
			s.DirectReads, "db", label)
		w.writeCounter("atomic_commits_total", "Commits by this node, each with one or more transactions.",
			s.Commits, "db", label)
		w.writeCounter("atomic_redeliveries_total", "Pops whose elements this node returned to their key.",
			s.Redelivered, "db", label)
		w.writeGauge("atomic_blocked_clients", "Clients of this node that wait in a blocking command.",
			float64(s.Waiters), "db", label)
		w.writeGauge("atomic_suspect", "1 if a recovery may have left parts of transactions in the database.",
			s.suspect, "db", label)
		w.writeGauge("atomic_unavailable",
			"1 if clients cannot use the database: it awaits its creation or a restore, or its metadata is corrupt.",
			s.unavailable, "db", label)
		w.writeGauge("atomic_stalled", "1 if this node's background writes in the database keep failing.",
			s.stalled, "db", label)
	}
}

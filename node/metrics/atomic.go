package metrics

import (
	"maps"
	"slices"
	"strconv"
)

// AtomicStats are the counters of one atomic database on this node.
type AtomicStats struct {
	Transactions, Commits uint64
	Forwarded             uint64
	Redelivered           uint64
	Waiters               int64
	// Suspect is 1 if the database is suspect after a recovery.
	Suspect int
	// Unavailable is 1 if the database rejects all writes, and Stalled if its write-backs keep failing.
	Unavailable, Stalled int
}

// AddAtomicDatabases enables the metrics of atomic databases. stats returns them by number. It must be called
// at most once, before the first request.
func (m *Metrics) AddAtomicDatabases(stats func() map[int]AtomicStats) { m.Applications.atomic = stats }

// collectAtomic writes the metrics of the first MaxDatabases atomic databases that the viewer may see, and
// the sum of the others.
func (a applicationSource) collectAtomic(w metricWriter) {
	if a.atomic == nil {
		return
	}
	all := a.atomic()
	byLabel := make(map[string]AtomicStats)
	for _, number := range slices.Sorted(maps.Keys(all)) {
		label := strconv.Itoa(number)
		if !seesAll(a.viewer) && !a.viewer.Reaches(label+"/") {
			continue
		}
		if len(byLabel) >= MaxDatabases {
			label = other
		}
		sum := byLabel[label]
		sum.Transactions += all[number].Transactions
		sum.Forwarded += all[number].Forwarded
		sum.Commits += all[number].Commits
		sum.Redelivered += all[number].Redelivered
		sum.Waiters += all[number].Waiters
		sum.Suspect += all[number].Suspect
		sum.Unavailable += all[number].Unavailable
		sum.Stalled += all[number].Stalled
		byLabel[label] = sum
	}
	for label, s := range byLabel {
		w.writeCounter("atomic_transactions_total", "Transactions of this node in an atomic database.",
			s.Transactions, "db", label)
		w.writeCounter("atomic_forwarded_total", "Transactions of this node that the owner of the database ran.",
			s.Forwarded, "db", label)
		w.writeCounter("atomic_commits_total", "Commits by this node, each with one or more transactions.",
			s.Commits, "db", label)
		w.writeCounter("atomic_redeliveries_total", "Pops whose elements this node returned to their key.",
			s.Redelivered, "db", label)
		w.writeGauge("atomic_blocked_clients", "Clients of this node that wait in a blocking command.",
			float64(s.Waiters), "db", label)
		w.writeGauge("atomic_suspect", "1 if a recovery may have left parts of transactions in the database.",
			float64(s.Suspect), "db", label)
		w.writeGauge("atomic_unavailable",
			"1 if clients cannot use the database: it awaits its creation or a restore, or its head is corrupt.",
			float64(s.Unavailable), "db", label)
		w.writeGauge("atomic_stalled", "1 if this node's write-backs in the database keep failing.",
			float64(s.Stalled), "db", label)
	}
}

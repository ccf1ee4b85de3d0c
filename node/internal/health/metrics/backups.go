package metrics

import (
	"github.com/protocol7/snakes/node/internal/service/backups"
)

// AddBackups registers the metrics of backups, for which read is called on each scrape. It must be
// called only once.
func (m *Metrics) AddBackups(read func() backups.Stats) { addSource(m, read, writeBackups) }

func writeBackups(w metricWriter, b backups.Stats) {
	count := func(kind, result string, n uint64) {
		w.writeCounter("backups_total",
			"Backups that this node has taken, by kind (scheduled or manual) and result (ok or failed).",
			n, "kind", kind, "result", result)
	}
	count("scheduled", "ok", b.Scheduled.Succeeded)
	count("scheduled", "failed", b.Scheduled.Failed)
	count("manual", "ok", b.Manual.Succeeded)
	count("manual", "failed", b.Manual.Failed)
	w.writeGauge("backup_interval_seconds", "Interval of scheduled backups, or 0 if this node takes none.", b.Interval)
	w.writeGauge("backup_running", "1 while this node is taking a scheduled backup.", fromBool(b.Running))
	w.writeGauge("backup_retention_failed",
		"1 if an old backup was truncated or could not be deleted after the newest scheduled backup.",
		fromBool(b.LastScheduled != nil && b.LastScheduled.RetentionFailed))
	if b.Last == nil {
		return
	}
	w.writeGauge("backup_last_success_timestamp_seconds",
		"Start time of the newest successful backup that this node knows of.", float64(b.Last.Time.Unix()))
	w.writeGauge("backup_age_seconds",
		"Time since the start of the newest successful backup. Use the lowest value of all nodes.", b.Last.Age)
	w.writeGauge("backup_size_bytes", "Size of the newest successful backup.", float64(b.Last.Size))
}

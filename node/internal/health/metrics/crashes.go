package metrics

import (
	"github.com/protocol7/snakes/node/internal/health/crashes"
)

// AddCrashes registers the metrics of crashes and panics, for which read is called on each scrape. It must be
// called only once.
func (m *Metrics) AddCrashes(read func() crashes.Stats) { addSource(m, read, writeCrashes) }

func writeCrashes(w metricWriter, s crashes.Stats) {
	w.writeGauge("recent_crashes", "Restarts after a crash in the last ten minutes.", float64(s.RecentCrashes))
	w.writeCounter("panics_total", "Panics that the node has recovered from.", s.Panics)
}

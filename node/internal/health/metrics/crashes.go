package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/protocol7/snakes/node/internal/health/crashes"
)

// AddCrashes registers the metrics of crashes and panics, for which read is called on each scrape. It must be
// called only once.
func (m *Metrics) AddCrashes(read func() crashes.Stats) { m.registry.MustRegister(crashSource(read)) }

type crashSource func() crashes.Stats

// Describe implements prometheus.Collector. Like Sources, it describes nothing.
func (crashSource) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (read crashSource) Collect(ch chan<- prometheus.Metric) {
	w := metricWriter(ch)
	s := read()
	w.writeGauge("recent_crashes", "Restarts after a crash in the last ten minutes.", float64(s.RecentCrashes))
	w.writeCounter("panics_total", "Panics that the node has recovered from.", s.Panics)
}

package metrics

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/protocol7/snakes/node/token"
)

// ContentType is the content type of the text from Write.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// Metrics holds the metrics of one node. It is safe for concurrent use.
type Metrics struct {
	// Applications counts the requests of clients by token and database.
	Applications *Applications

	registry *prometheus.Registry
	syncs    prometheus.Histogram
	peers    peers
}

// New returns a registry with the process metrics and the build information for the given release.
func New(version string) *Metrics {
	m := &Metrics{
		Applications: new(Applications),
		registry:     prometheus.NewRegistry(),
		syncs: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "snakes_journal_sync_duration_seconds",
			Help:    "Latency of the syncs of records and promises that writers waited for.",
			Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5},
		}),
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "snakes_build_info", Help: "Always 1, labeled with the release and the Go version of the build.",
		ConstLabels: prometheus.Labels{"version": version, "goversion": runtime.Version()},
	})
	build.Set(1)
	m.registry.MustRegister(
		// The live heap after a garbage collection shows how much memory the node's keys use.
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(
			collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile("^/gc/heap/live:bytes$")})),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		build, m.syncs, collector(m.peers.write),
	)
	return m
}

// ObserveSync records the duration of a journal sync. It implements disk.Config.Synced.
func (m *Metrics) ObserveSync(took time.Duration) { m.syncs.Observe(took.Seconds()) }

// SyncCount returns the number of calls of ObserveSync.
func (m *Metrics) SyncCount() uint64 {
	var syncs dto.Metric
	_ = m.syncs.Write(&syncs) // it never fails for a histogram
	return syncs.GetHistogram().GetSampleCount()
}

// Write writes all metrics in the Prometheus text format. If gathering or encoding them fails, it
// writes nothing.
func (m *Metrics) Write(w io.Writer) error { return m.WriteFor(w, token.Grant{Role: token.Monitor}) }

// WriteFor is like Write, but omits other applications if viewer has a scope.
func (m *Metrics) WriteFor(w io.Writer, viewer token.Grant) error {
	applications := prometheus.NewRegistry()
	if m.Applications.store != nil { // set by AddApplications
		applications.MustRegister(collector(func(w metricWriter) { m.Applications.write(w, viewer) }))
	}
	families, err := prometheus.Gatherers{m.registry, applications}.Gather()
	if err != nil {
		return fmt.Errorf("gather metrics: %w", err)
	}
	var text bytes.Buffer
	for _, family := range families {
		if _, err := expfmt.MetricFamilyToText(&text, family); err != nil {
			return fmt.Errorf("write metrics: %w", err)
		}
	}
	_, err = text.WriteTo(w)
	return err
}

// durationBuckets are the histogram bounds for request latencies, in seconds.
var durationBuckets = [...]float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}

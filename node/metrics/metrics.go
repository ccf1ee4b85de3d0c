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
	"github.com/prometheus/common/expfmt"
)

// ContentType is the content type of the text from Write.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// Metrics are the metrics of one node. Safe for concurrent use.
type Metrics struct {
	// Applications counts the requests of clients by token and database.
	Applications *Applications

	registry *prometheus.Registry
	syncs    prometheus.Histogram
	peers    peers
}

// New returns metrics of the process, and of a node of the given release.
func New(version string) *Metrics {
	m := &Metrics{
		Applications: new(Applications),
		registry:     prometheus.NewRegistry(),
		syncs: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "snakes_journal_sync_duration_seconds", Help: "Latency of the syncs of records and promises that writers waited for.",
			Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5},
		}),
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "snakes_build_info", Help: "Always 1, labeled with the release and the Go version of the build.",
		ConstLabels: prometheus.Labels{"version": version, "goversion": runtime.Version()},
	})
	build.Set(1)
	m.registry.MustRegister(
		// The live heap after a collection is what the keys of a node take.
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(
			collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile("^/gc/heap/live:bytes$")})),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		build, m.syncs, &m.peers,
	)
	return m
}

// ObserveSync records how long a sync of the journal took. It is for disk.Config.Synced.
func (m *Metrics) ObserveSync(took time.Duration) { m.syncs.Observe(took.Seconds()) }

// Write writes all metrics in the text format of Prometheus. It writes nothing if it returns an
// error that is not from w.
func (m *Metrics) Write(w io.Writer) error {
	families, err := m.registry.Gather()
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

// durationBuckets are the buckets, in seconds, for requests that a client or a node waits for.
var durationBuckets = [...]float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}

package membership

import (
	"maps"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"
)

// Stats holds the counters of a Membership.
type Stats struct {
	// RosterChanges is the number of times that the roster in force has changed since Start.
	RosterChanges uint64
	// Gossip holds memberlist's metrics by name, without the prefix "memberlist.", such as
	// "udp.sent". Metrics without a sample are omitted, and so are all if the application has its own
	// go-metrics sink. The caller owns the map.
	Gossip map[string]Measure
}

// Measure summarizes the samples of one memberlist metric.
type Measure struct {
	// Count is the number of samples, and Sum is their total. Durations are in seconds.
	Count uint64
	Sum   float64
	// Last is the latest sample.
	Last float64
}

// Stats returns the current counters. It does no I/O.
func (m *Membership) Stats() Stats {
	m.mu.Lock()
	changes := m.rosterChanges
	m.mu.Unlock()
	return Stats{RosterChanges: changes, Gossip: m.gossip.measurements.all()}
}

// measurements holds memberlist's metrics for one Membership.
type measurements struct {
	mu     sync.Mutex // guards the field below
	byName map[string]Measure
}

func (m *measurements) all() map[string]Measure {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.byName)
}

func (m *measurements) add(name string, value float32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byName == nil {
		m.byName = make(map[string]Measure)
	}
	one := m.byName[name]
	one.Count++
	one.Sum += float64(value)
	one.Last = float64(value)
	m.byName[name] = one
}

// memberlist sends its metrics to one process-wide sink, and can only be configured to add labels.
// This package therefore installs a sink that routes each sample to a Membership by its label, and
// drops all other samples. An application that has installed its own sink keeps it, and receives
// memberlist's metrics there.
var (
	// measuring maps the label of each running Membership to its *measurements.
	measuring sync.Map
	// installSink runs once. It returns nil if the application has its own sink.
	installSink = sync.OnceValues(func() (*metrics.Metrics, error) {
		// The default of go-metrics has a zero Config, which would discard all samples with any sink.
		if !reflect.ValueOf(metrics.Default().Config).IsZero() {
			return nil, nil
		}
		return metrics.NewGlobal(&metrics.Config{TimerGranularity: time.Second, FilterDefault: true}, new(sink))
	})
)

// measureLabel is the name of the label that identifies a Membership.
const measureLabel = "snakes"

// startMetrics registers m with the sink, and returns the labels for memberlist's configuration.
func (g *gossipPool) startMetrics() ([]metrics.Label, error) {
	if installed, err := installSink(); installed != metrics.Default() {
		return nil, err // a label would add new series to the application's sink at every start
	}
	label := g.metricsLabel()
	measuring.Store(label, &g.measurements)
	return []metrics.Label{{Name: measureLabel, Value: label}}, nil
}

func (g *gossipPool) stopMetrics() { measuring.Delete(g.metricsLabel()) }

// metricsLabel returns a label that is unique in this process, even if there is another node with
// the same id.
func (g *gossipPool) metricsLabel() string {
	return g.cfg.ID + "-" + strconv.FormatUint(g.cfg.Origin, 16)
}

// sink adds each sample to the measurements that its label identifies.
type sink struct{ metrics.BlackholeSink }

func (*sink) record(key []string, value float32, labels []metrics.Label) {
	name := strings.TrimPrefix(strings.Join(key, "."), "memberlist.")
	var of *measurements
	for _, l := range labels {
		if l.Name != measureLabel {
			name += "." + l.Value
		} else if found, running := measuring.Load(l.Value); running {
			of = found.(*measurements)
		}
	}
	if of != nil {
		of.add(name, value)
	}
}

// SetGaugeWithLabels implements metrics.MetricSink.
func (s *sink) SetGaugeWithLabels(key []string, value float32, labels []metrics.Label) {
	s.record(key, value, labels)
}

// IncrCounterWithLabels implements metrics.MetricSink.
func (s *sink) IncrCounterWithLabels(key []string, value float32, labels []metrics.Label) {
	s.record(key, value, labels)
}

// AddSampleWithLabels implements metrics.MetricSink.
func (s *sink) AddSampleWithLabels(key []string, value float32, labels []metrics.Label) {
	s.record(key, value, labels)
}

package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/protocol7/snakes/membership"
)

// gossipMetrics maps the metrics of memberlist to Prometheus metrics. A counter exports the sum of
// all measurements, a gauge the last measurement, and a duration a summary. The sizes of full state
// exchanges are omitted, because memberlist reads them from the wrong bytes.
var gossipMetrics = []struct {
	name, help string
	kind       prometheus.ValueType // UntypedValue means a summary
	label      string
	values     map[string]string // maps memberlist's metric names to label values
}{
	{
		"memberlist_messages_total",
		"Gossip messages received about members, by message type.",
		prometheus.CounterValue, "kind",
		map[string]string{"msg.alive": "alive", "msg.suspect": "suspect", "msg.dead": "dead"},
	},
	{
		"memberlist_sent_bytes_total",
		"Bytes of gossip traffic sent, by protocol.",
		prometheus.CounterValue, "protocol",
		map[string]string{"udp.sent": "udp", "tcp.sent": "tcp"},
	},
	{
		"memberlist_streams_total",
		"Gossip connections, by the side that opened them.",
		prometheus.CounterValue, "side",
		map[string]string{"tcp.accept": "accepted", "tcp.connect": "opened"},
	},
	{
		"memberlist_degraded_total",
		"Probes and suspicions whose timeout was extended because this node itself appears to be slow.",
		prometheus.CounterValue, "what",
		map[string]string{"degraded.probe": "probe", "degraded.timeout": "suspicion"},
	},
	{
		"memberlist_nodes",
		"Nodes by gossip state, as of the last full state exchange.",
		prometheus.GaugeValue, "state",
		map[string]string{
			"node.instances.alive":   "alive",
			"node.instances.suspect": "suspect",
			"node.instances.dead":    "dead",
			"node.instances.left":    "left",
		},
	},
	{
		"memberlist_health_score",
		"Local health score of gossip: 0 is healthy, and higher values mean that this node is slow to respond.",
		prometheus.GaugeValue, "",
		map[string]string{"health.score": ""},
	},
	{
		"memberlist_queued_broadcasts",
		"Gossip messages queued for broadcast.",
		prometheus.GaugeValue, "",
		map[string]string{"queue.broadcasts": ""},
	},
	{
		"memberlist_duration_seconds",
		"Duration of member probes, gossip rounds and full state exchanges.",
		prometheus.UntypedValue, "what",
		map[string]string{"probeNode": "probe", "gossip": "gossip", "pushPullNode": "exchange"},
	},
}

// writeGossip writes the metrics of memberlist. A metric without measurements is written as 0.
func writeGossip(w metricWriter, measured map[string]membership.Measure) {
	for _, g := range gossipMetrics {
		for name, value := range g.values {
			var labels []string
			if g.label != "" {
				labels = []string{g.label, value}
			}
			desc := newDesc(g.name, g.help, labels)
			m := measured[name]
			switch g.kind {
			case prometheus.CounterValue:
				w <- prometheus.MustNewConstMetric(desc, g.kind, m.Sum)
			case prometheus.GaugeValue:
				w <- prometheus.MustNewConstMetric(desc, g.kind, m.Last)
			default:
				w <- prometheus.MustNewConstSummary(desc, m.Count, m.Sum, nil)
			}
		}
	}
}

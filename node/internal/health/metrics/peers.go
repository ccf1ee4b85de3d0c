package metrics

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/protocol7/snakes/membership"
)

// peers counts and times requests to other nodes. The series are labeled with the members' current
// names, and are dropped when a member is removed.
type peers struct {
	members  atomic.Pointer[func() *membership.Snapshot]
	counters table[requestKind, *peerCounters]
}

// requestKind identifies one type of request to one node.
type requestKind struct{ id, op string }

type peerCounters struct {
	duration prometheus.Histogram
	failures prometheus.Counter
}

// ObservePeerRequest records a request to node id. op is the request type, from a small fixed set.
// err is nil if the peer responded, even with an error. After the first request for an id and op,
// it is lock-free and does not allocate.
func (m *Metrics) ObservePeerRequest(id, op string, took time.Duration, err error) {
	counters := m.peers.countersFor(requestKind{id, op})
	counters.duration.Observe(took.Seconds())
	if err != nil {
		counters.failures.Inc()
	}
}

func (p *peers) countersFor(kind requestKind) *peerCounters {
	if found := p.counters.all()[kind]; found != nil {
		return found
	}
	return p.counters.update(func(counters map[requestKind]*peerCounters) {
		p.dropFormer(counters)
		if counters[kind] == nil {
			counters[kind] = newPeerCounters(kind.op)
		}
	})[kind]
}

func newPeerCounters(op string) *peerCounters {
	labels := prometheus.Labels{"op": op}
	return &peerCounters{
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:        "snakes_peer_request_duration_seconds",
			Help:        "Latency of requests to another member, including failed requests.",
			Buckets:     durationBuckets[:],
			ConstLabels: labels,
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name:        "snakes_peer_request_failures_total",
			Help:        "Requests to another member that received no response.",
			ConstLabels: labels,
		}),
	}
}

// dropFormer drops the counters of former members.
func (p *peers) dropFormer(counters map[requestKind]*peerCounters) {
	snapshot := p.snapshot()
	maps.DeleteFunc(counters, func(kind requestKind, _ *peerCounters) bool {
		_, isMember := snapshot.Member(kind.id)
		return !isMember
	})
}

// snapshot returns the current members. It is empty before AddSources has been called.
func (p *peers) snapshot() *membership.Snapshot {
	if members := p.members.Load(); members != nil {
		return (*members)()
	}
	return new(membership.Snapshot)
}

func (p *peers) write(w metricWriter) {
	current := p.counters.update(p.dropFormer)
	labels := peerLabels(p.snapshot())
	for c, counters := range current {
		label, member := labels[c.id]
		if !member {
			continue // the node is a replica, or was removed since the update
		}
		named := prometheus.Labels{"peer": label}
		prometheus.WrapCollectorWith(named, counters.duration).Collect(w)
		prometheus.WrapCollectorWith(named, counters.failures).Collect(w)
	}
}

// peerLabels returns a unique label value for each member, indexed by node ID. Other nodes that are
// replicas get none, because the number of series would grow with the square of the fleet.
func peerLabels(s *membership.Snapshot) map[string]string {
	named := make(map[string]int)
	for _, m := range s.Members {
		named[m.Name]++
	}
	labels := make(map[string]string, len(s.Members))
	for _, m := range s.Members {
		if m.Replica && m.ID != s.Self {
			continue
		}
		labels[m.ID] = m.Name
		if named[m.Name] > 1 {
			labels[m.ID] = m.Name + "/" + m.ID[:8] // names cannot contain a slash
		}
	}
	return labels
}

package metrics

import (
	"time"

	"github.com/protocol7/snakes/node/client"
)

// Index is the state of a node's index of keys and tombstones.
type Index struct {
	client.Index
	// ExpiryBacklog is the number of values that have expired and have no tombstone yet. ExpiryLag
	// is how long ago the oldest of them expired.
	ExpiryBacklog uint64
	ExpiryLag     time.Duration
}

// AddIndex registers the metrics of the index, for which read is called on each scrape. It must be
// called only once.
func (m *Metrics) AddIndex(read func() Index) { addSource(m, read, writeIndex) }

func writeIndex(w metricWriter, x Index) {
	w.writeGauge("index_bytes", "Estimated memory for the index of keys and tombstones.", float64(x.Used))
	w.writeGauge("index_reusable_bytes",
		"Memory of removed keys that the index keeps for new keys of about the same length.", float64(x.Reusable))
	w.writeGauge("index_limit_bytes", "Size of the index at which new keys are rejected.", float64(x.Limit))
	w.writeGauge("index_rejecting",
		"1 if new keys are rejected, because this node or another member has no memory for them.",
		fromBool(x.Rejecting))
	w.writeGauge("expiry_backlog_keys", "Expired keys that have not been replaced by tombstones yet.",
		float64(x.ExpiryBacklog))
	w.writeGauge("expiry_lag_seconds",
		"Time since the oldest key in the backlog expired. Up to three seconds are normal.", x.ExpiryLag.Seconds())
}

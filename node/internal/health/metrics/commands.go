package metrics

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Commands counts and times Redis commands. It is safe for concurrent use.
type Commands struct {
	// Applications is the same as the node's Metrics.Applications.
	Applications *Applications

	hits, misses  atomic.Uint64
	byName        map[string]*commandCounters    // by command name; read-only after NewCommands
	errors        table[string, *trafficCounter] // by error code
	reads, writes commandKind
}

// commandKind holds the metrics of all read commands or all write commands.
type commandKind struct {
	durations prometheus.Observer
	failed    atomic.Uint64
}

// NewCommands registers and returns the metrics for the named commands. It must be called only
// once.
func (m *Metrics) NewCommands(names []string) *Commands {
	durations := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "snakes_redis_command_duration_seconds",
		Help:    "Latency of Redis commands, measured over all commands that the client pipelined together.",
		Buckets: durationBuckets[:],
	}, []string{"kind"})
	c := &Commands{
		Applications: m.Applications,
		byName:       make(map[string]*commandCounters, len(names)),
		reads:        commandKind{durations: durations.WithLabelValues("read")},
		writes:       commandKind{durations: durations.WithLabelValues("write")},
	}
	for _, name := range names {
		c.byName[name] = new(commandCounters)
	}
	c.byName[other] = new(commandCounters)
	m.registry.MustRegister(collector(c.write), durations)
	return c
}

// CountLookups counts the keys that read commands found and did not find.
func (c *Commands) CountLookups(hits, misses uint64) {
	if hits > 0 {
		c.hits.Add(hits)
	}
	if misses > 0 {
		c.misses.Add(misses)
	}
}

// Lookups returns the totals of CountLookups.
func (c *Commands) Lookups() (hits, misses uint64) { return c.hits.Load(), c.misses.Load() }

// Observe records the latency and outcome of a read or write of one key. failed means that the node
// could not execute it.
func (c *Commands) Observe(isWrite, failed bool, took time.Duration) {
	kind := &c.reads
	if isWrite {
		kind = &c.writes
	}
	kind.durations.Observe(took.Seconds())
	if failed {
		kind.failed.Add(1)
	}
}

// KeyRequests implements [KeyRequests] for the Redis protocol.
func (c *Commands) KeyRequests() (reads, writes Requests) {
	for into, kind := range map[*Requests]*commandKind{&reads: &c.reads, &writes: &c.writes} {
		into.Failed = kind.failed.Load()
		into.addDurations(kind.durations)
	}
	return reads, writes
}

// KeyRequests reports the totals of a protocol's key reads and key writes.
type KeyRequests interface {
	KeyRequests() (reads, writes Requests)
}

// AllRequests sums the key requests of several protocols.
type AllRequests []KeyRequests

// KeyRequests implements [KeyRequests].
func (a AllRequests) KeyRequests() (reads, writes Requests) {
	for _, one := range a {
		r, w := one.KeyRequests()
		reads.add(r)
		writes.add(w)
	}
	return reads, writes
}

func (r *Requests) add(other Requests) {
	r.Count += other.Count
	r.Failed += other.Failed
	for i := range r.Buckets {
		r.Buckets[i] += other.Buckets[i]
	}
}

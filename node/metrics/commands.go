package metrics

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Commands counts and times the commands of clients that speak the Redis protocol. Safe for
// concurrent use.
type Commands struct {
	// Applications is that of the node's Metrics.
	Applications *Applications

	hits, misses  atomic.Uint64
	answered      *prometheus.CounterVec
	cells         map[string]*commandCell // by the name of a command; never changes
	other         *commandCell
	reads, writes commandKind
}

// commandCell has the counters of one command.
type commandCell struct{ done, failed prometheus.Counter }

// commandKind is about all commands that read, or all that write.
type commandKind struct {
	durations prometheus.Observer
	failed    atomic.Uint64
}

// NewCommands returns a counter of the commands with the given names. It is called once.
func (m *Metrics) NewCommands(names []string) *Commands {
	durations := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "snakes_redis_command_duration_seconds", Help: "Latency of Redis commands, measured over all commands that the client pipelined together.",
		Buckets: durationBuckets[:],
	}, []string{"kind"})
	c := &Commands{
		Applications: m.Applications,
		answered: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "snakes_redis_commands_total", Help: "Redis commands processed, by whether the reply was an error.",
		}, []string{"command", "result"}),
		cells: make(map[string]*commandCell, len(names)),
		reads: commandKind{durations: durations.WithLabelValues("read")}, writes: commandKind{durations: durations.WithLabelValues("write")},
	}
	newCell := func(name string) *commandCell {
		return &commandCell{c.answered.WithLabelValues(name, "ok"), c.answered.WithLabelValues(name, "error")}
	}
	for _, name := range names {
		c.cells[name] = newCell(name)
	}
	c.other = newCell(other)
	m.registry.MustRegister(c.answered, durations)
	for result, count := range map[string]*atomic.Uint64{"hit": &c.hits, "miss": &c.misses} {
		m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "snakes_redis_lookups_total", Help: "Keys that Redis commands read, by whether they existed.",
			ConstLabels: prometheus.Labels{"result": result},
		}, func() float64 { return float64(count.Load()) }))
	}
	return c
}

// Count counts a command that was answered. What has no name of its own counts as other.
func (c *Commands) Count(name string, isError bool) {
	cell, isKnown := c.cells[name]
	if !isKnown {
		cell = c.other
	}
	if isError {
		cell.failed.Inc()
	} else {
		cell.done.Inc()
	}
}

// CountLookups counts the keys that reads have found and not found.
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

// Observe records how a read or write of one key ended. failed: the node could not do it.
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

// KeyRequests returns the results of reads and writes, as that of HTTP does for requests.
func (c *Commands) KeyRequests() (reads, writes Requests) {
	for into, kind := range map[*Requests]*commandKind{&reads: &c.reads, &writes: &c.writes} {
		into.Failed = kind.failed.Load()
		into.addDurations(kind.durations)
	}
	return reads, writes
}

// KeyRequests counts requests for keys.
type KeyRequests interface {
	KeyRequests() (reads, writes Requests)
}

// AllRequests are the requests of several protocols together.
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

// add adds other requests.
func (r *Requests) add(other Requests) {
	r.Count += other.Count
	r.Failed += other.Failed
	for i := range r.Buckets {
		r.Buckets[i] += other.Buckets[i]
	}
}

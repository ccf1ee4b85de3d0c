package metrics

import (
	"bytes"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	// maxErrorCodes limits the error codes that are counted separately, because scripts can invent them.
	maxErrorCodes = 128
	// otherErrors stands for the further codes, and for errors that do not start with one.
	otherErrors = "OTHER"
)

var errorCode = regexp.MustCompile(`^[A-Z][A-Z0-9_]{0,31}$`)

// Outcome is the way in which a Redis command has ended.
type Outcome int

// A command that has Failed was executed, unlike one that was Rejected.
const (
	Succeeded Outcome = iota
	Failed
	Rejected
)

// commandCounters holds the counters of one command.
type commandCounters struct {
	byOutcome [Rejected + 1]atomic.Uint64
	nanos     atomic.Int64
}

// CommandStats are the totals of one command. Calls includes the failed calls, but not the rejected ones.
type CommandStats struct {
	Calls, Failed, Rejected uint64
	Took                    time.Duration
}

func (c *commandCounters) load() CommandStats {
	failed := c.byOutcome[Failed].Load()
	return CommandStats{
		Calls:    c.byOutcome[Succeeded].Load() + failed,
		Failed:   failed,
		Rejected: c.byOutcome[Rejected].Load(),
		Took:     time.Duration(c.nanos.Load()),
	}
}

// Count counts a completed command. Unknown names are counted as "other".
func (c *Commands) Count(name string, outcome Outcome, took time.Duration) {
	counters, isKnown := c.byName[name]
	if !isKnown {
		counters = c.byName[other]
	}
	counters.byOutcome[outcome].Add(1)
	if took > 0 {
		counters.nanos.Add(int64(took))
	}
}

// ByCommand returns the totals of each known command that clients have sent.
func (c *Commands) ByCommand() map[string]CommandStats {
	all := make(map[string]CommandStats)
	for name, counters := range c.byName {
		if stats := counters.load(); name != other && stats.Calls+stats.Rejected > 0 {
			all[name] = stats
		}
	}
	return all
}

// CountError counts an error reply by the code that starts its text.
func (c *Commands) CountError(text []byte) {
	code, _, _ := bytes.Cut(text, []byte(" "))
	counter := c.errors.all()[string(code)]
	if counter == nil {
		key := otherErrors
		if errorCode.Match(code) {
			key = string(code)
		}
		counter = counterOf(&c.errors, key, otherErrors, maxErrorCodes)
	}
	counter.errors.Add(1)
}

// ByError returns the number of error replies with each code.
func (c *Commands) ByError() map[string]uint64 {
	all := make(map[string]uint64)
	for code, counter := range c.errors.all() {
		all[code] = counter.errors.Load()
	}
	return all
}

var commandsDesc = prometheus.NewDesc("snakes_redis_commands_total",
	"Redis commands processed, by whether the reply was an error.", []string{"command", "result"}, nil)

func (c *Commands) write(w metricWriter) {
	for name, counters := range c.byName {
		s := counters.load()
		w <- prometheus.MustNewConstMetric(commandsDesc, prometheus.CounterValue,
			float64(s.Calls-s.Failed), name, "ok")
		w <- prometheus.MustNewConstMetric(commandsDesc, prometheus.CounterValue,
			float64(s.Failed+s.Rejected), name, "error")
	}
	const help = "Reads and writes of keys that lacked a quorum, space or capacity, or hit an internal error."
	w.writeCounter("redis_failures_total", help, c.reads.failed.Load(), "kind", "read")
	w.writeCounter("redis_failures_total", help, c.writes.failed.Load(), "kind", "write")
	const lookups = "Keys that Redis commands read, by whether they existed."
	w.writeCounter("redis_lookups_total", lookups, c.hits.Load(), "result", "hit")
	w.writeCounter("redis_lookups_total", lookups, c.misses.Load(), "result", "miss")
}

package page

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/health/metrics"
)

const (
	plotTime       = 15 * time.Minute // how far back the plots go
	sampleInterval = 5 * time.Second
)

// sample summarizes the key requests in the sampleInterval before At.
type sample struct {
	At int64 // Unix time
	// Reads, Writes and Failed are requests per second. Failed counts the responses with a 5xx
	// status.
	Reads, Writes, Failed float32
	// The p50 and p99 latencies in milliseconds, or 0 if there were no requests.
	ReadMedian, ReadP99, WriteMedian, WriteP99 float32
}

// history holds the samples of the last plotTime, at 40 bytes each. It is safe for concurrent use.
type history struct {
	mu      sync.Mutex // guards samples
	samples []sample   // by ascending time
}

// addSample adds a sample that is newer than the others, and removes those older than plotTime.
func (h *history) addSample(s sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	isOld := func(old sample) bool { return old.At <= s.At-int64(plotTime/time.Second) }
	h.samples = append(slices.DeleteFunc(h.samples, isOld), s)
}

// allSamples returns a copy of the samples.
func (h *history) allSamples() []sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.samples)
}

// Run samples the request counters for the charts until ctx is done.
func (p *Page) Run(ctx context.Context, requests metrics.KeyRequests) {
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	p.sampleRequests(ctx, requests, ticker.C)
}

// sampleRequests adds a sample to the history at each tick.
func (p *Page) sampleRequests(ctx context.Context, requests metrics.KeyRequests, ticks <-chan time.Time) {
	lastReads, lastWrites := requests.KeyRequests()
	for {
		var now time.Time
		select {
		case <-ctx.Done():
			return
		case now = <-ticks:
		}
		reads, writes := requests.KeyRequests()
		r := reads.Since(lastReads)
		w := writes.Since(lastWrites)
		lastReads = reads
		lastWrites = writes
		rate := func(n uint64) float32 { return float32(float64(n) / sampleInterval.Seconds()) }
		p.history.addSample(sample{
			At: now.Unix(), Reads: rate(r.Count), Writes: rate(w.Count), Failed: rate(r.Failed + w.Failed),
			ReadMedian: float32(1e3 * r.Quantile(.5)), ReadP99: float32(1e3 * r.Quantile(.99)),
			WriteMedian: float32(1e3 * w.Quantile(.5)), WriteP99: float32(1e3 * w.Quantile(.99)),
		})
	}
}

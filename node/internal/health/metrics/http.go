package metrics

import (
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// other is the label value for unknown methods, paths and status codes.
const other = "other"

var (
	// methods are the HTTP methods that get separate series.
	methods = []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete}
	// expected lists the common status codes of key requests. Their counters are created at 0, so
	// that Prometheus sees the first such response as an increase.
	expected = map[string][]int{
		http.MethodGet:    {200, 304, 404, 500, 503},
		http.MethodHead:   {200, 404, 503},
		http.MethodPut:    {201, 413, 500, 503, 507},
		http.MethodDelete: {204, 500, 503},
	}
)

const (
	// keyPath is the path pattern of key requests, as passed to NewHTTP.
	keyPath = "/{key}"
	// valuePath is the path of requests that pass the key as a query parameter.
	valuePath = "/-/value"
)

// HTTP counts and times HTTP requests. It is safe for concurrent use.
type HTTP struct {
	requests  *prometheus.CounterVec
	durations *prometheus.HistogramVec
	paths     []string
	responses table[responseKind, *responseMetrics]
}

// responseKind holds the label values of a response. A status of 0 is labeled "other".
type responseKind struct {
	method, path string
	status       int
}

type responseMetrics struct {
	count    prometheus.Counter
	duration prometheus.Observer // shared by all statuses of this method and path
	// timedFailures counts the server errors among the requests in duration.
	timedFailures atomic.Uint64
}

// NewHTTP registers and returns the metrics for HTTP requests. paths are the allowed values of the
// path label. It must be called only once.
func (m *Metrics) NewHTTP(paths []string) *HTTP {
	h := &HTTP{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "snakes_http_requests_total",
			Help: "HTTP requests served, including requests between nodes and each operation of a batch.",
		}, []string{"method", "path", "code"}),
		durations: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "snakes_http_request_duration_seconds",
			Help:    "Latency of HTTP requests, from receiving the headers to the end of the response.",
			Buckets: durationBuckets[:],
		}, []string{"method", "path"}),
		paths: paths,
	}
	if slices.Contains(paths, keyPath) {
		for method, codes := range expected {
			for _, code := range codes {
				h.requests.WithLabelValues(method, keyPath, strconv.Itoa(code))
			}
		}
	}
	m.registry.MustRegister(h.requests, h.durations)
	return h
}

// Untimed is the duration of a request that is counted, but left out of the latency histogram.
const Untimed time.Duration = -1

// Observe records a completed request. A path that was not passed to NewHTTP is counted as "other".
// For known labels, Observe is lock-free and does not allocate after the first request.
func (h *HTTP) Observe(method, path string, status int, took time.Duration) {
	kind := responseKind{method, path, status}
	series := h.responses.all()[kind]
	if series == nil {
		series = h.metricsFor(kind)
	}
	series.count.Inc()
	if took != Untimed {
		series.duration.Observe(took.Seconds())
		if status >= http.StatusInternalServerError {
			series.timedFailures.Add(1)
		}
	}
}

// metricsFor replaces unknown label values with "other" and returns the metrics for the result.
func (h *HTTP) metricsFor(kind responseKind) *responseMetrics {
	if http.StatusText(kind.status) == "" {
		kind.status = 0
	}
	if !slices.Contains(methods, kind.method) {
		kind.method = other
	}
	if !slices.Contains(h.paths, kind.path) {
		kind.path = other
	}
	if series := h.responses.all()[kind]; series != nil {
		return series
	}
	return h.addMetrics(kind)
}

// addMetrics creates the metrics for a kind of response.
func (h *HTTP) addMetrics(kind responseKind) *responseMetrics {
	code := other
	if kind.status != 0 {
		code = strconv.Itoa(kind.status)
	}
	return h.responses.update(func(responses map[responseKind]*responseMetrics) {
		responses[kind] = &responseMetrics{
			count:    h.requests.WithLabelValues(kind.method, kind.path, code),
			duration: h.durations.WithLabelValues(kind.method, kind.path),
		}
	})[kind]
}

// Requests holds cumulative totals for one kind of request.
type Requests struct {
	// Count is the number of completed requests. Failed is the number of those that failed on the
	// server's side, which for HTTP means a status of 500 or more.
	Count, Failed uint64
	// Buckets[i] counts the requests whose latency is above durationBuckets[i-1] and at most
	// durationBuckets[i]. Slower requests are not in any bucket.
	Buckets [len(durationBuckets)]uint64
}

// KeyRequests implements [KeyRequests] for HTTP.
func (h *HTTP) KeyRequests() (reads, writes Requests) {
	timed := make(map[prometheus.Observer]bool)
	for kind, series := range h.responses.all() {
		if kind.path != keyPath && kind.path != valuePath {
			continue
		}
		into := &writes
		if kind.method == http.MethodGet || kind.method == http.MethodHead {
			into = &reads
		}
		into.Failed += series.timedFailures.Load()
		if !timed[series.duration] {
			timed[series.duration] = true
			into.addDurations(series.duration)
		}
	}
	return reads, writes
}

// addDurations adds the observations of a histogram to r.
func (r *Requests) addDurations(histogram prometheus.Observer) {
	var m dto.Metric
	if err := histogram.(prometheus.Metric).Write(&m); err != nil {
		return // it never fails for a histogram
	}
	r.Count += m.GetHistogram().GetSampleCount()
	before := uint64(0)
	for i, bucket := range m.GetHistogram().GetBucket() {
		r.Buckets[i] += bucket.GetCumulativeCount() - before
		before = bucket.GetCumulativeCount()
	}
}

// Since returns the difference between r and an earlier snapshot of the same totals.
func (r Requests) Since(before Requests) Requests {
	r.Count -= before.Count
	r.Failed -= before.Failed
	for i := range r.Buckets {
		r.Buckets[i] -= before.Buckets[i]
	}
	return r
}

// Quantile estimates the q-quantile of the latency in seconds, for q from 0 to 1, by linear
// interpolation within a bucket. It returns 0 if there were no requests, and the highest bucket
// bound if the quantile exceeds it.
func (r Requests) Quantile(q float64) float64 {
	rank := q * float64(r.Count)
	below := 0.0
	sum := 0.0
	if r.Count == 0 {
		return 0
	}
	for i, bound := range durationBuckets {
		if n := float64(r.Buckets[i]); n > 0 && sum+n >= rank {
			return below + (bound-below)*max(0, rank-sum)/n
		}
		sum += float64(r.Buckets[i])
		below = bound
	}
	return durationBuckets[len(durationBuckets)-1]
}

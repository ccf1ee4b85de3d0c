package metrics

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// other is the label for methods, paths and codes that have none of their own.
const other = "other"

var (
	// methods have labels of their own.
	methods = []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete}
	// expected are frequent answers to requests for keys. Their counters begin at 0, so that
	// Prometheus sees the first one as an increase.
	expected = map[string][]int{
		http.MethodGet:    {200, 304, 404, 500, 503},
		http.MethodHead:   {200, 404, 503},
		http.MethodPut:    {201, 413, 500, 503, 507},
		http.MethodDelete: {204, 500, 503},
	}
)

const (
	// keyPath is the path of keys, as it is passed to NewHTTP.
	keyPath = "/{key}"
	// valuePath is the path of requests that have the key as a parameter.
	valuePath = "/-/value"
)

// HTTP counts and times requests. Safe for concurrent use.
type HTTP struct {
	requests  *prometheus.CounterVec
	durations *prometheus.HistogramVec
	paths     []string
	answers   table[answerKind, *answerMetrics]
}

// answerKind is a kind of answers. Its values are labels, except that a status of 0 is other.
type answerKind struct {
	method, path string
	status       int
}

type answerMetrics struct {
	count    prometheus.Counter
	duration prometheus.Observer // of all answers with this method and path
}

// NewHTTP returns a counter of requests to the given paths, which are its labels. It is called once.
func (m *Metrics) NewHTTP(paths []string) *HTTP {
	h := &HTTP{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "snakes_http_requests_total", Help: "HTTP requests served, including requests between nodes.",
		}, []string{"method", "path", "code"}),
		durations: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "snakes_http_request_duration_seconds", Help: "Latency of HTTP requests, from receiving the headers to the end of the response.",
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

// Observe counts a request that was answered. path is one of those of NewHTTP; all others count
// together. Except for the first request of a kind, it takes no lock and allocates nothing.
func (h *HTTP) Observe(method, path string, status int, took time.Duration) {
	kind := answerKind{method, path, status}
	of := h.answers.all()[kind]
	if of == nil {
		of = h.answersLike(kind)
	}
	of.count.Inc()
	of.duration.Observe(took.Seconds())
}

// answersLike returns the metrics of answers of a kind that may have no labels of its own.
func (h *HTTP) answersLike(kind answerKind) *answerMetrics {
	if http.StatusText(kind.status) == "" {
		kind.status = 0
	}
	if !slices.Contains(methods, kind.method) {
		kind.method = other
	}
	if !slices.Contains(h.paths, kind.path) {
		kind.path = other
	}
	if of := h.answers.all()[kind]; of != nil {
		return of
	}
	return h.addAnswers(kind)
}

// addAnswers makes the metrics of answers of a kind.
func (h *HTTP) addAnswers(kind answerKind) *answerMetrics {
	code := other
	if kind.status != 0 {
		code = strconv.Itoa(kind.status)
	}
	return h.answers.update(func(answers map[answerKind]*answerMetrics) {
		answers[kind] = &answerMetrics{h.requests.WithLabelValues(kind.method, kind.path, code), h.durations.WithLabelValues(kind.method, kind.path)}
	})[kind]
}

// Requests are the results of all requests of one kind so far.
type Requests struct {
	// Count is how many were answered, Failed how many of them with a status of 500 or more.
	Count, Failed uint64
	// Buckets counts requests by duration: above the bound of the bucket before, up to
	// durationBuckets[i]. Longer requests are in none.
	Buckets [len(durationBuckets)]uint64
}

// KeyRequests returns the results of requests for keys, by whether they read or write.
func (h *HTTP) KeyRequests() (reads, writes Requests) {
	timed := make(map[prometheus.Observer]bool)
	for kind, of := range h.answers.all() {
		if kind.path != keyPath && kind.path != valuePath {
			continue
		}
		into := &writes
		if kind.method == http.MethodGet || kind.method == http.MethodHead {
			into = &reads
		}
		var m dto.Metric
		if err := of.count.Write(&m); err == nil && kind.status >= http.StatusInternalServerError { // it never fails for a counter
			into.Failed += uint64(m.GetCounter().GetValue())
		}
		if !timed[of.duration] {
			timed[of.duration] = true
			into.addDurations(of.duration)
		}
	}
	return reads, writes
}

// addDurations adds the requests that a histogram has timed.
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

// Since returns the requests after before, which is an earlier r.
func (r Requests) Since(before Requests) Requests {
	r.Count -= before.Count
	r.Failed -= before.Failed
	for i := range r.Buckets {
		r.Buckets[i] -= before.Buckets[i]
	}
	return r
}

// Quantile returns the time in seconds within which a share q, from 0 to 1, of the requests was
// answered. It returns 0 if there were none, and the highest bound if the time is above it. It
// takes the requests in a bucket as spread evenly.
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

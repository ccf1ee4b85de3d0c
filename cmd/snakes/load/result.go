package load

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Latencies are kept in microseconds with three significant digits, up to maxLatency.
const (
	unit       = time.Microsecond
	maxLatency = 2 * time.Minute
)

// Result holds the measurements of a window. The zero Result is an empty window.
type Result struct {
	// Elapsed is the length of the window.
	Elapsed time.Duration
	// Failed counts failures by reason: a status such as "503", "timeout" or "connection".
	Failed map[string]uint64
	// Example is the message of one failure, or empty. It may contain untrusted text from a server.
	Example string

	latencies map[string]*hdrhistogram.Histogram // by failure reason; "" for successes
}

// Requests returns how many requests succeeded.
func (r Result) Requests() uint64 {
	if r.latencies[""] == nil {
		return 0
	}
	return uint64(r.latencies[""].TotalCount())
}

// Failures returns how many requests failed.
func (r Result) Failures() uint64 {
	var n uint64
	for _, count := range r.Failed {
		n += count
	}
	return n
}

// Throughput returns the number of successful requests per second, or 0 if no time has elapsed.
func (r Result) Throughput() float64 {
	if r.Elapsed <= 0 {
		return 0
	}
	return float64(r.Requests()) / r.Elapsed.Seconds()
}

// Quantile returns the q-quantile, from 0 to 1, of the latency of successful requests. Its error is
// at most 0.1%. It is 0 if no request succeeded.
func (r Result) Quantile(q float64) time.Duration { return r.FailureQuantile("", q) }

// FailureQuantile is Quantile for the requests that failed for reason, which is a key of Failed.
func (r Result) FailureQuantile(reason string, q float64) time.Duration {
	h := r.latencies[reason]
	if h == nil {
		return 0
	}
	return time.Duration(h.ValueAtQuantile(q*100)) * unit
}

// Max returns the longest latency.
func (r Result) Max() time.Duration { return r.Quantile(1) }

// Reasons summarizes the failures, most frequent first, as in "12 x 503, 1 x timeout". It is empty
// if there are none.
func (r Result) Reasons() string {
	reasons := slices.SortedFunc(maps.Keys(r.Failed), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.Failed[b], r.Failed[a]), strings.Compare(a, b))
	})
	for i, reason := range reasons {
		reasons[i] = strconv.FormatUint(r.Failed[reason], 10) + " x " + reason
	}
	return strings.Join(reasons, ", ")
}

// Add merges other into r, as if the windows were consecutive.
func (r *Result) Add(other Result) {
	r.Elapsed += other.Elapsed
	r.Example = cmp.Or(r.Example, other.Example)
	for reason, latencies := range other.latencies {
		r.latenciesOf(reason).Merge(latencies) // the ranges match, so nothing is dropped
		if reason != "" {
			r.Failed[reason] += other.Failed[reason]
		}
	}
}

func (r *Result) latenciesOf(reason string) *hdrhistogram.Histogram {
	if r.latencies == nil {
		r.latencies = make(map[string]*hdrhistogram.Histogram)
		r.Failed = make(map[string]uint64)
	}
	if r.latencies[reason] == nil {
		r.latencies[reason] = hdrhistogram.New(1, int64(maxLatency/unit), 3)
	}
	return r.latencies[reason]
}

// recordLatency records one request. reason classifies err, and is empty if err is nil.
func (r *Result) recordLatency(took time.Duration, err error, reason string) {
	_ = r.latenciesOf(reason).RecordValue(int64(min(max(took, unit), maxLatency) / unit)) // clamped to the range
	if err != nil {
		r.Failed[reason]++
		r.Example = cmp.Or(r.Example, err.Error())
	}
}

// reasonOf classifies err for Result.Failed. classify is Config.Reason.
func reasonOf(err error, classify func(status int, body []byte) string) string {
	if err == nil {
		return ""
	}
	if failure, ok := errors.AsType[*statusError](err); ok {
		if classify != nil {
			return classify(failure.status, failure.body)
		}
		return strconv.Itoa(failure.status)
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return "timeout"
	}
	return "connection"
}

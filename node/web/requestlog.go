package web

import (
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/requestlog"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/token"
)

func (m *Mux) logRequest(w *Response, r *http.Request, started time.Time) {
	took := time.Since(started)
	if !IsPeer(r) {
		m.countClient(w)
	}
	level := m.countRequest(r.Method, w.Pattern, w.status, took, w.Quiet)
	if level == hclog.NoLevel {
		return
	}
	facts := []any{"method", r.Method, "status", w.status, "bytes", w.bytes, "duration", took, "request_id", w.ID}
	facts = requestlog.AppendTokenName(facts, w.Grant)
	if m.Log.IsDebug() { // keys may be private
		facts = append(facts, "path", Path(r))
	}
	if w.Err != nil {
		facts = append(facts, "error", w.Err)
	}
	m.Log.Log(level, "request", facts...)
}

// countClient counts a client's request under its token. Requests that succeed without a token, such as
// health checks, are left out if the node has tokens. A missing key and a failed precondition are
// results, not errors.
func (m *Mux) countClient(w *Response) {
	if w.Grant.Role == token.None && w.status != http.StatusUnauthorized {
		return
	}
	traffic := metrics.Traffic{Requests: 1}
	if w.status >= http.StatusBadRequest && w.status != http.StatusNotFound && w.status != http.StatusPreconditionFailed {
		traffic.Errors = 1
	}
	m.Metrics.Applications.CountToken(w.Grant, metrics.ProtocolHTTP, traffic)
}

// countRequest counts a request that was answered, and returns the level at which to log it, or
// hclog.NoLevel. If it is quiet, it gets no warning for a 5xx other than 500, or for being slow.
func (m *Mux) countRequest(method, pattern string, status int, took time.Duration, quiet bool) hclog.Level {
	if status != http.StatusSwitchingProtocols { // what comes after Hijack is counted by Observe
		m.Requests.Observe(method, pattern, status, took)
	}
	level := hclog.Debug
	switch {
	case status == http.StatusInternalServerError:
		level = hclog.Error
	case quiet:
	case status > http.StatusInternalServerError, took > requestlog.SlowRequest && m.slowLines.Allow(time.Now()):
		level = hclog.Warn
	}
	// The null logger has NoLevel.
	if least := m.Log.GetLevel(); least == hclog.NoLevel || level < least {
		return hclog.NoLevel
	}
	return level
}

// requestID returns the request id that the client sent, if it can stand in a log, or a new one.
func requestID(h http.Header) string {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:/+="
	if ids := h["X-Request-Id"]; len(ids) == 1 && 0 < len(ids[0]) && len(ids[0]) <= 128 && strings.TrimLeft(ids[0], allowed) == "" {
		return ids[0]
	}
	return strconv.FormatUint(rand.Uint64()|1<<63, 16)
}

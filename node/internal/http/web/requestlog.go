package web

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/token"
)

func (m *Mux) logRequest(w *Response, r *http.Request, started time.Time) {
	took := time.Since(started)
	if !IsPeer(r) && !w.IsCounted {
		m.countClient(w)
	}
	latency := took
	if w.IsWaiting {
		latency = metrics.Untimed
	}
	level := m.countRequest(r.Method, w.Pattern, w.status, latency, w.Quiet)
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

// countClient counts a client's request under its token. Requests that succeed without a token,
// such as health checks, are left out if the node has tokens. A missing key, a failed
// precondition and a held lock are results, not errors.
func (m *Mux) countClient(w *Response) {
	if w.Grant.Role == token.None && w.status != http.StatusUnauthorized {
		return
	}
	traffic := metrics.Traffic{Requests: 1}
	isResult := w.status == http.StatusNotFound || w.status == http.StatusPreconditionFailed ||
		errors.Is(w.Err, errkind.ErrLockHeld)
	if w.status >= http.StatusBadRequest && !isResult {
		traffic.Errors = 1
	}
	m.Metrics.Applications.CountToken(w.Grant, metrics.ProtocolHTTP, traffic)
}

// countRequest counts a finished request, and returns the level at which to log it, or
// hclog.NoLevel. quiet suppresses the warning for a slow request or a status above 500.
func (m *Mux) countRequest(method, pattern string, status int, took time.Duration, quiet bool) hclog.Level {
	if status != http.StatusSwitchingProtocols { // Response.Observe counts the requests after Hijack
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

// requestID returns the client's request id if it is safe to log, and a random one otherwise.
func requestID(h http.Header) string {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:/+="
	ids := h["X-Request-Id"]
	if len(ids) == 1 && ids[0] != "" && len(ids[0]) <= 128 && strings.TrimLeft(ids[0], allowed) == "" {
		return ids[0]
	}
	return strconv.FormatUint(rand.Uint64()|1<<63, 16)
}

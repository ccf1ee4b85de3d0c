package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// statusLog records the statuses that a handler writes.
type statusLog struct {
	http.ResponseWriter
	statuses []int
}

func (l *statusLog) WriteHeader(status int) { l.statuses = append(l.statuses, status) }

func TestProgressReporterNeedsAClientAndProxiesThatSupportIt(t *testing.T) {
	for _, row := range []struct {
		prefer, expect string
		want           int
	}{
		{"processing", "100-continue", 1},
		{"processing", "", 0},
		{"", "100-continue", 0},
	} {
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header = http.Header{"Prefer": {row.prefer}, "Expect": {row.expect}}
		log := new(statusLog)
		w := &Response{ResponseWriter: log}
		w.ProgressReporter(r)()
		if len(log.statuses) != row.want || w.status != 0 {
			t.Errorf("%+v: got the interim responses %v and the final status %d", row, log.statuses, w.status)
		}
	}
}

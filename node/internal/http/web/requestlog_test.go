package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

func TestRequestsAreLoggedAndCountedUnderTheTokenName(t *testing.T) {
	var logged strings.Builder
	m := NewMux(Config{Log: hclog.New(&hclog.LoggerOptions{Output: &logged})})
	for _, err := range []error{nil, replication.ErrNotFound, errkind.ErrPrecondition, errkind.ErrForbidden, replication.ErrNotReady} {
		m.Respond(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/key", nil), func(w *Response, _ *http.Request) error {
			w.Grant = token.Grant{Role: token.Read, Name: "shop"}
			return err
		})
	}
	if got, want := m.Metrics.Applications.Total(metrics.ProtocolHTTP), (metrics.Traffic{Requests: 5, Errors: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := logged.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "token=shop") {
		t.Errorf("want one warning with the name of the token, got\n%s", got)
	}
}

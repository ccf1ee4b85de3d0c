package api

import (
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
)

func TestMetricsAreTextAndTakeNoParameters(t *testing.T) {
	config, _ := fakes()
	n := start(t, config)
	a := n.Request("GET", "/-/metrics", "")
	if a.StatusCode != 200 || a.Header.Get("Content-Type") != metrics.ContentType || !strings.Contains(a.Text, "# TYPE snakes_http_requests_total counter") {
		t.Errorf("got %d %s %.100q, want 200 and metrics", a.StatusCode, a.Header.Get("Content-Type"), a.Text)
	}
	if a := n.Request("GET", "/-/metrics?x=1", ""); a.StatusCode != 400 {
		t.Errorf("with a parameter: got %d, want 400", a.StatusCode)
	}
	if a := n.Request("PUT", "/metrics", "a key like others"); a.StatusCode == 404 {
		t.Errorf("the key metrics: got %d", a.StatusCode)
	}
}

func TestEachRouteIsCountedUnderItsOwnPath(t *testing.T) {
	counted := metrics.New("")
	n := webtest.Start(t, web.NewServer(web.NewMux(web.Config{
		Metrics: counted, Guard: func(*web.Response, *http.Request) error { return errkind.ErrForbidden },
	}, new(API).Routes), nil).Server, nil)
	for i := range routes {
		r := &routes[i]
		n.Request(http.MethodGet, r.example(), "")
		var text strings.Builder
		if err := counted.Write(&text); err != nil {
			t.Fatal(err)
		}
		if want := `snakes_http_requests_total{code="403",method="GET",path="` + r.Path + `"}`; !strings.Contains(text.String(), want) {
			t.Errorf("%s is missing after a request for %s", want, r.example())
		}
	}
}

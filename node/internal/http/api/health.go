package api

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/health/status"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

func (a *API) getHealthy(w *web.Response, _ *http.Request, _ arguments) error { return sendHealthy(w) }

func sendHealthy(w *web.Response) error {
	return w.Send(http.StatusOK, web.PlainText, []byte("healthy\n"))
}

// getReady reports readiness in plain text, for operators and load balancers. Load balancers poll
// frequently, so a 503 from this endpoint is not logged as a failure.
func (a *API) getReady(w *web.Response, r *http.Request, _ arguments) error {
	checks := a.Status.Checks()
	if !slices.ContainsFunc(checks, func(c status.Check) bool { return c.Err != nil }) {
		a.Status.Probes.NotePassed()
	}
	return a.sendReadiness(w, checks, a.Status.Remarks(), a.Status.DescribeLinkProblems)
}

// sendReadiness responds with 200 if all checks pass, and otherwise with 503. The body has one line
// per check and remark. If a check fails, it also has the lines from explain.
func (g *Guard) sendReadiness(w *web.Response, checks []status.Check, remarks []string, explain func() []string) error {
	code := http.StatusOK
	var text strings.Builder
	for _, check := range checks {
		if check.Err == nil {
			fmt.Fprintf(&text, "[+] %s\n", check.Name)
			continue
		}
		code = http.StatusServiceUnavailable
		fmt.Fprintf(&text, "[-] %s: %v\n", check.Name, check.Err)
	}
	if g.Exposed {
		remarks = append(remarks, "INSECURE: anyone who can reach this node can read and write all data")
	}
	if code != http.StatusOK {
		remarks = append(remarks, explain()...)
		w.Quiet = true
		w.Header().Set("Retry-After", "1")
	}
	for _, remark := range remarks {
		fmt.Fprintf(&text, "[!] %s\n", remark)
	}
	return w.Send(code, web.PlainText, []byte(text.String()))
}

// RoutesWithoutCluster returns the health routes of a node that is not running as part of a
// cluster. They report the node as healthy but not ready, with fails as the result of the named
// check.
func (g *Guard) RoutesWithoutCluster(name string, fails func() error) func(web.HandleFunc) {
	return func(route web.HandleFunc) {
		route("/-/healthy", token.None, func(w *web.Response, _ *http.Request) error {
			return sendHealthy(w)
		}, http.MethodGet, http.MethodHead)
		route("/-/ready", token.None, func(w *web.Response, r *http.Request) error {
			return g.sendReadiness(w, []status.Check{{Name: name, Err: fails()}}, nil, func() []string { return nil })
		}, http.MethodGet, http.MethodHead)
	}
}

func (a *API) getMetrics(w *web.Response, r *http.Request, _ arguments) error {
	var text bytes.Buffer
	if err := a.Metrics.WriteFor(&text, a.policy.Grant); err != nil {
		return err
	}
	return w.Send(http.StatusOK, metrics.ContentType, text.Bytes())
}

package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// wantCrashReport checks the view and a metric of a node, which must be ready.
func (r *running) wantCrashReport(t *testing.T, want client.Members, metric string) {
	t.Helper()
	nodetest.Await(t, "a ready node", func() bool { return r.status.Ready() == nil })
	if got := r.status.View(); got.RecentCrashes != want.RecentCrashes || got.RecentPanic != want.RecentPanic {
		t.Errorf("got %d crashes and panic=%t, want %d and %t", got.RecentCrashes, got.RecentPanic, want.RecentCrashes, want.RecentPanic)
	}
	if !strings.Contains(r.Ask(t, http.MethodGet, "/-/metrics", ""), "\n"+metric+"\n") {
		t.Errorf("the metrics lack %s", metric)
	}
}

func TestCrashesAreReportedAndGracefulRestartsAreNot(t *testing.T) {
	t.Parallel()
	cfg := Config{Data: t.TempDir()}
	run(t, cfg).Stop(t)()
	n := run(t, cfg)
	n.wantCrashReport(t, client.Members{}, "snakes_recent_crashes 0")
	for range 3 {
		n.recordStop = nil // a killed process does not reach that step
		n.Stop(t)()
		n = run(t, cfg)
	}
	n.wantCrashReport(t, client.Members{RecentCrashes: 3}, "snakes_recent_crashes 3")
}

func TestPanicsOfRequestsAndTransactionsAreReported(t *testing.T) {
	t.Parallel()
	opened, err := Open(Config{Data: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	opened.http.mux.Guard = func(w *web.Response, r *http.Request) error {
		if r.URL.Path == "/panic" {
			panic("in a handler")
		}
		return opened.checkRequest(w, r)
	}
	n := started(t, opened)
	n.createDatabase(t, head.Settings{})
	n.wantCrashReport(t, client.Members{}, "snakes_panics_total 0")
	n.Ask(t, http.MethodGet, "/panic", "")
	n.wantCrashReport(t, client.Members{RecentPanic: true}, "snakes_panics_total 1")
	for range 2 {
		if n.databases.Engine.Do(t.Context(), 9, func(*engine.Tx) error { panic("in a transaction") }) == nil {
			t.Error("the transaction has succeeded")
		}
	}
	n.wantCrashReport(t, client.Members{RecentPanic: true}, "snakes_panics_total 3")
}

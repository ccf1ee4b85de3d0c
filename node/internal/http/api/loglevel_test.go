package api

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/http/web/webtest"
)

func TestTheLogLevelIsChangedWhileTheNodeRuns(t *testing.T) {
	config, _ := fakes()
	out, log := webtest.Log(hclog.Info)
	config.Log = log.Named("http")
	n := start(t, config)
	if a := n.Request("GET", "/-/log-level", ""); a.StatusCode != 200 || a.Text != "info\n" {
		t.Errorf("got %d %q, want 200 and info", a.StatusCode, a.Text)
	}
	for body, want := range map[string]int{"loud": 400, "": 400, "off": 400, strings.Repeat("x", 100): 413} {
		if a := n.Request("PUT", "/-/log-level", body); a.StatusCode != want {
			t.Errorf("%.10q: got %d, want %d", body, a.StatusCode, want)
		}
	}
	out.Take(t)
	if a := n.Request("PUT", "/-/log-level", "Debug\n"); a.StatusCode != 204 {
		t.Fatalf("got %d %s, want 204", a.StatusCode, a.Text)
	}
	if !log.IsDebug() {
		t.Error("the loggers of other packages do not follow")
	}
	if got := out.Take(t); len(got) == 0 || got[0]["@message"] != "log level changed" || got[0]["level"] != "debug" || got[0]["before"] != "info" {
		t.Errorf("got %v, want the change", got)
	}
	if a := n.Request("GET", "/-/log-level", ""); a.Text != "debug\n" {
		t.Errorf("got %q, want debug", a.Text)
	}
	if a := n.Request("POST", "/-/log-level", "info"); a.StatusCode != 405 {
		t.Errorf("POST: got %d, want 405", a.StatusCode)
	}
}

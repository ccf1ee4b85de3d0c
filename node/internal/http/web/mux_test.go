package web

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/replication"
)

func TestEveryAnswerHasARequestID(t *testing.T) {
	n := start(t, new(shelf), Config{})
	for _, path := range []string{"/foo", "/foo?x", "/-/nothing", "/-/members"} {
		first, second := n.Request("GET", path, ""), n.Request("GET", path, "")
		if a, b := first.Header.Get("X-Request-Id"), second.Header.Get("X-Request-Id"); len(a) != 16 || len(b) != 16 || a == b {
			t.Errorf("GET %s twice: got request ids %q and %q, want two of 16 digits", path, a, b)
		}
	}
	for sent, kept := range map[string]bool{
		"abc-DEF_1.2:3": true, strings.Repeat("x", 128): true, strings.Repeat("x", 129): false, "a b": false, `a"b`: false, "\u00e4": false,
	} {
		got := n.Request("GET", "/foo", "", "X-Request-Id", sent).Header.Get("X-Request-Id")
		if (got == sent) != kept {
			t.Errorf("request id %q: got %q, want it kept: %v", sent, got, kept)
		}
	}
}

func TestAPanicAnswers500AndIsLogged(t *testing.T) {
	s := &shelf{get: func(string) (string, error) { panic("secret") }}
	log, logger := webtest.Log(hclog.Error)
	n := start(t, s, Config{Log: logger})
	a := n.Request("GET", "/foo", "")
	if a.StatusCode != 500 || a.Code(t) != "internal" || strings.Contains(a.Text, "secret") || strings.Contains(a.Text, ".go:") {
		t.Errorf("got %d %s, want 500 internal and no word of the panic", a.StatusCode, a.Text)
	}
	got := log.Take(t)
	if len(got) == 0 || got[0]["panic"] != "secret" || got[0]["request_id"] != a.Header.Get("X-Request-Id") {
		t.Errorf("log: got %v, want the panic and the request id", got)
	}

	s.get = func(string) (string, error) {
		return "", &replication.PanicError{Value: "in an update", Stack: []byte("update.go")}
	}
	n.Request("GET", "/foo", "")
	if got := log.Take(t); !slices.ContainsFunc(got, func(line map[string]any) bool { return line["stack"] == "update.go" }) {
		t.Errorf("log: got %v, want the stack of the panic that the coordinator has recovered from", got)
	}

	s.get = func(string) (string, error) { panic(http.ErrAbortHandler) }
	c := n.Dial()
	c.Send("GET /foo HTTP/1.1\r\nHost: x\r\n\r\n")
	if _, err := c.Reader.ReadByte(); err != io.EOF {
		t.Errorf("aborted: got %v, want the connection closed without an answer", err)
	}
}

// The client must not take a partial response for a complete one.
func TestAPanicWithinAnAnswerCutsIt(t *testing.T) {
	site := new(shelf).site(Config{})
	w := &Response{ResponseWriter: httptest.NewRecorder()}
	defer func() {
		if got := recover(); got != http.ErrAbortHandler {
			t.Errorf("got %v, want the connection to be aborted", got)
		}
	}()
	defer site.finishRequest(w, httptest.NewRequest("GET", "/foo", nil), time.Now())
	w.WriteHeader(200)
	panic("secret")
}

func TestRequestsAreLoggedOnceByTheirWeight(t *testing.T) {
	var fails error
	s := &shelf{get: func(string) (string, error) { return "12345", fails }}
	untyped := errors.New("open /data/x: no such file")
	for _, row := range []struct {
		path  string
		fails error
		level hclog.Level // of the logger
		want  string      // level of the line, empty for none
		shows bool        // path
	}{
		{"/foo", nil, hclog.Debug, "debug", true},
		{"/foo", nil, hclog.Info, "", false},
		{"/foo", replication.ErrNotFound, hclog.Debug, "debug", true},
		{"/foo", replication.ErrNotFound, hclog.Info, "", false},
		{"/foo", replication.ErrNotReady, hclog.Info, "warn", false},
		{"/foo", replication.ErrNotReady, hclog.Debug, "warn", true},
		{"/foo", replication.ErrNotReady, hclog.Error, "", false},
		{"/foo", untyped, hclog.Error, "error", false},
		{"/foo", untyped, hclog.Off, "", false},
		{"/-/busy", nil, hclog.Info, "", false},
		{"/-/busy", nil, hclog.Debug, "debug", true},
	} {
		t.Run(fmt.Sprint(row.path, " ", row.fails, " at ", row.level), func(t *testing.T) {
			log, logger := webtest.Log(row.level)
			fails = row.fails
			n := start(t, s, Config{Log: logger})
			a := n.Request("GET", row.path, "")
			var got []map[string]any
			for _, line := range log.Take(t) {
				if line["request_id"] == a.Header.Get("X-Request-Id") {
					got = append(got, line)
				}
			}
			if row.want == "" {
				if len(got) != 0 {
					t.Errorf("got %v, want no line", got)
				}
				return
			}
			if len(got) != 1 || got[0]["@level"] != row.want || got[0]["@message"] != "request" || got[0]["status"] != float64(a.StatusCode) {
				t.Fatalf("got %v, want one line at %s", got, row.want)
			}
			if _, shows := got[0]["path"]; shows != row.shows {
				t.Errorf("got %v, want the path shown: %v", got[0], row.shows)
			}
			if row.fails != nil && !strings.Contains(fmt.Sprint(got[0]["error"]), row.fails.Error()) {
				t.Errorf("got %v, want the error %q", got[0], row.fails)
			}
		})
	}
}

func TestHeadersBeyondTheLimitAreRefused(t *testing.T) {
	webtest.Parallel(t)
	n := start(t, new(shelf), Config{})
	if a := n.Raw("GET /foo HTTP/1.1", "X-Large: "+strings.Repeat("x", 2*wire.MaxHeader)); a.StatusCode != 431 {
		t.Errorf("got %d, want 431", a.StatusCode)
	}
}

func TestManySmallHeadersWithinTheLimitAreAccepted(t *testing.T) {
	webtest.Parallel(t)
	n := start(t, new(shelf), Config{})
	const line = "A: b"
	want := n.Raw("GET /foo HTTP/1.1").StatusCode
	headers := slices.Repeat([]string{line}, (wire.MaxHeader-100)/len(line+"\r\n"))
	if a := n.Raw("GET /foo HTTP/1.1", headers...); a.StatusCode != want {
		t.Errorf("got %d with %d headers, want %d", a.StatusCode, len(headers), want)
	}
}

func TestSlowRequestsAreWarnedOf(t *testing.T) {
	out, log := webtest.Log(hclog.Info)
	site := new(shelf).site(Config{Log: log})
	for _, row := range []struct {
		took  time.Duration
		quiet bool
		want  int
	}{{requestlog.SlowRequest + time.Second, false, 1}, {requestlog.SlowRequest + time.Second, true, 0}, {requestlog.SlowRequest / 2, false, 0}} {
		site.logRequest(&Response{status: 200, Quiet: row.quiet}, httptest.NewRequest("GET", "/foo", nil), time.Now().Add(-row.took))
		if got := out.Take(t); len(got) != row.want || row.want == 1 && (got[0]["@level"] != "warn" || got[0]["path"] != nil) {
			t.Errorf("%v, quiet: %t: got %v, want %d lines without the path", row.took, row.quiet, got, row.want)
		}
	}
}

func TestRequestsAreNotLoggedWhereTheLogIsOff(t *testing.T) {
	site := new(shelf).site(Config{Log: hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: new(bytes.Buffer)})})
	r, w := httptest.NewRequest("GET", "/foo", nil), &Response{ResponseWriter: httptest.NewRecorder(), status: 200}
	started := time.Now()
	if got := testing.AllocsPerRun(100, func() { site.logRequest(w, r, started) }); got != 0 {
		t.Errorf("a request that is not logged costs %v allocations, want none", got)
	}
}

func TestNoPathOfAClientIsALabelOfAMetric(t *testing.T) {
	counted := metrics.New("")
	n := start(t, new(shelf), Config{Metrics: counted})
	for _, path := range []string{"/secret1", "/a/secret2", "//secret3", "/-/secret4", "/-/secret5/x", "/-/ready/secret6", "/-"} {
		n.Request("GET", path, "")
	}
	n.Request("PATCH", "/secret7", "")
	n.Raw("OPTIONS * HTTP/1.1")
	var text strings.Builder
	if err := counted.Write(&text); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(text.String(), "secret") {
		t.Errorf("got a label that a client chose:\n%s", text.String())
	}
	for _, want := range []string{
		`{code="200",method="GET",path="/{key}"} 4`, `{code="404",method="GET",path="other"} 3`,
		`{code="405",method="other",path="/{key}"} 1`, `{code="404",method="other",path="other"} 1`,
	} {
		if !strings.Contains(text.String(), "snakes_http_requests_total"+want) {
			t.Errorf("%s is missing; got:\n%s", want, text.String())
		}
	}
}

package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
)

func problem(w http.ResponseWriter, status int, body string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprint(w, body)
}

func getError(t *testing.T, h http.HandlerFunc) *client.Error {
	t.Helper()
	_, _, err := newClient(t, serve(t, h)).Get(t.Context(), "foo", client.Default)
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		t.Fatalf("got error %v, want an *Error", err)
	}
	return e
}

func TestProblemsAreDecoded(t *testing.T) {
	const body = `{"type":"urn:snakes:error:quorum","title":"Quorum not met","status":503,"detail":"This needs 2.","node":"a",` +
		`"request_id":"r1","need":2,"alive":1,"known":3,"acks":1,"written":%s}` + "\n"
	for written, want := range map[string]client.Written{`false`: client.WrittenNo, `"unknown"`: client.WrittenUnknown, `null`: "", `true`: ""} {
		text := fmt.Sprintf(body, written)
		got := getError(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Snakes-Acks", "1/3; missing=b,c")
			problem(w, 503, text)
		})
		wantError := &client.Error{
			Status: 503, Code: "quorum", Title: "Quorum not met", Detail: "This needs 2.", Node: "a", RequestID: "r1",
			Need: 2, Alive: 1, Known: 3, Acks: 1, Written: want, Body: []byte(text),
		}
		if diff := cmp.Diff(wantError, got); diff != "" {
			t.Errorf("written %s (-want +got):\n%s", written, diff)
		}
		if got, want := got.Error(), "quorum not met: This needs 2. (node a, request r1)"; got != want {
			t.Errorf("got text %q, want %q", got, want)
		}
	}
}

func TestReceiptIsReturnedWithErrors(t *testing.T) {
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Snakes-Acks", "1/3; missing=b,c")
		problem(w, 503, `{"type":"urn:snakes:error:quorum"}`)
	}))
	want := client.Receipt{Node: "a", Acks: 1, N: 3, Missing: []string{"b", "c"}}
	_, got, _ := c.Get(t.Context(), "foo", client.Default)
	put, _ := c.Put(t.Context(), "foo", client.Value{}, client.Default)
	if diff := cmp.Diff([]client.Receipt{want, want}, []client.Receipt{got, put}); diff != "" {
		t.Errorf("receipts (-want +got):\n%s", diff)
	}
}

func TestErrorCodesMatchSentinelErrors(t *testing.T) {
	all := []error{
		client.ErrBadRequest, client.ErrNotFound, client.ErrPrecondition, client.ErrTooLarge, client.ErrQuorum,
		client.ErrNotReady, client.ErrDiskFull, client.ErrUnreachable, client.ErrNotSnakes,
		client.ErrUnauthorized, client.ErrForbidden, client.ErrConflict, client.ErrMaybeExecuted,
	}
	for _, test := range []struct {
		status int
		code   string
		want   error
	}{
		{400, "bad-key", client.ErrBadRequest},
		{400, "bad-parameter", client.ErrBadRequest},
		{400, "bad-header", client.ErrBadRequest},
		{401, "unauthorized", client.ErrUnauthorized},
		{403, "forbidden", client.ErrForbidden},
		{404, "not-found", client.ErrNotFound},
		{409, "conflict", client.ErrConflict},
		{409, "needs-force", client.ErrConflict},
		{409, "shared-keys", client.ErrConflict},
		{412, "precondition-failed", client.ErrPrecondition},
		{413, "too-large", client.ErrTooLarge},
		{503, "quorum", client.ErrQuorum},
		{503, "not-ready", client.ErrNotReady},
		{503, "overloaded", client.ErrNotReady},
		{507, "disk-full", client.ErrDiskFull},
		{500, "internal", nil},
		{418, "from-a-later-release", nil},
	} {
		e := getError(t, func(w http.ResponseWriter, r *http.Request) {
			problem(w, test.status, `{"type":"urn:snakes:error:`+test.code+`"}`)
		})
		if e.Status != test.status || e.Code != test.code {
			t.Errorf("%s: got status %d, code %q", test.code, e.Status, e.Code)
		}
		for _, sentinel := range all {
			if got, want := errors.Is(e, sentinel), sentinel == test.want; got != want {
				t.Errorf("%s: errors.Is(err, %q) is %v", test.code, sentinel, got)
			}
		}
	}
}

func TestInvalidResponsesReturnErrNotSnakes(t *testing.T) {
	typed := func(status int, contentType, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", contentType)
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		}
	}
	const json = "application/problem+json"
	for name, h := range map[string]http.HandlerFunc{
		"another 404":             typed(404, "text/html", "<h1>not found"),
		"a gateway's 503":         typed(503, "text/plain", "no healthy upstream"),
		"problem that is no JSON": typed(404, json, "nope"),
		"problem of others":       typed(404, json, `{"type":"about:blank"}`),
		"problem without code":    typed(404, json, `{"type":"urn:snakes:error:"}`),
		"problem of other shape":  typed(404, json, `{"type":["urn:snakes:error:not-found"]}`),
		"JSON of another type":    typed(404, "application/json", `{"type":"urn:snakes:error:not-found"}`),
		"no status of the API":    typed(299, "text/plain", "bar"),
		"strange content type":    typed(404, ";;", "nope"),
		"success without content": typed(204, "", ""),
	} {
		e := getError(t, h)
		if !errors.Is(e, client.ErrNotSnakes) || errors.Is(e, client.ErrNotFound) || errors.Is(e, client.ErrNotReady) {
			t.Errorf("%s: got error %v, want ErrNotSnakes alone", name, e)
		}
		if !strings.Contains(e.Error(), fmt.Sprint(e.Status)) {
			t.Errorf("%s: got text %q, want it to tell the status", name, e)
		}
	}
}

func TestOtherWebServersReturnErrNotSnakes(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(accept))
	t.Cleanup(s.Close)
	c := newClient(t, s.URL)
	for verb, call := range calls {
		if err := call(t.Context(), c, "foo"); !errors.Is(err, client.ErrNotSnakes) {
			t.Errorf("%s: got error %v, want ErrNotSnakes", verb, err)
		}
	}
	if _, err := c.Raw(t.Context(), "/-/members?format=text"); !errors.Is(err, client.ErrNotSnakes) {
		t.Errorf("raw: got error %v, want ErrNotSnakes", err)
	}
}

// A node with TLS responds to plain HTTP like any net/http server.
func TestPlainHTTPToATLSServerSuggestsHTTPS(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(accept))
	t.Cleanup(s.Close)
	_, err := newClient(t, "http://"+s.Listener.Addr().String()).Members(t.Context())
	if text := fmt.Sprint(err); !strings.Contains(text, "use https://") || strings.Contains(text, client.ErrNotSnakes.Error()) {
		t.Errorf("got %q, want the advice to use https:// alone", text)
	}
}

func TestMembersRejectsInvalidJSON(t *testing.T) {
	for _, body := range []string{"", "<html>", "[]", `{"known":"three"}`, `{"known":3`} {
		c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, body) }))
		members, err := c.Members(t.Context())
		if !errors.Is(err, client.ErrNotSnakes) || members.Known != 0 {
			t.Errorf("body %q: got %+v, error %v; want ErrNotSnakes and nothing", body, members, err)
		}
	}
}

func TestErrorsContainNoControlCharacters(t *testing.T) {
	e := getError(t, func(w http.ResponseWriter, r *http.Request) {
		problem(w, 500, `{"type":"urn:snakes:error:internal","title":"\u001b[2J","detail":"a\nb\u0007\u202ec","node":"n\r"}`)
	})
	text := getError(t, func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "\x1b[31mred\xff"+strings.Repeat("x", 1<<20), 500)
	})
	for _, e := range []*client.Error{e, text} {
		if text := e.Error() + e.Title + e.Detail + e.Node; strings.ContainsAny(text, "\x1b\n\r\a\u202e") || !utf8.ValidString(text) {
			t.Errorf("got text %q", e)
		}
	}
	if len(text.Detail) > 200 || len(text.Body) > 64<<10 {
		t.Errorf("got %d bytes of detail and %d of body from an answer of a MiB", len(text.Detail), len(text.Body))
	}
}

// Errors from a proxy must name the proxy, so that users do not debug the wrong server.
func TestErrorsNameTheProxy(t *testing.T) {
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			http.Error(w, "who are you?", http.StatusForbidden)
		}
	}))
	t.Cleanup(gateway.Close)
	for _, proxy := range []string{gateway.URL, refusing(t)} {
		transport := &http.Transport{Proxy: func(*http.Request) (*url.URL, error) { return url.Parse(proxy) }}
		t.Cleanup(transport.CloseIdleConnections)
		c := configured(t, client.Config{Servers: []string{"http://node.example"}, HTTPClient: &http.Client{Transport: transport}})
		for verb, call := range calls {
			if err := call(t.Context(), c, "foo"); err == nil || !strings.Contains(err.Error(), "through the proxy "+proxy) {
				t.Errorf("%s: got %v, want it to name the proxy %s", verb, err, proxy)
			}
		}
	}
}

func TestTokenMayEndWithANewline(t *testing.T) {
	server := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer a-token-from-a-file" {
			t.Errorf("got %q", got)
		}
	})
	c := configured(t, client.Config{Servers: []string{server}, Token: "a-token-from-a-file\r\n"})
	if _, _, err := c.Get(t.Context(), "foo", client.Default); err != nil {
		t.Error(err)
	}
	if _, err := client.New(client.Config{Token: "two\nlines"}); err == nil || !strings.Contains(err.Error(), "newline") {
		t.Errorf("two lines: got %v, want an error that says so", err)
	}
}

func TestErrMaybeExecutedMatchesWritesWithUnknownOutcome(t *testing.T) {
	t.Parallel()
	responding := func(status int, body string) string {
		return serve(t, func(w http.ResponseWriter, _ *http.Request) { problem(w, status, body) })
	}
	failing := func(status int, code, written string) string {
		return responding(status, `{"type":"urn:snakes:error:`+code+`","written":`+written+`}`)
	}
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer gateway.Close()
	notReady := failing(503, "not-ready", "null")
	for name, test := range map[string]struct {
		servers []string
		want    bool
	}{
		"connection refused":     {[]string{refusing(t)}, false},
		"not ready":              {[]string{notReady}, false},
		"conflict":               {[]string{failing(409, "conflict", "null")}, false},
		"no member stored it":    {[]string{failing(503, "quorum", "false")}, false},
		"response lost":          {[]string{hangingUp(t)}, true},
		"too few members":        {[]string{failing(503, "quorum", `"unknown"`)}, true},
		"internal error":         {[]string{failing(500, "internal", "null")}, true},
		"gateway error":          {[]string{gateway.URL}, true},
		"lost, then rejected":    {[]string{hangingUp(t), failing(403, "forbidden", "null")}, true},
		"rejected, then lost":    {[]string{notReady, hangingUp(t)}, true},
		"rejected, then unknown": {[]string{notReady, failing(503, "not-ready", `"unknown"`)}, true},
	} {
		_, _, addErr := newClient(t, test.servers...).Add(t.Context(), "n", 1, 0, client.Default)
		_, putErr := newClient(t, test.servers...).Put(t.Context(), "n", client.Value{}, client.Default)
		for _, err := range []error{addErr, putErr} {
			if err == nil || errors.Is(err, client.ErrMaybeExecuted) != test.want {
				t.Errorf("%s: got %v, want a match: %v", name, err, test.want)
			}
		}
	}

	_, _, err := newClient(t, hangingUp(t), gateway.URL).Get(t.Context(), "n", client.Default)
	if err == nil || errors.Is(err, client.ErrMaybeExecuted) {
		t.Errorf("read: got %v, want no match", err)
	}
	_, _, err = newClient(t, responding(200, "no number")).Add(t.Context(), "n", 1, 0, client.Default)
	if !errors.Is(err, client.ErrMaybeExecuted) || !errors.Is(err, client.ErrNotSnakes) {
		t.Errorf("invalid response: got %v", err)
	}
	batch := responding(200, `[{"status":500,"error":{"type":"urn:snakes:error:internal"}},`+
		`{"status":403,"error":{"type":"urn:snakes:error:forbidden"}}]`)
	puts := []client.Operation{{Method: http.MethodPut, Key: "a"}, {Method: http.MethodPut, Key: "b"}}
	for name, servers := range map[string][]string{
		"lost, then rejected": {hangingUp(t), failing(403, "forbidden", "null")},
		"too few results":     {responding(200, "[]")},
	} {
		if results, _ := newClient(t, servers...).Batch(t.Context(), puts); !errors.Is(results[0].Err, client.ErrMaybeExecuted) {
			t.Errorf("batch, %s: got %v, want a match", name, results[0].Err)
		}
	}
	results, _ := newClient(t, batch).Batch(t.Context(), puts)
	if !errors.Is(results[0].Err, client.ErrMaybeExecuted) || errors.Is(results[1].Err, client.ErrMaybeExecuted) {
		t.Errorf("batch: got %v, want only the first operation to match", results)
	}
}

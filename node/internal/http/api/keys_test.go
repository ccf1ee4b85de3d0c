package api

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
)

// The cases are the documented key requests, grouped by response. The lines after a request are its
// headers. A PUT has a five-byte body unless it states a size.
func TestKeyRequestsAnswerAsTheContractSays(t *testing.T) {
	const form = "PUT /foo\nContent-Type: "
	config, _ := fakes()
	config.MaxValue = 10
	n := start(t, config)
	for want, requests := range map[string][]string{
		"200": {
			"GET /foo", "HEAD /foo", "GET /foo?r=1", "GET /foo?r=all", "GET /foo\nRange: bytes=0-1", "GET /foo\nIf-Modified-Since: Sun, 22 Nov 2099 12:00:00 GMT",
		},
		"201": {
			"PUT /foo", "PUT /foo\nContent-Length: 0", "PUT /foo\nContent-Length: 10", "PUT /foo?w=1", "PUT /foo?w=99", "PUT /foo?w=999999999",
			"PUT /foo?w=one", "PUT /foo?w=quorum", "PUT /foo?w=all", "PUT /foo?", "PUT /foo\nContent-Encoding: Identity", "PUT /foo\nContent-Encoding:",
			form + "application/x-www-form-urlencoded", form + "application/vnd.api+json; profile=https://x/y",
			form + "application/vnd.api+json; a=b; profile=https://x/y", form + "text/" + strings.Repeat("x", 250),
		},
		"204": {"DELETE /foo", "DELETE /nope?w=2"},
		"400 bad-parameter": {
			"PUT /foo?w=", "PUT /foo?w", "PUT /foo?w=0", "PUT /foo?w=-1", "PUT /foo?w=+1", "PUT /foo?w=abc", "PUT /foo?w=ALL", "PUT /foo?w=1234567890",
			"PUT /foo?w=1&w=1", "PUT /foo?w=1;w=1", "PUT /foo?r=1", "PUT /foo?W=1", "PUT /foo?w=1&x=1", "PUT /foo?w=%zz",
			"GET /foo?r=0", "GET /foo?r=1&r=2", "GET /foo?w=1", "GET /foo?x", "DELETE /foo?w=0", "DELETE /foo?r=1",
		},
		"400 bad-header": {
			"PUT /foo\nIf-Match: ", "PUT /foo\nContent-Range: bytes 0-4/9", form + "nonsense", form + "a/b; c", form + "nonsense; profile=https://x/y",
			form + "text/plain; x=\xff", form + "text/plain; x=\"\xff\"", form + "text/plain; x=\"\t\"", form + "a/b\nContent-Type: a/b",
			form + "text/" + strings.Repeat("x", 251),
		},
		"404 not-found": {"GET /nope", "GET /FOO", "HEAD /nope"},
		"405 method-not-allowed": {
			"POST /foo", "POST /foo?w=1", "PATCH /foo", "OPTIONS /foo", "TRACE /foo", "BREW /foo", "get /foo",
		},
		"412 precondition-failed": {"PUT /foo\nIf-Match: *", "DELETE /foo\nIf-Match: *"},
		"413 too-large":           {"PUT /foo\nContent-Length: 11"},
		"501 unsupported": {
			"PUT /foo\nIf-Unmodified-Since: Sun, 22 Nov 2026 12:00:00 GMT", "PUT /foo\nIf-Unmodified-Since: x", "DELETE /foo\nIf-Unmodified-Since: x",
			"PUT /foo\nContent-Encoding: gzip", "PUT /foo\nContent-Encoding: identity, br", "PUT /foo\nContent-Encoding: identity\nContent-Encoding: br",
			form + "multipart/form-data; boundary=x",
		},
	} {
		for _, request := range requests {
			line, headers, _ := strings.Cut(request, "\n")
			method, _, _ := strings.Cut(line, " ")
			length := 0
			if _, err := fmt.Sscanf(headers, "Content-Length: %d", &length); err != nil && method == http.MethodPut {
				length = 5
				headers = "Content-Length: 5\n" + headers
			}
			c := n.Dial()
			c.Send(line + " HTTP/1.1\r\nHost: x\r\n" + strings.ReplaceAll(strings.TrimSpace(headers)+"\n", "\n", "\r\n") + "\r\n" + strings.Repeat("x", length))
			a := c.ReadResponse(method)
			status, code, _ := strings.Cut(want, " ")
			if method == http.MethodHead && a.Text == "" {
				code = ""
			} else if got := a.Code(t); got != code {
				t.Errorf("%q: got code %q, want %q", request, got, code)
			}
			if fmt.Sprint(a.StatusCode) != status {
				t.Errorf("%q: got %d %s, want %s", request, a.StatusCode, a.Text, want)
			}
			methods := "GET, HEAD, PUT, POST, DELETE"
			if method == http.MethodPost { // without add
				methods = "GET, HEAD, PUT, DELETE"
			}
			if allow := a.Header.Get("Allow"); status == "405" && (allow != methods || !strings.Contains(a.Text, "This path allows "+methods+".")) {
				t.Errorf("%q: got Allow %q and %s, want %q in both", request, allow, a.Text, methods)
			}
		}
	}
}

func TestKeysAreTakenFromThePathAsSent(t *testing.T) {
	config, coordinator := fakes()
	var got string
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		if !replication.IsAlphanumericKey(key) { // no client has put it
			return replication.Record{}, replication.Receipt{N: 1, Acks: 1}, replication.ErrNotFound
		}
		got = key
		return replication.Record{Version: someVersion(1)}, replication.Receipt{N: 1, Acks: 1}, nil
	}
	coordinator.inspect = func(key string) (replication.Inspection, error) { return replication.Inspection{Key: key}, nil }
	n := start(t, config)
	longest := strings.Repeat("a", 255)
	for target, key := range map[string]string{
		"/foo": "foo", "/0": "0", "/metrics": "metrics", "/health": "health", "/members": "members", "/" + longest: longest,
		"http://other/foo?r=1": "foo", "/%66oo": "foo", "/-/inspect/%66oo": "",
	} {
		got = ""
		if a := n.Raw("GET " + target + " HTTP/1.1"); a.StatusCode != 200 || got != key {
			t.Errorf("%s: got %d and key %q, want 200 and %q", target, a.StatusCode, got, key)
		}
	}
	got = ""
	for want, targets := range map[string][]string{
		"400 bad-key": {
			"/" + longest + "a", "/" + strings.Repeat("a", 5000), "/-", "/foo/", "//foo", "//", "///-/members", "/..", "/../foo", "/./foo",
			"/%2e%2e%2f", "/%2d/members", "/-%2fmembers", "*", "http://other//foo", "/-/inspect/a//b",
		},
		"404 not-found": {
			"/-/nothing", "/-/members/", "/-//members", "/-/../foo", "/-/peer/", "/-/ui/nothing",
			"/a-b", "/foo/bar", "/%00", "/foo%00", "/foo%20", "/%C3%A4", "/\u00e4", "/foo#bar", "/foo;r=1",
		},
	} {
		for _, target := range targets {
			a := n.Raw("GET " + target + " HTTP/1.1")
			if answer := fmt.Sprint(a.StatusCode, " ", a.Code(t)); answer != want || got != "" || a.Header.Get("Location") != "" {
				t.Errorf("%s: got %s, key %q and Location %q, want %s alone", target, answer, got, a.Header.Get("Location"), want)
			}
		}
	}
}

func TestAMethodWithoutAPathIsForNoKey(t *testing.T) {
	config, _ := fakes()
	n := start(t, config)
	for _, line := range []string{"OPTIONS * HTTP/1.1", "CONNECT other:80 HTTP/1.1"} {
		if got := n.Raw(line); got.StatusCode != 400 || got.Code(t) != "bad-key" {
			t.Errorf("%s: got %d, want 400 bad-key", line, got.StatusCode)
		}
	}
}

func TestPutHandsOverWhatWasSent(t *testing.T) {
	config, coordinator := fakes()
	var got string
	coordinator.put = func(key string, value []byte, contentType string, level replication.Level) (replication.Receipt, error) {
		got = fmt.Sprintf("%s %q %s %v", key, value, contentType, level)
		return replication.Receipt{Version: someVersion(1), N: 1, Acks: 1}, nil
	}
	n := start(t, config)
	for _, row := range []struct{ path, body, contentType, want string }{
		{"/foo", "a\x00\n", "", `foo "a\x00\n" text/plain; charset=utf-8 default`},
		{"/foo?w=2", "a", "application/x-www-form-urlencoded", `foo "a" text/plain; charset=utf-8 2`},
		{"/Foo?w=one", "a", "Text/HTML; Charset=latin1", `Foo "a" Text/HTML; Charset=latin1 1`},
		{"/foo", "a", "application/vnd.api+json; profile=https://x/y", `foo "a" application/vnd.api+json; profile=https://x/y default`},
		{"/foo?w=quorum", "", "image/png", `foo "" image/png quorum`},
		{"/foo?w=all", strings.Repeat("a", 3), "a/b", `foo "aaa" a/b all`},
	} {
		var headers []string
		if row.contentType != "" {
			headers = []string{"Content-Type", row.contentType}
		}
		a := n.Request("PUT", row.path, row.body, headers...)
		if a.StatusCode != 201 || a.Text != "" || got != row.want {
			t.Errorf("PUT %s: got %d %q and %s, want 201 and %s", row.path, a.StatusCode, a.Text, got, row.want)
		}
	}
}

func TestValuesOtherThanPlainTextForbidEmbedding(t *testing.T) {
	config, coordinator := fakes()
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		contentType := map[string]string{"script": "text/javascript", "binary": binaryType, "text": web.PlainText}[key]
		return replication.Record{Key: key, Version: someVersion(7), ContentType: contentType}, replication.Receipt{}, nil
	}
	n := start(t, config)
	for key, want := range map[string]string{"script": "same-origin", "binary": "same-origin", "text": ""} {
		if got := n.Request("GET", "/"+key, "").Header.Get("Cross-Origin-Resource-Policy"); got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}

// net/http sets Content-Length only for short values. Without it, an HTTP/1.0 client cannot detect
// a truncated value.
func TestValuesOfAnySizeHaveTheirLength(t *testing.T) {
	config, coordinator := fakes()
	var value []byte
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{Key: key, Version: someVersion(7), Value: value}, replication.Receipt{}, nil
	}
	n := start(t, config)
	for _, size := range []int{0, shortValue, shortValue + 1, 4 << 10, 1 << 20} {
		value = make([]byte, size)
		if a := n.Request("GET", "/foo", ""); a.ContentLength != int64(size) || len(a.Text) != size {
			t.Errorf("%d bytes: got %d, and the length %d", size, len(a.Text), a.ContentLength)
		}
	}
}

func TestAnswersTellVersionAndReplicas(t *testing.T) {
	config, _ := fakes()
	n := start(t, config)
	tag := `"` + someVersion(7).String() + `"`
	for _, row := range []struct {
		request, header, value string
		status                 int
		want                   map[string]string // headers; "" means absent
	}{
		{
			request: "PUT /foo", status: 201,
			want: map[string]string{"ETag": tag, "Last-Modified": "Sun, 22 Nov 2026 12:00:00 GMT", "Snakes-Acks": "2/3; missing=node-c", "Content-Length": "0"},
		},
		{
			request: "DELETE /foo", status: 204,
			want: map[string]string{"ETag": tag, "Last-Modified": "Sun, 22 Nov 2026 12:00:00 GMT", "Snakes-Acks": "3/3"},
		},
		{
			request: "GET /foo", status: 200,
			want: map[string]string{
				"ETag": tag, "Last-Modified": "Sun, 22 Nov 2026 12:00:00 GMT", "Snakes-Acks": "3/3", "Content-Type": "image/png",
				"Content-Length": "10", "X-Content-Type-Options": "nosniff", "Content-Security-Policy": "sandbox", "Accept-Ranges": "",
				"Cross-Origin-Resource-Policy": "same-origin",
			},
		},
		{
			request: "HEAD /foo", status: 200,
			want: map[string]string{"ETag": tag, "Snakes-Acks": "3/3", "Content-Type": "image/png", "Content-Length": "10"},
		},
		{
			request: "GET /foo", header: "If-None-Match", value: tag, status: 304,
			want: map[string]string{"ETag": tag, "Last-Modified": "Sun, 22 Nov 2026 12:00:00 GMT", "Snakes-Acks": "3/3"},
		},
		{
			request: "GET /foo", header: "If-Match", value: `"x", ` + tag, status: 200,
			want: map[string]string{"ETag": tag, "Content-Length": "10"},
		},
		{
			request: "GET /foo", header: "If-Match", value: "W/" + tag, status: 412,
			want: map[string]string{"ETag": tag, "Snakes-Acks": "3/3", "Content-Type": "application/problem+json"},
		},
		{request: "HEAD /foo", header: "If-Match", value: `"x"`, status: 412, want: map[string]string{"ETag": tag}},
		{request: "GET /nope", header: "If-Match", value: "*", status: 404}, // RFC 9110 section 13.2.1
		{request: "GET /nope", status: 404, want: map[string]string{"ETag": "", "Snakes-Acks": "3/3"}},
		{request: "HEAD /nope", status: 404, want: map[string]string{"Snakes-Acks": "3/3", "Content-Type": "application/problem+json"}},
	} {
		method, path, _ := strings.Cut(row.request, " ")
		var headers []string
		if row.header != "" {
			headers = []string{row.header, row.value}
		}
		body := ""
		if method == "PUT" {
			body = "x"
		}
		a := n.Request(method, path, body, headers...)
		if a.StatusCode != row.status {
			t.Errorf("%s: got %d, want %d", row.request, a.StatusCode, row.status)
		}
		if node, cache := a.Header.Get("Snakes-Node"), a.Header.Get("Cache-Control"); node != "node-a" || cache != "no-cache" {
			t.Errorf("%s: got node %q and Cache-Control %q", row.request, node, cache)
		}
		for name, want := range row.want {
			if got := a.Header.Get(name); got != want {
				t.Errorf("%s: %s: got %q, want %q", row.request, name, got, want)
			}
		}
		if method == "GET" && row.status == 200 && a.Text != "some value" || row.status == 304 && a.Text != "" {
			t.Errorf("%s: got body %q", row.request, a.Text)
		}
	}
}

func TestFailedRequestsTellWhatTheyNeeded(t *testing.T) {
	config, coordinator := fakes()
	var fails error
	coordinator.put = func(string, []byte, string, replication.Level) (replication.Receipt, error) {
		return replication.Receipt{}, fails
	}
	coordinator.delete = func(string, replication.Level) (replication.Receipt, error) {
		return replication.Receipt{}, fails
	}
	coordinator.get = func(string, replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{}, replication.Receipt{}, fails
	}
	n := start(t, config)
	missed := func(written replication.Written, causes ...replication.Cause) error {
		return &replication.QuorumError{
			Op: "put", Need: 2, Alive: 1, Known: 3, Acks: 1, Written: written, Causes: causes,
			Receipt: replication.Receipt{Acks: 1, N: 3, Missing: []string{"node-b", "node-c"}},
		}
	}
	own := func(err error) replication.Cause {
		return replication.Cause{ID: idA, Name: "node-a", Self: true, Err: fmt.Errorf("write /data/secret: %w", err)}
	}
	other := func(err error) replication.Cause {
		return replication.Cause{ID: idB, Name: "node-b", Err: fmt.Errorf("write /data/secret: %w", err)}
	}
	const facts = "2 1 3 1"
	for _, row := range []struct {
		method  string
		fails   error
		status  int
		code    string
		facts   string // need, alive, known, acks
		written any
	}{
		{"PUT", missed(replication.WrittenNo), 503, "quorum", facts, false},
		{"PUT", missed(replication.WrittenUnknown), 503, "quorum", facts, "unknown"},
		{"DELETE", missed(replication.WrittenNo), 503, "quorum", facts, false},
		{"GET", missed(""), 503, "quorum", facts, nil},
		{"PUT", missed(replication.WrittenNo, own(replication.ErrDiskFull)), 507, "disk-full", facts, false},
		{"PUT", missed(replication.WrittenNo, own(replication.ErrReadOnly)), 503, "not-ready", facts, false},
		{"PUT", missed(replication.WrittenUnknown, other(replication.ErrDiskFull)), 507, "disk-full", facts, "unknown"},
		{"PUT", missed(replication.WrittenNo, own(replication.ErrReadOnly), other(replication.ErrReadOnly)), 503, "not-ready", facts, false},
		{"GET", missed("", own(replication.ErrDiskFull)), 503, "quorum", facts, nil},
		{"GET", missed("", own(replication.ErrDamaged)), 503, "quorum", facts, nil},
		{"PUT", replication.ErrDiskFull, 507, "disk-full", "", nil},
		{"PUT", replication.ErrNotReady, 503, "not-ready", "", nil},
		{"PUT", replication.ErrClusterTimeUnknown, 503, "not-ready", "", nil},
		{"GET", replication.ErrClosed, 503, "not-ready", "", nil},
		{"GET", errors.New("open /data/secret: no such file"), 500, "internal", "", nil},
	} {
		fails = row.fails
		body := ""
		if row.method == "PUT" {
			body = "x"
		}
		a := n.Request(row.method, "/foo", body)
		if a.StatusCode != row.status || a.Code(t) != row.code {
			t.Errorf("%s that fails with %q: got %d %s, want %d %s", row.method, row.fails, a.StatusCode, a.Text, row.status, row.code)
		}
		p := a.Problem(t)
		if row.facts != "" {
			if got := fmt.Sprint(p["need"], p["alive"], p["known"], p["acks"]); got != row.facts {
				t.Errorf("%q: got facts %s, want %s", row.fails, got, row.facts)
			}
			if got, want := a.Header.Get("Snakes-Acks"), "1/3; missing=node-b,node-c"; got != want {
				t.Errorf("%q: Snakes-Acks: got %q, want %q", row.fails, got, want)
			}
		} else if _, present := p["need"]; present {
			t.Errorf("%q: got quorum facts in %s", row.fails, a.Text)
		}
		if got := p["written"]; got != row.written {
			t.Errorf("%q: written: got %v, want %v", row.fails, got, row.written)
		}
		if got, want := a.Header.Get("Retry-After") != "", row.status == 503 && row.written != "unknown"; got != want {
			t.Errorf("%q: Retry-After present: got %v, want %v", row.fails, got, want)
		}
		if strings.Contains(a.Text, "secret") {
			t.Errorf("%q: the answer tells a path: %s", row.fails, a.Text)
		}
	}
}

package node

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// FuzzRequest sends arbitrary requests that net/http accepts, with an admin token. No handler may panic or return an
// internal error, and every rejection must be JSON. The seeds cover each route of the API.
func FuzzRequest(f *testing.F) {
	n, err := Open(Config{ // mustOpen may log to f, which is forbidden during the fuzz function
		Data:       f.TempDir(),
		SecretFile: nodetest.SavedFile(f, nodetest.OldSecret),
		TokenFile:  nodetest.SavedFile(f, nodetest.OnlyAdmin),
		Bind:       "127.0.0.1",
	})
	if err != nil {
		f.Fatal(err)
	}
	r := started(f, n)
	nodetest.Await(f, "the node is ready", func() bool { return len(r.status.View().Unready) == 0 })
	// If the node rejected all requests before their handlers, every input would pass.
	probe, _ := exchangeRaw(f, r.Address(), []byte("GET /-/log-level HTTP/1.1\r\nHost: localhost\r\n\r\n"), nil)
	if probe == nil || probe.StatusCode != http.StatusOK || probe.Header.Get("Snakes-Node") == "" {
		f.Fatalf("a valid request got %+v, want 200 from a handler", probe)
	}
	for _, seed := range []string{
		"GET /foo?r=2 HTTP/1.1\r\nHost: localhost\r\nIf-None-Match: \"a\", W/\"b\"\r\n\r\n",
		"PUT /foo?w=all HTTP/1.1\r\nHost: localhost\r\nContent-Type: a/b; c=d\r\nContent-Length: 3\r\n\r\nbar",
		"PUT /foo HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nbar\r\n0\r\n\r\n",
		"DELETE /foo?w=one HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"GET /-/keys?prefix=f&after=foo&limit=10 HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"GET /-/watch?prefix=f HTTP/1.1\r\nHost: localhost\r\nLast-Event-ID: AAAA\r\n\r\n",
		"GET /-/members?format=text HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"DELETE /-/members/node-b?force=1 HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"PUT /-/log-level HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\ndebug",
		"GET /-/inspect/foo HTTP/1.1\r\nHost: localhost\r\nForwarded: for=y\r\n\r\n",
		"GET http://localhost/%2e%2e/-/digest HTTP/1.0\r\n\r\n",
		"OPTIONS * HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"GET /-/backup HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"POST /-/restore?dry-run=1 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 6\r\n\r\nsnakes",
		"POST /-/batch HTTP/1.1\r\nHost: localhost\r\nContent-Length: 30\r\n\r\n[{\"put\":\"foo\",\"value\":\"some\"}]",
		"POST /9/n?add=1 HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"POST /-/redis/9 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 17\r\n\r\n[\"LPUSH\",\"l\",\"a\"]",
		"PUT /-/history-prefixes?prefix=foo&revisions=2&max-age=1h HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"GET /-/history-states?prefix=foo&at=1s HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"POST /-/locks/job?ttl=1s&wait=1s HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"POST /-/tokens?name=shop&db=1&max-size=1MiB HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"POST /-/publish?channel=news HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\nhi",
	} {
		f.Add([]byte(seed))
	}
	examples := strings.NewReplacer("{key}", "foo", "{member}", "node-b", "{number}", "9")
	r.http.api.Routes(func(path string, _ token.Role, _ web.Handler, methods ...string) {
		for _, method := range methods {
			f.Add(fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: localhost\r\n\r\n", method, examples.Replace(path)))
		}
	})
	f.Fuzz(func(t *testing.T, raw []byte) {
		request, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(raw)))
		if err != nil {
			return
		}
		response, body := exchangeRaw(t, r.Address(), raw, request)
		if r.status.View().RecentPanic {
			t.Fatal("a handler has panicked")
		}
		if response == nil || response.Header.Get("Snakes-Node") == "" { // no handler has responded
			return
		}
		if response.StatusCode == http.StatusInternalServerError {
			t.Errorf("got %s: %s", response.Status, body)
		}
		if response.StatusCode >= 400 && request.Method != http.MethodHead && !json.Valid(body) {
			t.Errorf("got %s without JSON: %q", response.Status, body)
		}
	})
}

// exchangeRaw sends the bytes of a request with the admin token on a new connection, and waits until the node has
// closed that connection. The response is nil if there is none.
func exchangeRaw(t testing.TB, address string, raw []byte, request *http.Request) (*http.Response, []byte) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// Closing the sending side ends streams, waits and incomplete uploads.
	closeWrite := func() { _ = conn.(*net.TCPConn).CloseWrite() }
	defer time.AfterFunc(100*time.Millisecond, closeWrite).Stop()
	raw = bytes.Replace(raw, []byte("\n"), []byte("\nAuthorization: Bearer "+nodetest.AdminToken+"\r\n"), 1)
	_, _ = conn.Write(raw) // the node may reject a request before it has read all of it
	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		return nil, nil
	}
	closeWrite()
	body, _ := io.ReadAll(response.Body) // a stream may be aborted
	_, _ = io.Copy(io.Discard, conn)
	return response, body
}

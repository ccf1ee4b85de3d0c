package client_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // tests mostly wait; a flag on the command line overrides this
	goleak.VerifyTestMain(m)
}

// serve starts a server that responds like a node unless h overrides it, and returns its URL.
func serve(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Snakes-Node", "a")
		h(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// refusing returns the URL of a server that refuses connections.
func refusing(t *testing.T) string {
	t.Helper()
	return "http://" + cluster.FreeAddress(t)
}

// hangingUp returns the URL of a server that reads requests and closes the connection on them.
func hangingUp(t *testing.T) string {
	t.Helper()
	return serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
}

func newClient(t *testing.T, servers ...string) *client.Client {
	t.Helper()
	return configured(t, client.Config{Servers: servers})
}

func configured(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// accept responds like a node that has executed the request.
func accept(w http.ResponseWriter, r *http.Request) {
	switch r.Method {
	case http.MethodPut:
		w.WriteHeader(http.StatusCreated)
	case http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	default:
		fmt.Fprint(w, "{}")
	}
}

// calls lists the client methods that send a single request, by name.
var calls = map[string]func(ctx context.Context, c *client.Client, key string) error{
	"get": func(ctx context.Context, c *client.Client, key string) error {
		_, _, err := c.Get(ctx, key, client.Default)
		return err
	},
	"put": func(ctx context.Context, c *client.Client, key string) error {
		_, err := c.Put(ctx, key, client.Value{Data: []byte("bar")}, client.Default)
		return err
	},
	"delete": func(ctx context.Context, c *client.Client, key string) error {
		_, err := c.Delete(ctx, key, client.Default)
		return err
	},
	"inspect": func(ctx context.Context, c *client.Client, key string) error {
		_, err := c.Inspect(ctx, key)
		return err
	},
	"members": func(ctx context.Context, c *client.Client, _ string) error { _, err := c.Members(ctx); return err },
}

func isWrite(verb string) bool { return verb == "put" || verb == "delete" }

// seen is a request that a server received.
type seen struct{ Method, Target, ContentType, Body string }

func TestRequestsMatchTheHTTPAPI(t *testing.T) {
	var got seen
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got = seen{r.Method, r.RequestURI, r.Header.Get("Content-Type"), string(body)}
		if length := r.Header.Get("Content-Length"); r.Method == http.MethodPut && length != fmt.Sprint(len(body)) {
			t.Errorf("got Content-Length %q with a body of %d bytes", length, len(body))
		}
		if r.Header["Idempotency-Key"] != nil {
			t.Error("got a header Idempotency-Key, want none sent")
		}
		accept(w, r)
	})
	c, ctx := newClient(t, url+"/"), t.Context()
	data := client.Value{Data: []byte("a\x00b"), ContentType: "image/png"}
	for _, test := range []struct {
		call func() error
		want seen
	}{
		{func() error { _, _, err := c.Get(ctx, "foo", client.Default); return err }, seen{Method: "GET", Target: "/foo"}},
		{func() error { _, _, err := c.Get(ctx, "foo", "2"); return err }, seen{Method: "GET", Target: "/foo?r=2"}},
		{func() error { _, _, err := c.Get(ctx, "a/b%3Fc", client.All); return err }, seen{Method: "GET", Target: "/a/b%3Fc?r=all"}},
		{func() error { _, _, err := c.Get(ctx, "foo", "1&w=2"); return err }, seen{Method: "GET", Target: "/foo?r=1%26w%3D2"}},
		{func() error { _, err := c.Put(ctx, "foo", data, client.Quorum); return err }, seen{"PUT", "/foo?w=quorum", "image/png", "a\x00b"}},
		{func() error { _, err := c.Put(ctx, "foo", client.Value{}, client.Default); return err }, seen{Method: "PUT", Target: "/foo"}},
		{func() error { _, err := c.Delete(ctx, "foo", client.One); return err }, seen{Method: "DELETE", Target: "/foo?w=one"}},
		{func() error { _, err := c.Members(ctx); return err }, seen{Method: "GET", Target: "/-/members"}},
		{func() error { _, err := c.Inspect(ctx, "foo"); return err }, seen{Method: "GET", Target: "/-/inspect/foo"}},
		{func() error { _, err := c.Raw(ctx, "/-/members?format=text"); return err }, seen{Method: "GET", Target: "/-/members?format=text"}},
	} {
		got = seen{}
		if err := test.call(); err != nil {
			t.Errorf("%s: %v", test.want.Target, err)
		}
		if got != test.want {
			t.Errorf("got request %+v, want %+v", got, test.want)
		}
	}
}

func TestServerMayBeAnIPv6AddressWithoutBrackets(t *testing.T) {
	for server, want := range map[string]string{
		"fd77::1": "http://[fd77::1]:9000", "[fd77::1]": "http://[fd77::1]:9000", "[fd77::1]:9001": "http://[fd77::1]:9001",
	} {
		if got := newClient(t, server).Servers()[0]; got != want {
			t.Errorf("server %q: got %s, want %s", server, got, want)
		}
	}
}

func TestServersAreURLsOrHostAndPort(t *testing.T) {
	url := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) })
	address := strings.TrimPrefix(url, "http://")
	for server, want := range map[string]string{
		url:                      "/foo",
		url + "/":                "/foo",
		address:                  "/foo",
		address + "/":            "/foo",
		url + "/behind/a%2Fway/": "/behind/a%2Fway/foo",
	} {
		v, _, err := newClient(t, server).Get(t.Context(), "foo", client.Default)
		if err != nil || string(v.Data) != want {
			t.Errorf("server %q: got request for %q, %v; want %q", server, v.Data, err, want)
		}
	}
	for server, want := range map[string]string{"localhost": ":9000", "localhost/": ":9000", "http://localhost": ":80"} {
		asked := make(chan string, 1)
		dials := &http.Transport{DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			asked <- address
			return nil, errors.New("nobody is there")
		}}
		c, err := client.New(client.Config{Servers: []string{server}, HTTPClient: &http.Client{Transport: dials}})
		if err != nil {
			t.Fatal(err)
		}
		_, _, _ = c.Get(t.Context(), "foo", client.Default)
		if got := <-asked; got != "localhost"+want {
			t.Errorf("server %q: asked %s, want port %s", server, got, want)
		}
	}
	for _, server := range []string{"", "http://", "ftp://a:1", "http://a:b", "http://a:1?x", "http://a:1?", "http://a:1#x", "http://:9000", "://"} {
		if _, err := client.New(client.Config{Servers: []string{server}}); err == nil {
			t.Errorf("server %q: got no error", server)
		}
	}
	_, err := client.New(client.Config{Servers: []string{"ftp://a", "http://ok", "http://b?x"}, MaxValue: -1})
	for _, part := range []string{"ftp://a", "http://b?x", "is negative"} {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got error %v, want one that names %s", err, part)
		}
	}
}

func TestGetParsesValueAndReceipt(t *testing.T) {
	bytes := "\x00\xff any \r\n bytes"
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", "image/png")
		h.Set("ETag", `"17-2"`)
		h.Set("Last-Modified", "Sun, 22 Nov 2026 12:00:00 GMT")
		h.Set("Snakes-Acks", "2/4; missing=b,c")
		fmt.Fprint(w, bytes)
	})
	v, receipt, err := newClient(t, url).Get(t.Context(), "foo", client.Default)
	if err != nil || string(v.Data) != bytes || v.ContentType != "image/png" {
		t.Errorf("got value %q of type %q, error %v", v.Data, v.ContentType, err)
	}
	want := client.Receipt{
		ETag: `"17-2"`, Modified: time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC),
		Node: "a", Acks: 2, N: 4, Missing: []string{"b", "c"},
	}
	if diff := cmp.Diff(want, receipt); diff != "" {
		t.Errorf("receipt (-want +got):\n%s", diff)
	}
}

func TestReceiptIgnoresInvalidHeaders(t *testing.T) {
	for _, acks := range []string{"", "/", "x/y", "2", "2/", "; missing=a", "2/x; missing=a"} {
		url := serve(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Snakes-Acks", acks)
			w.Header().Set("Last-Modified", "yesterday")
		})
		_, got, err := newClient(t, url).Get(t.Context(), "foo", client.Default)
		if diff := cmp.Diff(client.Receipt{Node: "a"}, got); err != nil || diff != "" {
			t.Errorf("Snakes-Acks %q: error %v, receipt (-want +got):\n%s", acks, err, diff)
		}
	}
}

func TestMembersAndInspectDecodeTheAPI(t *testing.T) {
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI == "/-/members" {
			fmt.Fprint(w, `{"cluster":"snakes","self":"laptop-9000","known":3,"alive":2,"quorum":2,"writable":true,"members":[`+
				`{"id":"5f0c","name":"laptop-9000","address":"127.0.0.1:9000","state":"alive","version":"1.0.0",`+
				`"since":"2026-11-22T12:00:00Z","rtt_ms":0.3,"clock_skew_ms":-1.5,"keys":17,"behind":2,"synced":true,"later":1}]}`)
			return
		}
		fmt.Fprint(w, `{"key":"foo","winner":"17-2","why":"newest","replicas":[`+
			`{"id":"5f0c","name":"a","state":"present","version":"17-2","size":3,"checksum":"00ff","error":""}]}`)
	})
	c := newClient(t, url)
	members, err := c.Members(t.Context())
	wantMembers := client.Members{
		Cluster: "snakes", Self: "laptop-9000", Known: 3, Alive: 2, Quorum: 2, Writable: true,
		Members: []client.Member{{
			ID: "5f0c", Name: "laptop-9000", Address: "127.0.0.1:9000", State: "alive", Version: "1.0.0",
			Since: time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC), RTT: 0.3, ClockSkew: -1.5, Keys: 17, Behind: 2, Synced: true,
		}},
	}
	if diff := cmp.Diff(wantMembers, members); err != nil || diff != "" {
		t.Errorf("error %v, members (-want +got):\n%s", err, diff)
	}
	found, err := c.Inspect(t.Context(), "foo")
	wantFound := client.Inspection{
		Key: "foo", Winner: "17-2", Why: "newest",
		Replicas: []client.Replica{{ID: "5f0c", Name: "a", State: "present", Version: "17-2", Size: 3, Checksum: "00ff"}},
	}
	if diff := cmp.Diff(wantFound, found); err != nil || diff != "" {
		t.Errorf("error %v, inspection (-want +got):\n%s", err, diff)
	}
}

func TestEveryCallFailsOverFromAnUnreachableServer(t *testing.T) {
	alive := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPut && string(body) != "bar" {
			t.Errorf("the second server got the body %q, want all of it", body)
		}
		accept(w, r)
	})
	for name, dead := range map[string]string{"refused": refusing(t), "hung up": hangingUp(t)} {
		for verb, call := range calls {
			if name == "hung up" && isWrite(verb) {
				continue // see TestWriteWhoseResponseWasLostIsNotRepeated
			}
			if err := call(t.Context(), newClient(t, dead, dead, alive), "foo"); err != nil {
				t.Errorf("%s, first server %s: %v", verb, name, err)
			}
		}
	}
}

func TestClientPrefersTheLastWorkingServer(t *testing.T) {
	var dead atomic.Int64
	first := serve(t, func(http.ResponseWriter, *http.Request) {
		dead.Add(1)
		panic(http.ErrAbortHandler)
	})
	second := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "bar") })
	c := newClient(t, first, second)
	for range 3 {
		if _, _, err := c.Get(t.Context(), "foo", client.Default); err != nil {
			t.Fatal(err)
		}
	}
	if dead.Load() != 1 {
		t.Errorf("the server that does not answer was asked %d times, want 1", dead.Load())
	}
}

// A node that is busy, or to which many clients reconnect, completes the handshake late. A hung
// node never completes it.
func TestHandshakeMayBeSlowOnTheOnlyServer(t *testing.T) {
	t.Parallel()
	start := func(delay time.Duration) *httptest.Server {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Snakes-Node", "a")
			fmt.Fprint(w, "bar")
		}))
		server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			time.Sleep(delay) // the delay is the condition under test
			return nil, nil   // the server's handshake
		}}
		server.StartTLS()
		t.Cleanup(server.Close)
		return server
	}
	hanging, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, but nothing responds
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = hanging.Close() })
	late, prompt := start(2500*time.Millisecond), start(0)
	trusted := x509.NewCertPool()
	trusted.AddCert(late.Certificate()) // shared by all httptest servers
	for name, servers := range map[string][]string{
		"only one, late":     {late.URL},
		"first of two hangs": {"https://" + hanging.Addr().String(), prompt.URL},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // the default of the command line
			defer cancel()
			c := configured(t, client.Config{Servers: servers, RootCAs: trusted})
			if v, _, err := c.Get(ctx, "foo", client.Default); err != nil || string(v.Data) != "bar" {
				t.Errorf("got %q, %v; want bar", v.Data, err)
			}
		})
	}
}

func TestOnlyReadsAreRepeatedWhenAReusedConnectionBreaks(t *testing.T) {
	var requests atomic.Int64
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
		accept(w, r)
	})
	for verb, call := range calls {
		requests.Store(0)
		c := newClient(t, url)
		for i := range 2 {
			var want error
			if i == 1 && isWrite(verb) {
				want = client.ErrMaybeExecuted
			}
			if err := call(t.Context(), c, "foo"); !errors.Is(err, want) {
				t.Errorf("%s %d: got %v, want %v", verb, i, err, want)
			}
		}
		if isRepeated := requests.Load() == 3; isRepeated == isWrite(verb) {
			t.Errorf("%s: got %d requests", verb, requests.Load())
		}
	}
}

func TestFinalResponsesCauseNoFailover(t *testing.T) {
	other := serve(t, func(w http.ResponseWriter, r *http.Request) { t.Error("the second server was asked") })
	for name, h := range map[string]http.HandlerFunc{
		"problem":  func(w http.ResponseWriter, r *http.Request) { problem(w, 507, `{"type":"urn:snakes:error:disk-full"}`) },
		"text":     func(w http.ResponseWriter, r *http.Request) { http.Error(w, "no", 500) },
		"redirect": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, other, http.StatusFound) },
	} {
		c := newClient(t, serve(t, h), other)
		if v, _, err := c.Get(t.Context(), "foo", client.Default); err == nil || errors.Is(err, client.ErrUnreachable) {
			t.Errorf("%s: got value %q, error %v; want the answer's error", name, v.Data, err)
		}
	}
}

// The client fails over from a node that is stopping, joining or lacks a quorum, and from a gateway
// without a backend. A write that may have been applied is never retried. If no server succeeds, a
// node's error takes precedence over a gateway's, and the first node's over later ones.
func TestFailoverFollowsRetryableErrors(t *testing.T) {
	says := func(text string) string {
		return serve(t, func(w http.ResponseWriter, _ *http.Request) { problem(w, 503, `{"type":"urn:snakes:error:`+text+`}`) })
	}
	gateway := func(status int) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", status) }))
		t.Cleanup(s.Close)
		return s.URL
	}
	ready, nobody := serve(t, accept), refusing(t)
	stops, joins := says(`not-ready","detail":"it stops"`), says(`not-ready","detail":"it joins"`)
	tooFew, wroteNone, wroteSome := says(`quorum","detail":"too few"`), says(`quorum","written":false`), says(`quorum","detail":"too few","written":"unknown"`)
	for _, row := range []struct {
		verb    string
		servers []string
		want    string // of the error; empty: there is none
	}{
		{"get", []string{stops, ready}, ""},
		{"put", []string{stops, ready}, ""},
		{"get", []string{stops, joins, nobody}, "it stops"},
		{"get", []string{tooFew, ready}, ""},
		{"get", []string{tooFew, nobody}, "too few"},
		{"put", []string{wroteNone, ready}, ""},
		{"put", []string{wroteSome, ready}, "too few"},
		{"get", []string{gateway(502), ready}, ""},
		{"put", []string{gateway(503), ready}, "503"},
		{"put", []string{gateway(504), ready}, "504"},
		{"get", []string{gateway(502), joins}, "it joins"},
		{"put", []string{gateway(504), nobody}, "504"},
		{"create", []string{nobody, ready}, ""},
		{"create", []string{hangingUp(t), ready}, "may have been executed"},
		{"create", []string{gateway(502), ready}, "502"},
		{"create", []string{gateway(504), ready}, "504"},
		{"create", []string{wroteNone, ready}, ""},
		{"create", []string{wroteSome, ready}, "too few"},
	} {
		call := calls[row.verb]
		if row.verb == "create" {
			call = func(ctx context.Context, c *client.Client, key string) error {
				_, err := c.PutIf(ctx, key, client.Value{}, client.Condition{Absent: true}, client.Default)
				return err
			}
		}
		err := call(t.Context(), newClient(t, row.servers...), "foo")
		if (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s from %v: got %v, want %q", row.verb, row.servers, err, row.want)
		}
		if e, ok := errors.AsType[*client.Error](err); row.want == "504" && (!ok || e.Written != client.WrittenUnknown) {
			t.Errorf("a gateway alone: got %+v, want that nobody knows what was written", err)
		}
	}
}

func TestErrUnreachableNamesEveryServerWithoutPasswords(t *testing.T) {
	one, two := refusing(t), hangingUp(t)
	secret := strings.Replace(two, "http://", "http://user:password@", 1)
	_, err := newClient(t, one, secret).Put(t.Context(), "foo", client.Value{}, client.Default)
	if !errors.Is(err, client.ErrUnreachable) {
		t.Fatalf("got error %v, want ErrUnreachable", err)
	}
	for _, part := range []string{one, strings.TrimPrefix(two, "http://"), "refused", `put "foo"`} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("got error %q, want it to say %q", err, part)
		}
	}
	if strings.Contains(err.Error(), "password") {
		t.Errorf("got error %q, which tells the password", err)
	}
}

func TestCallsReturnWhenTheirContextIsDone(t *testing.T) {
	release := make(chan struct{})
	silent := serve(t, func(http.ResponseWriter, *http.Request) { <-release })
	t.Cleanup(func() { close(release) }) // before the server closes, which waits for its requests
	c := newClient(t, silent, serve(t, accept))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, _, err := c.Get(ctx, "foo", client.Default)
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, client.ErrUnreachable) {
		t.Errorf("got error %v, want DeadlineExceeded and ErrUnreachable", err)
	}
	if _, _, err := c.Get(t.Context(), "foo", client.Default); err != nil {
		t.Errorf("a server that is silent costs more than one call: %v", err)
	}
	ctx, end := context.WithCancelCause(t.Context())
	time.AfterFunc(10*time.Millisecond, func() { end(errors.New("enough")) })
	_, err = newClient(t, silent).Delete(ctx, "foo", client.Default)
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "enough") {
		t.Errorf("got error %v, want Canceled and its cause", err)
	}
}

func TestGetEnforcesMaxValue(t *testing.T) {
	data := bytes.Repeat([]byte("x"), 100)
	endless := serve(t, func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			if _, err := w.Write(data); err != nil {
				return
			}
		}
	})
	exact := serve(t, func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write(data) })
	for limit, want := range map[int64]error{99: client.ErrTooLarge, 100: nil} {
		_, _, err := configured(t, client.Config{Servers: []string{exact}, MaxValue: limit}).Get(t.Context(), "foo", client.Default)
		if !errors.Is(err, want) {
			t.Errorf("limit %d for 100 bytes: got error %v, want %v", limit, err, want)
		}
	}
	c := configured(t, client.Config{Servers: []string{endless}, MaxValue: 1 << 20})
	if _, _, err := c.Get(t.Context(), "foo", client.Default); !errors.Is(err, client.ErrTooLarge) {
		t.Errorf("answer without end: got error %v, want ErrTooLarge", err)
	}
}

func TestPutOfALargeValueWaitsForContinue(t *testing.T) {
	unwanted := make(chan int64, 1)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		conn, buffered, err := http.NewResponseController(w).Hijack() // the body is neither requested nor discarded
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 503 Service Unavailable\r\nSnakes-Node: n0\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
		n, _ := io.Copy(io.Discard, buffered) // until the client closes it
		unwanted <- n
	})
	_, err := newClient(t, url).Put(t.Context(), "foo", client.Value{Data: make([]byte, 100<<10)}, client.Default)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != http.StatusServiceUnavailable {
		t.Errorf("got error %v, want the refusal", err)
	}
	if n := <-unwanted; n != 0 {
		t.Errorf("got %d bytes of a value that was refused, want none", n)
	}
}

func TestCustomHTTPClientIsUsedUnmodified(t *testing.T) {
	url := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("Through")) })
	own := &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		r.Header.Set("Through", "it")
		return http.DefaultTransport.RoundTrip(r)
	})}
	t.Cleanup(http.DefaultTransport.(*http.Transport).CloseIdleConnections)
	v, _, err := configured(t, client.Config{Servers: []string{url}, HTTPClient: own}).Get(t.Context(), "foo", client.Default)
	if err != nil || string(v.Data) != "it" {
		t.Errorf("got %q, %v; want a request through the own client", v.Data, err)
	}
	if own.CheckRedirect != nil {
		t.Error("the own client was changed")
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

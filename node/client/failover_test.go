package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// frozen returns the URL of a server whose kernel accepts connections that nothing reads.
func frozen(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return "http://" + l.Addr().String()
}

func TestReadsLeaveFrozenServers(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := newClient(t, frozen(t), frozen(t), serve(t, accept))
	for _, name := range []string{"get", "put"} { // the write starts where the read has succeeded
		if err := calls[name](ctx, c, "foo"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWriteStaysWithAServerThatMayHaveIt(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	c := newClient(t, frozen(t), serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		accept(w, r)
	}))
	ctx, cancel := context.WithTimeout(t.Context(), 1200*time.Millisecond)
	defer cancel()
	if err := calls["put"](ctx, c, "foo"); !errors.Is(err, context.DeadlineExceeded) || requests.Load() != 0 {
		t.Errorf("got %v and %d requests at the second server, want a timeout and none", err, requests.Load())
	}
	if err := calls["put"](t.Context(), c, "foo"); err != nil {
		t.Errorf("next write: %v", err)
	}
}

func TestConnectKeepsTheFirstWriteFromAFrozenServer(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := newClient(t, frozen(t), serve(t, accept))
	if err := errors.Join(c.Connect(ctx), calls["put"](ctx, c, "foo")); err != nil {
		t.Error(err)
	}
}

// A rejection would tell the caller that nothing was written.
func TestAmbiguousIncrementIsNotReportedAsARejection(t *testing.T) {
	notReady := serve(t, func(w http.ResponseWriter, _ *http.Request) { problem(w, 503, `{"type":"urn:snakes:error:not-ready"}`) })
	_, _, err := newClient(t, notReady, hangingUp(t)).Add(t.Context(), "foo", 1, 0, client.Default)
	if !errors.Is(err, client.ErrUnreachable) || !strings.Contains(err.Error(), "may have been executed") {
		t.Errorf("got %v, want ErrUnreachable with an unknown outcome", err)
	}
}

// halfResponse returns the URL of a server that sends the first half of a response and then calls
// next.
func halfResponse(t *testing.T, status int, next func(*http.Request)) string {
	t.Helper()
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "8")
		w.WriteHeader(status)
		fmt.Fprint(w, "half")
		w.(http.Flusher).Flush()
		next(r)
	})
}

func hangUp(*http.Request) { panic(http.ErrAbortHandler) }

func TestTruncatedResponseCausesAFailover(t *testing.T) {
	t.Parallel()
	whole := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/-/batch" {
			fmt.Fprint(w, `[{"status":200,"etag":"a"},{"status":200,"etag":"b"}]`)
		} else {
			fmt.Fprint(w, "whole")
		}
	})
	gets := []client.Operation{{Key: "a"}, {Key: "b"}}
	for _, status := range []int{http.StatusOK, http.StatusNotFound, http.StatusServiceUnavailable} {
		dying := halfResponse(t, status, hangUp)
		if v, _, err := newClient(t, dying, whole).Get(t.Context(), "foo", client.Default); err != nil || string(v.Data) != "whole" {
			t.Errorf("get after status %d: got %q, %v; want the second server's value", status, v.Data, err)
		}
		if _, err := newClient(t, dying, whole).Batch(t.Context(), gets); err != nil {
			t.Errorf("batch after status %d: %v", status, err)
		}
		v, _, err := newClient(t, dying).Get(t.Context(), "foo", client.Default)
		if !errors.Is(err, client.ErrUnreachable) || !errors.Is(err, io.ErrUnexpectedEOF) || v.Data != nil {
			t.Errorf("get from a single server after status %d: got %q, %v; want ErrUnreachable with its cause", status, v.Data, err)
		}
	}
}

// A second download would only compete with the first for a slow link.
func TestSlowDownloadIsNotSentToASecondServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 30
		slow := answering(func(r *http.Request) io.Reader {
			if r.URL.Hostname() != "a" {
				t.Errorf("the read was also sent to %s", r.URL.Host)
			}
			body, w := io.Pipe()
			go func() {
				defer w.Close()
				for range size {
					time.Sleep(300 * time.Millisecond)
					fmt.Fprint(w, "x")
				}
			}()
			return body
		})
		c := configured(t, client.Config{Servers: []string{"http://a", "http://b"}, HTTPClient: &http.Client{Transport: slow}})
		if v, _, err := c.Get(t.Context(), "foo", client.Default); err != nil || len(v.Data) != size {
			t.Errorf("got %d bytes and %v, want %d bytes", len(v.Data), err, size)
		}
	})
}

func TestReadLeavesAFrozenServerAfterHalfASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := answering(func(r *http.Request) io.Reader {
			switch r.URL.Hostname() {
			case "frozen":
				return nil
			case "freezing":
				return io.MultiReader(strings.NewReader("half"), &dripping{ctx: r.Context()})
			}
			return strings.NewReader("whole")
		})
		c := configured(t, client.Config{Servers: []string{"freezing", "frozen", "ready"}, HTTPClient: &http.Client{Transport: servers}})
		start := time.Now()
		v, _, err := c.Get(t.Context(), "foo", client.Default)
		if took := time.Since(start); err != nil || string(v.Data) != "whole" || took != time.Second {
			t.Errorf("got %q and %v after %v, want the third server's value after 1s", v.Data, err, took)
		}
	})
}

// A restore is one of the few writes that are repeated.
func TestRejectionAfterALostConnectionHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	const tooFew = `{"type":"urn:snakes:error:quorum","written":false}`
	rejecting := serve(t, func(w http.ResponseWriter, _ *http.Request) { problem(w, 503, tooFew) })
	full := serve(t, func(w http.ResponseWriter, _ *http.Request) { problem(w, 507, `{"type":"urn:snakes:error:disk-full"}`) })
	for name, row := range map[string]struct {
		c    *client.Client
		want client.Written
	}{
		"refused, then rejected":   {newClient(t, refusing(t), rejecting), client.WrittenNo},
		"lost, then rejected":      {newClient(t, hangingUp(t), rejecting), client.WrittenUnknown},
		"rejected, then lost":      {newClient(t, rejecting, hangingUp(t)), client.WrittenUnknown},
		"lost, then a final error": {newClient(t, hangingUp(t), full), client.WrittenUnknown},
	} {
		_, err := row.c.Restore(t.Context(), strings.NewReader("backup"), client.RestoreOptions{})
		e, ok := errors.AsType[*client.Error](err)
		if !ok || e.Written != row.want || strings.Contains(err.Error(), "may have been executed") != (row.want == client.WrittenUnknown) {
			t.Errorf("%s: got %v (%+v), want Written %q", name, err, e, row.want)
		}
	}
}

func TestWriteWhoseResponseWasLostIsNotRepeated(t *testing.T) {
	t.Parallel()
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer gateway.Close()
	ctx := t.Context()
	second := func(_ any, err error) error { return err }
	batch := []client.Operation{{Method: http.MethodPut, Key: "a"}, {Method: http.MethodDelete, Key: "b"}}
	for name, write := range map[string]func(c *client.Client) error{
		"put":    func(c *client.Client) error { return calls["put"](ctx, c, "foo") },
		"delete": func(c *client.Client) error { return calls["delete"](ctx, c, "foo") },
		"set TTL": func(c *client.Client) error {
			return second(c.SetTTL(ctx, "foo", 0, client.Condition{}, client.Default))
		},
		"batch":  func(c *client.Client) error { return second(c.Batch(ctx, batch)) },
		"forget": func(c *client.Client) error { return c.Forget(ctx, "a", false) },
	} {
		for _, lost := range []string{hangingUp(t), halfResponse(t, http.StatusCreated, hangUp), gateway.URL} {
			var requests atomic.Int32
			c := newClient(t, lost, serve(t, func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				accept(w, r)
			}))
			if err := write(c); !errors.Is(err, client.ErrMaybeExecuted) || requests.Load() != 0 {
				t.Errorf("%s: got %v and %d repetitions, want ErrMaybeExecuted and none", name, err, requests.Load())
			}
			if err := calls["put"](ctx, c, "foo"); err != nil {
				t.Errorf("the write after the %s did not start at the next server: %v", name, err)
			}
		}
	}
}

func TestBatchDoesNotRepeatAnOperationWithAnUnknownOutcome(t *testing.T) {
	s := &batchServer{answer: map[string]string{"b": `{"status":503,"error":{"type":"urn:snakes:error:overloaded","written":"unknown"}}`}}
	_, err := newClient(t, serve(t, s.ServeHTTP)).Batch(t.Context(), []client.Operation{{Method: http.MethodPut, Key: "a"}, {Method: http.MethodPut, Key: "b"}})
	if !errors.Is(err, client.ErrMaybeExecuted) || len(s.got) != 2 {
		t.Errorf("got %v after %q, want ErrMaybeExecuted after two operations", err, s.got)
	}
}

// unwritableConn fails its writes once isBroken is set.
type unwritableConn struct {
	net.Conn
	isBroken *atomic.Bool
}

func (c unwritableConn) Write(p []byte) (int, error) {
	if c.isBroken.Load() {
		return 0, io.ErrClosedPipe
	}
	return c.Conn.Write(p)
}

func TestWriteFailsOverIfAReusedConnectionHasSentNothing(t *testing.T) {
	stopping, other := serve(t, accept), serve(t, accept)
	var hasStopped atomic.Bool
	transport := &http.Transport{DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
		if "http://"+address == other {
			return net.Dial(network, address)
		}
		if hasStopped.Load() {
			return nil, errors.New("connection refused")
		}
		conn, err := net.Dial(network, address)
		return unwritableConn{conn, &hasStopped}, err
	}}
	c := configured(t, client.Config{Servers: []string{stopping, other}, HTTPClient: &http.Client{Transport: transport}})
	for range 2 {
		if err := calls["delete"](t.Context(), c, "foo"); err != nil {
			t.Error(err)
		}
		hasStopped.Store(true)
	}
}

func TestWriteAfterAPauseAvoidsAStoppingServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		isStopping := false
		transport := transportFunc(func(r *http.Request) (*http.Response, error) {
			got = append(got, r.Method+" "+r.URL.Hostname())
			w := httptest.NewRecorder()
			w.Header().Set("Snakes-Node", "a")
			accept(w, r)
			response := w.Result()
			response.Close = isStopping && r.URL.Hostname() == "a"
			return response, nil
		})
		c := configured(t, client.Config{Servers: []string{"a", "b"}, HTTPClient: &http.Client{Transport: transport}})
		for i, pause := range []time.Duration{0, 100 * time.Millisecond, time.Second, time.Second} {
			time.Sleep(pause)
			isStopping = i == 3
			if err := calls["put"](t.Context(), c, "foo"); err != nil {
				t.Error(err)
			}
		}
		if want := []string{"PUT a", "PUT a", "GET a", "PUT a", "GET a", "PUT b"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestRequestsThatCannotBeRepeatedStayWithALostServer(t *testing.T) {
	t.Parallel()
	other := serve(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the second server received %s", r.URL.Path) })
	dying := halfResponse(t, http.StatusOK, hangUp)
	_, _, addErr := newClient(t, dying, other).Add(t.Context(), "foo", 1, 0, client.Default)
	_, takeErr := newClient(t, dying, other).Batch(t.Context(), []client.Operation{{Key: "foo"}, {Method: http.MethodDelete, Key: "foo"}})
	_, drainErr := newClient(t, dying, other).Drain(t.Context())
	for name, err := range map[string]error{"increment": addErr, "read and delete": takeErr, "drain": drainErr} {
		if !errors.Is(err, client.ErrUnreachable) || !strings.Contains(err.Error(), "may have been executed") {
			t.Errorf("%s: got %v, want ErrUnreachable with an unknown outcome", name, err)
		}
	}
}

// fakeCluster is a set of servers that list the same members.
type fakeCluster struct {
	members atomic.Pointer[client.Members]
}

func (f *fakeCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if w.Header().Set("Snakes-Node", "a"); r.URL.Path != "/-/members" {
		accept(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(f.members.Load())
}

func (f *fakeCluster) start(t *testing.T) *httptest.Server {
	s := httptest.NewServer(f)
	t.Cleanup(s.Close)
	return s
}

func (f *fakeCluster) list(writable bool, servers ...*httptest.Server) {
	m := &client.Members{Writable: writable}
	for _, s := range servers {
		m.Members = append(m.Members, client.Member{Address: s.Listener.Addr().String(), State: "alive"})
	}
	f.members.Store(m)
}

func TestDiscoveryFailsOverFromOneSeedAndFollowsTheMembers(t *testing.T) {
	var f fakeCluster
	seed, second, third := f.start(t), f.start(t), f.start(t)
	f.list(true, seed, second)
	plain, c := newClient(t, seed.URL), configured(t, client.Config{Servers: []string{seed.URL}, Discover: true})
	session := c.Session()
	if err := errors.Join(calls["put"](t.Context(), c, "foo"), calls["put"](t.Context(), plain, "foo")); err != nil {
		t.Fatal(err)
	}
	seed.Close()
	if err := errors.Join(calls["get"](t.Context(), session, "foo"), calls["put"](t.Context(), c, "foo")); err != nil {
		t.Errorf("with discovery: %v", err)
	}
	if err := calls["put"](t.Context(), plain, "foo"); !errors.Is(err, client.ErrUnreachable) {
		t.Errorf("without discovery: got %v, want ErrUnreachable", err)
	}
	expect := func(when string, want ...string) {
		t.Helper()
		if err := c.Discover(t.Context()); err != nil || !slices.Equal(c.Servers(), want) {
			t.Errorf("%s: got %v and %v, want %v", when, c.Servers(), err, want)
		}
	}
	f.list(false, third)
	expect("from a node without a majority", seed.URL, third.URL, second.URL)
	f.list(true, third)
	expect("after a member was replaced", seed.URL, third.URL)
}

func TestDiscoveryRetriesInTheBackground(t *testing.T) {
	t.Parallel()
	var f fakeCluster
	var isUp atomic.Bool
	other := f.start(t)
	f.list(true, other)
	seed := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if !isUp.Load() {
			panic(http.ErrAbortHandler)
		}
		f.ServeHTTP(w, r)
	})
	c := configured(t, client.Config{Servers: []string{seed}, Discover: true})
	if _ = c.Connect(t.Context()); !errors.Is(c.DiscoveryError(), client.ErrUnreachable) {
		t.Errorf("got %v, want ErrUnreachable", c.DiscoveryError())
	}
	isUp.Store(true)
	for deadline := time.Now().Add(time.Minute); c.DiscoveryError() != nil || len(c.Servers()) != 2; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("got %v and %v, want two servers", c.Servers(), c.DiscoveryError())
		}
	}
}

func TestDiscoveryDoesNotExposeTheToken(t *testing.T) {
	var f fakeCluster
	f.list(true, f.start(t))
	gateway := httptest.NewTLSServer(&f)
	defer gateway.Close()
	c := configured(t, client.Config{Servers: []string{gateway.URL}, HTTPClient: gateway.Client(), Token: "secret", Discover: true})
	if err := c.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.DiscoveryError(); err == nil || !strings.Contains(err.Error(), "clear text") || len(c.Servers()) != 1 {
		t.Errorf("got %v and %v, want only the gateway and an error about clear text", c.Servers(), err)
	}
}

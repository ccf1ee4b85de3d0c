package nodetest

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// HTTPCall is an HTTP request in progress.
type HTTPCall struct {
	t       *testing.T
	request string
	Cancel  context.CancelFunc
	done    chan struct{}
	Got     string // the status and the body, or "closed"
	header  http.Header
}

// Call starts a request of the form "METHOD TARGET BODY" on a new connection. header has pairs of names and values.
func (r *Running) Call(t *testing.T, request string, header ...string) *HTTPCall {
	t.Helper()
	return CallURL(t, "http://"+r.node.Address(), request, header...)
}

// CallURL is Call for the server with the given URL.
func CallURL(t *testing.T, server, request string, header ...string) *HTTPCall {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	c := &HTTPCall{t: t, request: request, Cancel: cancel, done: make(chan struct{}), Got: "closed"}
	parts := append(strings.SplitN(request, " ", 3), "")
	out, err := http.NewRequestWithContext(ctx, parts[0], server+parts[1], strings.NewReader(parts[2]))
	if err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(header, 2) {
		out.Header.Set(pair[0], pair[1])
	}
	go func() {
		defer close(c.done)
		if response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(out); err == nil {
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body) // a truncated body fails the comparison
			c.Got = strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", string(body)))
			c.header = response.Header
		}
	}()
	return c
}

// Want checks the response and returns its header. "..." in want matches any text.
func (c *HTTPCall) Want(want string) http.Header {
	c.t.Helper()
	<-c.done
	if !matchesPattern(c.Got, want) {
		c.t.Errorf("%.200s: got %.500s, want %.200s", c.request, c.Got, want)
	}
	return c.header
}

func matchesPattern(got, want string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, ".*")
	return got == want || regexp.MustCompile("(?s)^"+pattern+"$").MatchString(got)
}

// Post is Call for Redis commands. request starts with the database.
func (r *Running) Post(t *testing.T, request string, header ...string) *HTTPCall {
	t.Helper()
	return r.Call(t, "POST /-/redis/"+request, header...)
}

// LockClient returns a client of this node that fails over to the others.
func (r *Running) LockClient(t testing.TB, others ...*Running) *client.Client {
	t.Helper()
	servers := []string{r.node.Address()}
	for _, other := range others {
		servers = append(servers, other.node.Address())
	}
	c, err := client.New(client.Config{Servers: servers})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Ask sends a request and returns "status body", or the error if there is no response.
func Ask(t testing.TB, address, method, path, body string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(fmt.Sprintf("%d %s", response.StatusCode, b))
}

// Ask is the function Ask for this node.
func (r *Running) Ask(t testing.TB, method, path, body string) string {
	t.Helper()
	return Ask(t, r.node.Address(), method, path, body)
}

// NewClient returns a client of this node with a token, which may be empty.
func (r *Running) NewClient(t *testing.T, token string) *client.Client {
	c, err := client.New(client.Config{Servers: []string{"http://" + r.node.Address()}, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// SubscribeHTTP subscribes, and returns a function that checks the next event.
func SubscribeHTTP(t *testing.T, c *client.Client, sub client.Subscription) func(client.MessageType, string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	next, stop := iter.Pull2(c.Subscribe(ctx, sub))
	t.Cleanup(stop)
	t.Cleanup(cancel)
	want := func(kind client.MessageType, data string) {
		t.Helper()
		if m, err, _ := next(); err != nil || m.Type != kind || string(m.Data) != data {
			t.Fatalf("got %s %.40q and %v, want %s %.40q", m.Type, m.Data, err, kind, data)
		}
	}
	want(client.Subscribed, "")
	return want
}

//go:build e2e

package test

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// forEachProxy runs a test with the name of each supplied proxy.
func forEachProxy(t *testing.T, test func(t *testing.T, proxy string)) {
	t.Parallel()
	for _, proxy := range []string{"HAProxy", "nginx"} {
		t.Run(proxy, func(t *testing.T) {
			t.Parallel()
			cluster.NeedPrograms(t, strings.ToLower(proxy))
			test(t, proxy)
		})
	}
}

// startProxy starts a proxy in front of one node, and returns its address. nginx allows Redis commands.
func startProxy(t *testing.T, proxy, node string) (address string) {
	t.Helper()
	var text string
	if proxy == "nginx" {
		address, text = configureNginx(t, nil, node)
		runNginx(t, address, allowCommands(text))
	} else {
		address, text = configureHAProxy(t, "", node)
		// After failed health checks, HAProxy would close connections itself, and hide whether it forwards a disconnect.
		runHAProxy(t, address, strings.Replace(text, "default-server check ", "default-server ", 1))
	}
	return address
}

// allowCommands edits the configuration of nginx as its comment describes.
func allowCommands(text string) string {
	return strings.Replace(text, `# "POST commands"`, `"POST commands"`, 1)
}

// proxyLogin sends each request with the password for nginx. It uses a new connection, so that it never retries.
type proxyLogin struct{}

func (proxyLogin) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.SetBasicAuth("ann", "password")
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

// openThrough sends a request through a proxy. headers has pairs of names and values.
func openThrough(ctx context.Context, address, method, target, body string, headers ...string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address+target, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return (&http.Client{Transport: proxyLogin{}, Timeout: time.Minute}).Do(r)
}

// sendThrough is openThrough for a response that is not a stream.
func sendThrough(address, method, target, body string, headers ...string) cluster.Response {
	response, err := openThrough(context.Background(), address, method, target, body, headers...)
	if err != nil {
		return cluster.Response{Err: err}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return cluster.Response{Status: response.StatusCode, Header: response.Header, Body: string(text), Err: err}
}

// startBehindProxy starts a node with database 1, and returns it with the address of its proxy.
func startBehindProxy(t *testing.T, proxy string) (*cluster.Node, string) {
	t.Helper()
	c := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--keys", "any"}})
	c.Start()
	n := c.Node(0)
	must(t, n.Retry("POST", "/-/redis/1", `["SET","other",1]`).Expect(http.StatusOK))
	return n, startProxy(t, proxy, n.Addr())
}

func TestApplicationRequestsThroughProxies(t *testing.T) {
	forEachProxy(t, func(t *testing.T, proxy string) {
		_, address := startBehindProxy(t, proxy)
		for _, row := range []struct{ method, target, body, want string }{
			{"POST", "/visits?add=20", "", "20"},
			{"POST", "/-/value?key=1/visits&add=30", "", "30"},
			{"GET", "/-/value?key=visits", "", "20"},
			{"GET", "/-/keys?prefix=1/", "", "1/visits"},
			{"POST", "/-/batch", `[{"get":"visits"}]`, `"20"`},
			{"LOCK", "/state", `{"ID":"1"}`, ""},
			{"POST", "/state?ID=1", `{"serial":7}`, ""},
			{"UNLOCK", "/state", `{"ID":"1"}`, ""},
			{"GET", "/state", "", `{"serial":7}`},
			{"POST", "/-/lock?key=jobs/daily", "", "holder"},
			{"POST", "/-/redis/1", `["INCR","visits"]`, `{"result":31}`},
			{"POST", "/-/redis/1/pipeline", `[["INCR","visits"]]`, `[{"result":32}]`},
			{"POST", "/-/redis/1/multi-exec", `[["INCR","visits"],["INCR","b"]]`, `[{"result":33},{"result":1}]`},
		} {
			r := sendThrough(address, row.method, row.target, row.body)
			if r.Status/100 != 2 || !strings.Contains(r.Body, row.want) {
				t.Errorf("%s %s: got %s, want success and %q", row.method, row.target, r, row.want)
			}
			if row.method == "GET" {
				continue
			}
			// A browser adds the password for nginx to the requests of any site.
			r = sendThrough(address, row.method, row.target, row.body, "Origin", "http://other.example")
			if r.Status != http.StatusForbidden {
				t.Errorf("%s %s from another site: got %s, want 403", row.method, row.target, r)
			}
		}
	})
}

func TestWaitingRequestsThroughProxies(t *testing.T) {
	forEachProxy(t, func(t *testing.T, proxy string) {
		n, address := startBehindProxy(t, proxy)
		var clients sync.WaitGroup
		defer clients.Wait()
		for _, row := range []struct{ method, target, body string }{
			{"GET", "/news?wait=50s", ""},
			{"GET", "/-/value?key=1/news&wait=50s", ""},
			{"POST", "/-/redis/1", `["BLMOVE","jobs","active","RIGHT","LEFT",50]`},
		} {
			clients.Go(func() {
				if r := sendThrough(address, row.method, row.target, row.body); !strings.Contains(r.Body, "hello") {
					t.Errorf("%s %s: got %s, want the later value", row.method, row.target, r)
				}
			})
		}
		must(t, sendThrough(address, "POST", "/-/redis/1", `["BLPOP","jobs",1]`).Expect(http.StatusOK))
		must(t, n.Put("news", "hello").Expect(http.StatusCreated))
		must(t, n.Do("POST", "/-/redis/1/pipeline", `[["SET","news","hello"],["LPUSH","jobs","hello"]]`).Expect(http.StatusOK))
	})
}

func TestProxiesDoNotBufferStreams(t *testing.T) {
	forEachProxy(t, func(t *testing.T, proxy string) {
		_, address := startBehindProxy(t, proxy)
		for _, row := range []struct{ stream, method, target string }{
			{"/-/watch?key=news&values=1", "PUT", "/news"},
			{"/-/subscribe?channel=news", "POST", "/-/publish?channel=news"},
		} {
			stream, err := openThrough(t.Context(), address, "GET", row.stream, "")
			must(t, err)
			sent := sendThrough(address, row.method, row.target, "hello")
			for lines := bufio.NewScanner(stream.Body); !strings.Contains(lines.Text(), "hello"); {
				if !lines.Scan() {
					t.Fatalf("%s ended with %s, %v after %s", row.stream, stream.Status, lines.Err(), sent)
				}
			}
			must(t, stream.Body.Close())
		}
	})
}

func TestSemaphoresThroughProxies(t *testing.T) {
	forEachProxy(t, func(t *testing.T, proxy string) {
		_, address := startBehindProxy(t, proxy)
		c, err := client.New(client.Config{
			Servers: []string{"http://" + address}, HTTPClient: &http.Client{Transport: proxyLogin{}},
		})
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		config := client.LockConfig{Holders: 2, TTL: 10 * time.Minute}
		first, err := c.Lock(ctx, "pool", config)
		must(t, err)
		second, err := c.Lock(ctx, "pool", config)
		must(t, err)
		released := make(chan error, 1)
		release := sync.OnceFunc(func() { time.AfterFunc(time.Second/2, func() { released <- first.Unlock(ctx) }) })
		config.Waits = func(string) { release() }
		third, err := c.Lock(ctx, "pool", config)
		must(t, err)
		must(t, <-released)
		must(t, second.Unlock(ctx))
		must(t, third.Unlock(ctx))
	})
}

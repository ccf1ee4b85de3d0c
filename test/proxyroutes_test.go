//go:build e2e

package test

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// proxyMode is how a proxy treats a request.
type proxyMode string

const (
	isBlocked  proxyMode = "blocked"
	isRetried  proxyMode = "retried"
	isSentOnce proxyMode = "sent once"
	mayWait    proxyMode = "sent once, with a long timeout"
	isOptional proxyMode = "blocked, unless Redis commands are enabled"
)

// nginxModes has a decision for every route in the index of the API. For HAProxy, each one is mayWait.
var nginxModes = map[string]proxyMode{
	"GET /KEY":                    isRetried,
	"GET /KEY?r=1&wait=60s":       mayWait,
	"PUT /KEY":                    isSentOnce,
	"POST /KEY":                   isSentOnce,
	"DELETE /KEY":                 isSentOnce,
	"LOCK /KEY":                   isSentOnce,
	"UNLOCK /KEY":                 isSentOnce,
	"GET /-/value":                isRetried,
	"GET /-/value?key=a&wait=60s": mayWait,
	"PUT /-/value":                isSentOnce,
	"POST /-/value":               isSentOnce,
	"DELETE /-/value":             isSentOnce,
	"GET /-/keys":                 isRetried,
	"DELETE /-/keys":              isBlocked,
	"POST /-/batch":               isSentOnce,
	"GET /-/watch":                isRetried,
	"POST /-/publish":             isSentOnce,
	"GET /-/subscribe":            isRetried,

	"GET /-/locks/KEY":    isRetried,
	"PUT /-/locks/KEY":    isRetried,
	"POST /-/locks/KEY":   mayWait,
	"DELETE /-/locks/KEY": isSentOnce,
	"GET /-/lock":         isRetried,
	"PUT /-/lock":         isRetried,
	"POST /-/lock":        mayWait,
	"DELETE /-/lock":      isSentOnce,

	"POST /-/redis/NUMBER":            isOptional,
	"POST /-/redis/NUMBER/pipeline":   isOptional,
	"POST /-/redis/NUMBER/multi-exec": isOptional,

	"GET /-/members": isRetried,
	"GET /-/healthy": isRetried,
	"GET /-/ready":   isRetried,

	"GET /":                            isBlocked,
	"OPTIONS /":                        isBlocked,
	"GET /-/":                          isBlocked,
	"GET /-/openapi.json":              isBlocked,
	"GET /-/conflicts":                 isBlocked,
	"GET /-/conflicts/KEY":             isBlocked,
	"GET /-/history":                   isBlocked,
	"GET /-/history/KEY":               isBlocked,
	"GET /-/history-states":            isBlocked,
	"GET /-/history-prefixes":          isBlocked,
	"GET /-/inspect/KEY":               isBlocked,
	"GET /-/hot-keys":                  isBlocked,
	"GET /-/digest":                    isBlocked,
	"GET /-/metrics":                   isBlocked,
	"GET /-/events":                    isBlocked,
	"GET /-/log-level":                 isBlocked,
	"GET /-/databases":                 isBlocked,
	"GET /-/tokens":                    isBlocked,
	"GET /-/debug/pprof/profile":       isBlocked,
	"GET /-/debug/pprof/heap":          isBlocked,
	"GET /-/debug/pprof/allocs":        isBlocked,
	"GET /-/debug/pprof/goroutine":     isBlocked,
	"GET /-/debug/pprof/goroutineleak": isBlocked,
	"GET /-/backup":                    isBlocked,
	"PUT /-/log-level":                 isBlocked,
	"PUT /-/databases/NUMBER":          isBlocked,
	"POST /-/check/NUMBER":             isBlocked,
	"POST /-/accept/NUMBER":            isBlocked,
	"POST /-/tokens":                   isBlocked,
	"POST /-/restore":                  isBlocked,
	"POST /-/drain":                    isBlocked,
	"POST /-/undrain":                  isBlocked,
	"POST /-/leave":                    isBlocked,
	"POST /-/repair":                   isBlocked,
	"PUT /-/tokens":                    isBlocked,
	"DELETE /-/databases/NUMBER":       isBlocked,
	"PUT /-/history-prefixes":          isBlocked,
	"DELETE /-/history-prefixes":       isBlocked,
	"DELETE /-/history/KEY":            isBlocked,
	"DELETE /-/tokens":                 isBlocked,
	"DELETE /-/members/NAME-OR-ID":     isBlocked,
}

func TestEveryRouteHasADecisionForNginx(t *testing.T) {
	t.Parallel()
	index := cluster.Start(t, 1).Node(0).Do("GET", "/-/", "")
	routes := regexp.MustCompile(`(?m)^([A-Z]+) +(/[^ ?\[]*)`).FindAllStringSubmatch(index.Body, -1)
	if len(routes) < len(nginxModes)/2 {
		t.Fatalf("found only %d routes in %s", len(routes), index)
	}
	for _, match := range routes {
		if route := match[1] + " " + match[2]; nginxModes[route] == "" {
			t.Errorf("decide how %s treats %s, and add it to nginxModes", nginxFile, route)
		}
	}
}

// faultyUpstream fails each request as its header Fault demands, and counts the arrivals.
type faultyUpstream struct {
	mu       sync.Mutex // guards arrivals
	arrivals map[string]int
}

// shortTimeout replaces nginx's timeout for requests that do not wait.
const shortTimeout = 2 * time.Second

func (u *faultyUpstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // receive the whole request before breaking the connection
	fault := r.Header.Get("Fault")
	u.mu.Lock()
	u.arrivals[fault+r.Method+r.RequestURI]++
	u.mu.Unlock()
	switch fault {
	case "disconnect":
		panic(http.ErrAbortHandler)
	case "reject":
		w.WriteHeader(http.StatusServiceUnavailable)
	case "delay":
		time.Sleep(2 * shortTimeout)
	}
}

// observe determines how the proxy at address treats a request.
func (u *faultyUpstream) observe(address, method, target string) proxyMode {
	send := func(fault string) (status, arrivals int) {
		response := sendThrough(address, method, target, "", "Fault", fault)
		u.mu.Lock()
		defer u.mu.Unlock()
		return response.Status, u.arrivals[fault+method+target]
	}
	status, rejections := send("reject")
	send("none") // leaves an idle connection, which proxies treat differently
	_, disconnects := send("disconnect")
	switch {
	case status == http.StatusForbidden && rejections+disconnects == 0:
		return isBlocked
	case rejections > 1 && disconnects > 1:
		return isRetried
	case status != http.StatusServiceUnavailable || rejections != 1 || disconnects != 1:
		return "retried after only some failures, or lost"
	}
	switch status, arrivals := send("delay"); {
	case arrivals != 1:
		return "retried after a timeout"
	case status == http.StatusOK:
		return mayWait
	}
	return isSentOnce
}

func TestEveryRouteThroughBothProxies(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "nginx", "haproxy")
	var requests sync.WaitGroup
	defer requests.Wait()
	for _, proxy := range []string{"HAProxy", "nginx", "nginx with commands"} {
		upstream := &faultyUpstream{arrivals: make(map[string]int)}
		server := httptest.NewServer(upstream)
		t.Cleanup(server.Close)
		node := server.Listener.Addr().String()
		var address, text string
		if proxy == "HAProxy" {
			address = startProxy(t, proxy, node)
		} else {
			address, text = configureNginx(t, nil, node, node)
			text = strings.ReplaceAll(text, node+";", node+" max_fails=0;") // one row must not affect the others
			text = strings.Replace(text, " 30s;", " "+shortTimeout.String()+";", 1)
			if proxy != "nginx" {
				text = allowCommands(text)
			}
			runNginx(t, address, text)
		}
		for _, route := range slices.Sorted(maps.Keys(nginxModes)) {
			want := nginxModes[route]
			switch {
			case proxy == "nginx" && want == isOptional:
				want = isBlocked
			case proxy == "HAProxy" || want == isOptional:
				want = mayWait
			}
			method, target, _ := strings.Cut(strings.NewReplacer("KEY", "a/b", "NUMBER", "1").Replace(route), " ")
			methods := []string{method}
			if method == http.MethodGet {
				methods = append(methods, http.MethodHead)
			}
			for _, method := range methods {
				requests.Go(func() {
					if got := upstream.observe(address, method, target); got != want {
						t.Errorf("%s: %s %s is %s, want it %s", proxy, method, target, got, want)
					}
				})
			}
		}
	}
}

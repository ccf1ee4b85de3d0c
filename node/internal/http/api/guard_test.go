package api

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
)

// statusOf sends a request, "METHOD /path", and returns the response status and any problem code.
func statusOf(n *webtest.Node, what string, headers ...string) string {
	n.T.Helper()
	method, path, _ := strings.Cut(what, " ")
	a := n.Request(method, path, "", headers...)
	if challenge := a.Header.Get("WWW-Authenticate"); (a.StatusCode == 401) != strings.HasPrefix(challenge, "Bearer realm=") && a.StatusCode != 403 {
		n.T.Errorf("%s: got status %d with challenge %q", what, a.StatusCode, challenge)
	}
	_, rest, _ := strings.Cut(a.Text, `"urn:snakes:error:`)
	code, _, _ := strings.Cut(rest, `"`)
	return strings.TrimSpace(fmt.Sprint(a.StatusCode, " ", code))
}

var changesOfTheCluster = []string{
	"POST /-/leave", "POST /-/drain", "POST /-/undrain", "POST /-/repair?accept-loss=1", "DELETE /-/members/" + idB, "PUT /-/log-level", "POST /-/whatever", "GET /-/backup", "POST /-/restore",
	"GET /-/debug/pprof/profile?seconds=0", "GET /-/debug/pprof/goroutine",
}

func TestOnlyThisMachineChangesTheClusterWithoutTokens(t *testing.T) {
	config, _ := fakes()
	n := start(t, config)
	proxy := httptest.NewServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.Address}))
	defer proxy.Close()
	proxied := *n
	proxied.Address = proxy.Listener.Addr().String()
	for _, what := range changesOfTheCluster {
		if got := statusOf(n, what); got == "403 forbidden" {
			t.Errorf("%s from this machine: got %s", what, got)
		}
		for _, header := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "Via", "X-Real-IP"} {
			if got := statusOf(n, what, header, "127.0.0.1"); got != "403 forbidden" {
				t.Errorf("%s with %s: got %s, want 403 forbidden", what, header, got)
			}
		}
		if got := statusOf(&proxied, what); got != "403 forbidden" {
			t.Errorf("%s through a proxy: got %s, want 403 forbidden", what, got)
		}
		// These come from a proxy that adds no header, or from DNS rebinding.
		for _, host := range []string{"evil.example", "evil.example:9000", "192.0.2.1:9000"} {
			if got := statusOf(n, what, "Host", host); got != "403 forbidden" {
				t.Errorf("%s asked of %s: got %s, want 403 forbidden", what, host, got)
			}
		}
	}
	for _, what := range []string{"GET /foo", "PUT /foo", "DELETE /foo", "GET /-/members", "GET /-/ready"} {
		if got := statusOf(&proxied, what); strings.HasPrefix(got, "40") && got != "404 not-found" {
			t.Errorf("%s through a proxy: got %s, want it served", what, got)
		}
	}
}

func TestARequestIsOfThisMachineByItsAddressAndTheNameItAsksFor(t *testing.T) {
	sender := web.SenderPerson
	g := &Guard{Hosts: []string{"my-node"}, Sender: func(*http.Request) web.Sender { return sender }}
	for remote, want := range map[string]bool{
		"127.0.0.1:1": true, "127.9.9.9:1": true, "[::1]:1": true, "[::ffff:127.0.0.1]:1": true,
		"192.0.2.1:1": false, "[2001:db8::1]:1": false, "": false, "localhost:1": false,
	} {
		r := httptest.NewRequest("POST", "http://localhost/-/leave", nil)
		r.RemoteAddr = remote
		if got := g.isLocalOperator(r); got != want {
			t.Errorf("from %q: got %v, want %v", remote, got, want)
		}
	}
	for _, host := range []string{"MY-NODE:9000", "192.0.2.1:9000", "[2001:db8::1]"} {
		r := httptest.NewRequest("POST", "http://"+host+"/-/leave", nil)
		r.RemoteAddr = "192.0.2.1:1"
		to := &net.TCPAddr{IP: net.ParseIP("192.0.2.1"), Port: 9000}
		r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, to))
		if got, want := g.isLocalOperator(r), !strings.HasPrefix(host, "["); got != want {
			t.Errorf("from the machine's own address, asked of %s: got %v, want %v", host, got, want)
		}
	}
	for sender, want := range map[web.Sender]bool{web.SenderUnknown: true, web.SenderPerson: true, web.SenderService: false, web.SenderElsewhere: false, web.SenderHidden: false} {
		g.Sender = func(*http.Request) web.Sender { return sender }
		r := httptest.NewRequest("POST", "http://localhost/-/leave", nil)
		r.RemoteAddr = "127.0.0.1:1"
		if got := g.isLocalOperator(r); got != want {
			t.Errorf("from sender %v: got %v, want %v", sender, got, want)
		}
	}
	g.Sender = func(*http.Request) web.Sender { return web.SenderPerson }
	old := httptest.NewRequest("POST", "http://localhost/-/leave", nil)
	old.RemoteAddr, old.ProtoMinor = "127.0.0.1:1", 0
	if g.isLocalOperator(old) {
		t.Error("HTTP/1.0, as proxies speak it: got true, want false")
	}
}

func TestTokensAllowWhatTheirRolesDo(t *testing.T) {
	set, err := token.Parse([]byte("read the-token-that-reads\nwrite the-token-that-writes\nadmin the-token-for-admins\n"))
	if err != nil {
		t.Fatal(err)
	}
	config, _ := fakes()
	config.LookupToken = set.Lookup
	n := start(t, config)
	const none, unknown, read, write, admin = "", "no-token-of-this-node", "the-token-that-reads", "the-token-that-writes", "the-token-for-admins"
	allowed := map[string][]string{ // the tokens that get through
		"GET /-/healthy": {none, unknown, read, write, admin},
		"GET /-/ready":   {none, unknown, read, write, admin},
		"GET /-/":        {none, unknown, read, write, admin},
		"GET /foo":       {read, write, admin},
		"HEAD /foo":      {read, write, admin},
		"GET /-/members": {read, write, admin},
		"GET /-/digest":  {read, write, admin},
		"GET /-/nothing": {read, write, admin},
		"POST /-/batch":  {read, write, admin}, // for its operations, see TestEachOperationOfABatchNeedsItsRole
		"PUT /foo":       {write, admin},
		"DELETE /foo":    {write, admin},
		"PUT /":          {write, admin},
		"PATCH /foo":     {write, admin},
		"PUT /%2D/leave": {admin}, // a proxy may decode it to /-/leave
	}
	for _, what := range changesOfTheCluster {
		allowed[what] = []string{admin}
	}
	allowed["GET /-/backup"] = []string{read, write, admin}
	for what, tokens := range allowed {
		for _, shown := range []string{none, unknown, read, write, admin} {
			want := "403"
			switch {
			case slices.Contains(tokens, shown):
				want = ""
			case shown == none || shown == unknown:
				want = "401"
			}
			var headers []string
			if shown != none {
				headers = []string{"Authorization", "Bearer " + shown}
			}
			got := statusOf(n, what, headers...)
			refused := strings.HasPrefix(got, "401") || strings.HasPrefix(got, "403")
			if want == "" && refused || want != "" && !strings.HasPrefix(got, want) {
				t.Errorf("%s with token %q: got %s, want %q", what, shown, got, want)
			}
		}
	}
	if got := statusOf(n, "GET /foo", "Authorization", "bearer "+read); strings.HasPrefix(got, "401") {
		t.Errorf("a scheme in lower case: got %s", got)
	}
	for _, header := range []string{read, "Basic " + read, "bearer" + read, "Bearer  " + read} {
		if got := statusOf(n, "GET /foo", "Authorization", header); got != "401 unauthorized" {
			t.Errorf("Authorization %q: got %s, want 401 unauthorized", header, got)
		}
	}
}

func TestPagesOfOtherSitesChangeNothing(t *testing.T) {
	config, _ := fakes()
	n := start(t, config)
	for _, what := range []string{"PUT /foo", "DELETE /foo", "POST /-/leave", "POST /-/batch", "DELETE /-/members/" + idB} {
		for _, headers := range [][]string{{"Origin", "http://evil.example"}, {"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "null"}} {
			if got := statusOf(n, what, headers...); got != "403 forbidden" {
				t.Errorf("%s with %v: got %s, want 403 forbidden", what, headers, got)
			}
		}
		for _, headers := range [][]string{nil, {"Origin", "http://" + n.Address}, {"Sec-Fetch-Site", "same-origin"}, {"Sec-Fetch-Site", "none"}} {
			if got := statusOf(n, what, headers...); got == "403 forbidden" {
				t.Errorf("%s with %v: got %s, want it served", what, headers, got)
			}
		}
	}
	if got := statusOf(n, "GET /-/members", "Origin", "http://evil.example"); got != "200" {
		t.Errorf("a read: got %s; what the page may see of it is up to the browser", got)
	}
}

func TestANodeOnLoopbackIsAskedByItsOwnNamesAlone(t *testing.T) {
	config, _ := fakes()
	config.Hosts, config.LoopbackOnly = []string{"my-node.example"}, true
	n := start(t, config)
	for host, want := range map[string]string{
		"localhost": "200", "LOCALHOST:9000": "200", "localhost.": "200", "a.localhost:1": "200", "127.0.0.1": "200", "127.0.0.2:80": "200",
		"[::1]:9000": "200", "my-node.example:9000": "200", n.Address: "200",
		"evil.example": "421 misdirected", "evil.example:9000": "421 misdirected", "127.0.0.1.evil.example": "421 misdirected",
		"localhost.evil.example": "421 misdirected", "192.0.2.1:9000": "421 misdirected", "evillocalhost": "421 misdirected",
	} {
		if got := statusOf(n, "GET /-/members", "Host", host); got != want {
			t.Errorf("Host %q: got %s, want %s", host, got, want)
		}
	}
	for header, want := range map[string]int{"X-Real-Ip: 192.0.2.1": 200, "Via: 1.1 a-proxy-for-browsers": 421} { // nginx sends the first
		if got := n.Raw("GET /-/members HTTP/1.0", header).StatusCode; got != want {
			t.Errorf("HTTP/1.0 for another name, with %s: got %d, want %d", header, got, want)
		}
	}
	for sender, want := range map[web.Sender]string{web.SenderService: "200", web.SenderPerson: "421 misdirected", web.SenderHidden: "421 misdirected"} {
		config.Sender = func(*http.Request) web.Sender { return sender }
		if got := statusOf(start(t, config), "GET /-/members", "Host", "evil.example"); got != want {
			t.Errorf("another name, asked by sender %v: got %s, want %s", sender, got, want)
		}
	}
	config.LoopbackOnly = false
	if got := statusOf(start(t, config), "GET /-/members", "Host", "anything.example"); got != "200" {
		t.Errorf("a node on the network: got %s, want 200: its names are given by others", got)
	}
}

// HAProxy considers a server down unless it responds to this with 2xx or 3xx.
func TestThePlainCheckOfHAProxySaysWhetherTheNodeIsReady(t *testing.T) {
	config, _ := fakes()
	drained := false
	config.Status.Drained = func() bool { return drained }
	n := start(t, config)
	for _, want := range []int{200, 503} {
		c := n.Dial()
		c.Send("OPTIONS / HTTP/1.0\r\n\r\n")
		if got := c.ReadResponse("OPTIONS").StatusCode; got != want {
			t.Errorf("drained: %t: got %d, want %d", drained, got, want)
		}
		drained = true
	}
}

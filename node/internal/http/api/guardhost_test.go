package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
)

const browser = "Mozilla/5.0"

func TestWithoutTokensABrowserNeedsANameThatNoWebsiteCanOwn(t *testing.T) {
	config, _ := fakes()
	config.Hosts = []string{"node.example.com"}
	n := start(t, config)
	for want, hosts := range map[string][]string{
		"200": {
			"localhost:9000", "a.localhost", "node1:9000", "192.0.2.1:9000", "[2001:db8::1]:9000", "NODE.example.com.:9000",
			"snakes.shop.svc", "snakes.shop.svc.cluster.local.", "host.docker.internal", "nas.home.arpa",
		},
		"421 misdirected": {
			"www.example.org", "WWW.EXAMPLE.ORG.:9000", "192.0.2.1.example.org", "local.example.org", "example.notlocal",
			"x.node.example.com", "snakes.shop",
		},
	} {
		for _, host := range hosts {
			if got := statusOf(n, "GET /-/members", "Host", host, "User-Agent", browser); got != want {
				t.Errorf("a browser with the host %q: got %s, want %s", host, got, want)
			}
			if got := statusOf(n, "GET /-/members", "Host", host); got != "200" {
				t.Errorf("another client with the host %q: got %s, want 200", host, got)
			}
		}
	}
}

func TestAPublicNameIsRejectedOnlyIfItMayBeRebound(t *testing.T) {
	const rejected = "421 misdirected"
	withTokens := func(c *testConfig) {
		c.LookupToken = func(string) token.Grant { return token.Grant{Role: token.Read} }
	}
	withOrigin := func(c *testConfig) { c.Origins = Origins{"https://app.example.com"} }
	behindProxy := func(c *testConfig) {
		c.LoopbackOnly = true
		c.Sender = func(*http.Request) web.Sender { return web.SenderService }
	}
	for name, row := range map[string]struct {
		configure func(*testConfig)
		headers   []string
		want      string
	}{
		"the page's own origin":       {withOrigin, []string{"Origin", "http://www.example.org"}, rejected},
		"an allowed origin":           {withOrigin, []string{"Origin", "https://app.example.com"}, "200"},
		"Node.js":                     {withOrigin, []string{"Accept-Language", "*", "Sec-Fetch-Mode", "cors"}, "200"},
		"a page that imitates it":     {withOrigin, []string{"Accept-Language", "*", "User-Agent", "node"}, rejected},
		"a browser behind a proxy":    {behindProxy, []string{"User-Agent", browser}, rejected},
		"a browser that needs tokens": {withTokens, []string{"User-Agent", browser}, "200"},
	} {
		config, _ := fakes()
		row.configure(&config)
		headers := append(row.headers, "Host", "www.example.org")
		if got := statusOf(start(t, config), "GET /-/members", headers...); got != row.want {
			t.Errorf("%s: got %s, want %s", name, got, row.want)
		}
	}
}

func TestRejectedHostNameErrorListsTheNamesThatWork(t *testing.T) {
	check := func(host string) error {
		r := httptest.NewRequest(http.MethodGet, "http://"+host+"/key", nil)
		r.Header.Set("User-Agent", "Deno/2.5.0")
		r.Header.Set("Accept-Language", "*")
		return new(Guard).checkHost(r)
	}
	rejection := check("snakes.production")
	for _, domain := range privateDomains {
		if rejection == nil || !strings.Contains(rejection.Error(), " "+domain) {
			t.Errorf("got %v, want an error that lists %s", rejection, domain)
		}
		if err := check("snakes.production" + domain); err != nil {
			t.Error(err)
		}
	}
}

func TestABrowserMayUseAnyNameOverTLS(t *testing.T) {
	for scheme, want := range map[string]bool{"http": true, "https": false} {
		r := httptest.NewRequest(http.MethodGet, scheme+"://kv.example.com/key", nil)
		r.Header.Set("User-Agent", browser)
		if err := new(Guard).checkHost(r); (err != nil) != want {
			t.Errorf("%s: got %v, want an error: %t", scheme, err, want)
		}
	}
}

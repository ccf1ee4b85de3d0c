//go:build e2e

package ui

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/protocol7/snakes/test/support/cluster"
)

// newOtherSite returns an empty tab, and the URL of a site that is not a node.
func newOtherSite(t *testing.T) (*tab, string) {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("<!doctype html><title>Another site</title><iframe name=sink></iframe>"))
	}))
	t.Cleanup(site.Close)
	ctx, cancel := chromedp.NewContext(browser(t), chromedp.WithNewBrowserContext())
	t.Cleanup(cancel)
	must(t, chromedp.Do(ctx)) // a tab that an action opens would close at that action's timeout
	return &tab{t: t, ctx: ctx}, site.URL
}

// sendCommands pushes an element in each way that a page has, and returns the response to CONFIG.
const sendCommands = `(async url => {
	const post = (body, more) => fetch(url, {method: "POST", body, ...more}).then(r => r.text(), e => e.name);
	await post('["RPUSH","sent","cors"]', {headers: {"Content-Type": "application/json"}});
	await post('["RPUSH","sent","simple"]', {mode: "no-cors"});
	await fetch(url + "/rpush/sent/get", {mode: "no-cors"}).catch(() => {});
	const form = Object.assign(document.createElement("form"), {action: url, method: "POST", enctype: "text/plain", target: "sink"});
	form.append(Object.assign(document.createElement("input"), {name: '["RPUSH","sent","form', value: '"]'}));
	document.body.append(form);
	await new Promise(done => { document.querySelector("iframe").onload = done; form.submit() });
	return post('["CONFIG","GET","*"]');
})("http://%s/-/redis/0")`

func TestAnotherSiteRunsCommandsOnlyIfItIsAllowed(t *testing.T) {
	page, site := newOtherSite(t)
	site = strings.Replace(site, "127.0.0.1", "localhost", 1) // another port would be the same site
	for _, row := range []struct {
		args           []string
		config, pushed string
	}{
		{nil, "TypeError", `[]`},
		{[]string{"--allow-origin", site}, "needs a Redis connection", `["cors","simple","form="]`},
	} {
		c := cluster.New(t, cluster.Options{Nodes: 1, Args: row.args})
		c.Start()
		page.do(chromedp.Navigate(site))
		if got := eval[string](page, fmt.Sprintf(sendCommands, c.Node(0).Addr())); !strings.Contains(got, row.config) {
			t.Errorf("CONFIG with %v: got %s, want %s", row.args, got, row.config)
		}
		pushed := c.Node(0).Retry(http.MethodPost, "/-/redis/0", `["LRANGE","sent",0,-1]`)
		must(t, pushed.Expect(http.StatusOK, `{"result":`+row.pushed+"}\n"))
	}
}

// The site is allowed, so only the rule for passwords stops its requests. After a login at /-/ui, the browser sends
// the password with every request below /-/.
func TestAnotherSiteCannotUseAStoredPassword(t *testing.T) {
	const token = "token-of-the-operators"
	const authorization = "Authorization: Bearer " + token
	page, site := newOtherSite(t)
	secret := filepath.Join(t.TempDir(), "secret")
	tokens := filepath.Join(t.TempDir(), "tokens")
	must(t, os.WriteFile(secret, []byte("a-secret-of-some-length-or-other\n"), 0o600))
	must(t, os.WriteFile(tokens, []byte("admin "+token+"\n"), 0o600))
	n := cluster.New(t, cluster.Options{Nodes: 1}).Node(0)
	n.Start("--bind", "127.0.0.1", "--secret-file", secret, "--token-file", tokens, "--allow-origin", site)
	cluster.Await(t, patience, "a write", func() error {
		return n.Do(http.MethodPut, "/n", "1", authorization).Expect(http.StatusCreated)
	})
	// The proxy shows what a page cannot see: the password that the browser sends, and the status.
	observed := make(chan string, 100)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.Addr()})
	forward.ModifyResponse = func(r *http.Response) error {
		if path := r.Request.URL.Path; path == "/-/value" || path == "/-/redis/0" {
			_, password, _ := r.Request.BasicAuth()
			observed <- fmt.Sprint(password, " ", r.StatusCode)
		}
		return nil
	}
	proxy := httptest.NewServer(forward)
	defer proxy.Close()
	defer proxy.CloseClientConnections()
	for path, options := range map[string]string{
		"/-/value?key=n":       `referrerPolicy: "no-referrer"`,
		"/-/value?key=n&r=1":   `referrerPolicy: "no-referrer", headers: {"Accept-Language": "*"}`,
		"/-/value?key=n&add=1": `method: "POST"`,
		"/-/redis/0":           `method: "POST", body: '["INCR","n"]'`,
	} {
		login := strings.Replace(proxy.URL, "//", "//any:"+token+"@", 1) + "/-/ui"
		page.do(chromedp.Navigate(login), chromedp.Navigate(site))
		const script = `fetch(%q, {mode: "no-cors", credentials: "include", %s}).then(r => r.type, e => e.name)`
		eval[string](page, fmt.Sprintf(script, proxy.URL+path, options))
		var got []string
		for len(observed) > 0 {
			got = append(got, <-observed)
		}
		if !slices.Contains(got, token+" 401") {
			t.Errorf("%s: got %q, want a request with the password and status 401", path, got)
		}
	}
	must(t, n.Do(http.MethodGet, "/n", "", authorization).Expect(http.StatusOK, "1"))
}

//go:build e2e

package ui

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/protocol7/snakes/test/support/cluster"
)

// useKeys is the script of an application at another site. It stores a value at one node, reads it
// at another, and replaces it on a condition, for which it needs the ETag. Then it tries to change
// the cluster, which must fail.
const useKeys = `(async () => {
	const said = [], headers = {Authorization: "Bearer token-of-the-application", "Content-Type": "text/plain"};
	const ask = async (method, url, more = {}) => {
		try {
			const answer = await fetch(url, {method, headers: {...headers, ...more.headers}, body: more.body});
			said.push(method + " " + answer.status + " " + (await answer.text()).slice(0, 5));
			return answer;
		} catch (e) {
			said.push(method + " " + e.name);
		}
	};
	const [one, other] = [%q, %q];
	await ask("PUT", one + "/greeting?w=all", {body: "hello"});
	const read = await ask("GET", other + "/greeting?r=all");
	await ask("PUT", one + "/greeting", {body: "again", headers: {"If-Match": read?.headers.get("ETag")}});
	await ask("DELETE", other + "/greeting", {headers: {"If-Match": read?.headers.get("ETag")}});
	await ask("POST", one + "/-/drain");
	return said.join("\n");
})()`

func TestAPageOfAnotherSiteUsesKeysIfItIsAllowedTo(t *testing.T) {
	browser(t)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = w.Write([]byte("<!doctype html><title>An application</title>"))
	}))
	t.Cleanup(site.Close)
	dir := t.TempDir()
	secret, tokens := filepath.Join(dir, "secret"), filepath.Join(dir, "tokens")
	must(t, os.WriteFile(secret, []byte("a-secret-of-some-length-or-other\n"), 0o600))
	// The token may drain nodes, but not from another origin.
	must(t, os.WriteFile(tokens, []byte("admin token-of-the-application\n"), 0o600))
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--bind", "127.0.0.1", "--secret-file", secret, "--token-file", tokens}})
	allows, alsoAllows, allowsNone := c.Node(0), c.Node(1), c.Node(2)
	allows.Start("--allow-origin", "https://app.example.com,"+site.URL)
	alsoAllows.Start("--allow-origin", "*", "--join", allows.Addr())
	allowsNone.Start("--join", allows.Addr())
	c.Await(patience, "a cluster", func() error {
		var errs []error
		for _, n := range c.Nodes() {
			errs = append(errs, n.Do(http.MethodGet, "/-/ready", "").Expect(http.StatusOK))
		}
		return errors.Join(errs...)
	})

	ctx, cancel := chromedp.NewContext(browser(t), chromedp.WithNewBrowserContext())
	t.Cleanup(cancel)
	must(t, chromedp.Do(ctx)) // a tab that an action opens would close at that action's timeout
	page := &tab{t: t, ctx: ctx}
	page.do(chromedp.Navigate(site.URL))
	for _, row := range []struct {
		one, other *cluster.Node
		want       string
	}{
		{allows, alsoAllows, "PUT 201 \nGET 200 hello\nPUT 201 \nDELETE 412 {\"typ\nPOST TypeError"},
		{allowsNone, allowsNone, "PUT TypeError\nGET TypeError\nPUT TypeError\nDELETE TypeError\nPOST TypeError"},
	} {
		if got := eval[string](page, fmt.Sprintf(useKeys, "http://"+row.one.Addr(), "http://"+row.other.Addr())); got != row.want {
			t.Errorf("a page of %s asks %s and %s:\ngot  %q\nwant %q", site.URL, row.one, row.other, got, row.want)
		}
	}
}

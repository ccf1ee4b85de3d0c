//go:build e2e

package ui

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/protocol7/snakes/test/support/cluster"
)

// search opens the key browser with a query, and submits text in its search field.
func (b *tab) search(n *cluster.Node, query, text string) {
	b.t.Helper()
	b.visit(n, "/-/ui/keys"+query)
	b.use("#prefix", fmt.Sprintf("window.isOld = true; e.value = %q", text))
	b.do(chromedp.KeyEvent(kb.Enter))
	b.awaitTrue(`!window.isOld && document.readyState === "complete"`)
}

// awaitTrue waits until an expression is true in the page.
func (b *tab) awaitTrue(expression string) {
	b.t.Helper()
	cluster.Await(b.t, patience, expression, func() error {
		isTrue, err := try(b, chromedp.Evaluate[bool](expression))
		if err == nil && !isTrue {
			text, _ := try(b, chromedp.Evaluate[string](textOf("main"))) // it fails while the page is being replaced
			err = fmt.Errorf("it is false on a page with the text %q", text)
		}
		return err
	})
}

// wantNot fails the test if the content of the page has text.
func (b *tab) wantNot(text string) {
	b.t.Helper()
	if content := eval[string](b, textOf("main")); strings.Contains(content, text) {
		b.t.Errorf("the page has %q: %s", text, content)
	}
}

func TestSearchFindsNestedKeys(t *testing.T) {
	n := start(t, 1).Node(0)
	createDatabases(t, n, 0, 3)
	do := dialRedis(t, n)
	do("SET", "3/other/key", "in zero")
	do("SELECT", "3")
	do("SET", "nested/key", "in three")
	page := open(t, n, "/-/ui/keys", look{width: 1400})
	for _, search := range [][2]string{{"", "3/nested/key"}, {"?db=3", "3/nested/key"}, {"?db=3", "nested/key"}} {
		page.search(n, search[0], search[1])
		page.await("tbody", "in three")
	}
	page.search(n, "", "nested/key")
	page.follow("3/nested/key…")
	page.await("tbody", "in three")
	page.search(n, "", "3/other/key")
	page.follow("0/3/other/key…")
	page.await("tbody", "in zero")
}

func TestLongKeysAreFoundAndNotShownAsRenamed(t *testing.T) {
	n := start(t, 1).Node(0)
	createDatabases(t, n, 0)
	do := dialRedis(t, n)
	page := open(t, n, "/-/ui/keys", look{width: 1400})
	for _, common := range []string{strings.Repeat("url:", 50), strings.Repeat("größe ", 60)} {
		rest := strings.Repeat("z", 60)
		for i := range 60 {
			do("SET", fmt.Sprint(common, "other", i, rest), "unwanted")
		}
		do("SET", common+"page"+rest, "the value")
		for _, typed := range []string{common + "page", common + "page" + rest} {
			page.search(n, "?db=0", typed)
			page.await("tbody", "the value")
			page.wantNot("unwanted")
			page.search(n, "", typed)
			page.await("tbody", "database 0", "1 key")
			page.click("tbody a")
			page.await("tbody", "the value")
		}
		page.examine("long-search")
		page.search(n, "?db=0", common+"other")
		page.follow("Next page")
		page.awaitTrue(`document.querySelectorAll("tbody tr").length === 10`)
		page.search(n, "?db=0", common+"none")
		page.await("main", "No key starts with")
	}
	page.follow("Databases")
	page.await("#databases", "Database 0")
	page.wantNot("renamed or deleted")
}

func TestSearchCoversTheScopeOfAToken(t *testing.T) {
	n, tokenFile := startWithPassword(t)
	const tokens = "write the-password-of-web prefix=web\nwrite the-password-of-shop prefix=3/shop\nadmin the-admin-password\n"
	must(t, os.WriteFile(tokenFile, []byte(tokens), 0o600))
	n.Restart()
	const admin = "Authorization: Bearer the-admin-password"
	must(t, n.Retry("PUT", "/-/databases/3?atomic=true", "", admin).Expect(200))
	for key, password := range map[string]string{"webtheme": "the-password-of-web", "3/shoptheme": "the-password-of-shop"} {
		must(t, n.Retry("PUT", "/"+key, "dark", admin).Expect(201))
		page := open(t, n, "/-/ui/keys", look{width: 1400, userinfo: "me:" + password})
		for _, typed := range []string{"theme", key} {
			page.search(n, "", typed)
			page.await("tbody", "dark")
		}
		page.search(n, "", "none")
		page.await("main", "No key starts with")
	}
}

func TestDatabaseSelectorKeepsTheFocusAndTheSearch(t *testing.T) {
	n := start(t, 1).Node(0)
	createDatabases(t, n, 1, 2)
	do := dialRedis(t, n)
	for _, number := range []string{"1", "2"} {
		do("SELECT", number)
		do("MSET", "user", "in database "+number, "other", "unwanted")
	}
	page := open(t, n, "/-/ui/keys", look{width: 1400})
	page.fill("#prefix", "us")
	page.use("#db", "")
	for _, want := range []string{"in database 1", "in database 2"} {
		page.do(chromedp.KeyEvent(kb.ArrowDown))
		page.await("tbody", want)
		page.wantNot("unwanted")
		page.awaitTrue(`document.activeElement.id === "db" && document.getElementById("prefix").value === "us"`)
	}
}

func TestSkipLinkLeadsTheKeyboardToTheContent(t *testing.T) {
	n := start(t, 1).Node(0)
	for _, path := range []string{"/-/ui/", "/-/ui/keys"} {
		page := open(t, n, path, look{width: 1400})
		page.do(chromedp.KeyEvent(kb.Tab))
		page.awaitTrue(`document.activeElement.innerText === "Skip to content" && document.activeElement.offsetWidth > 50`)
		page.do(chromedp.KeyEvent(kb.Enter))
		page.awaitTrue(`document.activeElement.matches("main")`)
		page.do(chromedp.KeyEvent(kb.Tab))
		page.awaitTrue(`document.activeElement.matches("main *")`)
	}
}

func TestKeysThatWereReadOnceAreNotBusy(t *testing.T) {
	n := start(t, 1).Node(0)
	createDatabases(t, n, 0)
	do := dialRedis(t, n)
	for i := range 10_000 { // about 40 samples of each kind
		do("MGET", "busy", fmt.Sprint("once", i))
	}
	page := open(t, n, "/-/ui/clients", look{width: 1400})
	page.await("#hot-keys", "0/busy")
	page.wantNot("0/once")
}

func TestErrorsQuoteTheTypedKey(t *testing.T) {
	browser(t)
	c := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--keys", "plain"}})
	c.Start()
	page := open(t, c.Node(0), "/-/ui/new", look{width: 1400})
	page.fill("#key", "/a")
	page.click("//button[text()='Create']")
	page.await("[role=alert]", `"/a"`)
	page.wantNot("%01")
	page.visit(c.Node(0), "/-/ui/")
	page.fill("#key", "a b\r")
	page.await("#key-error", `"a b"`)
}

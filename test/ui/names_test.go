//go:build e2e

package ui

import (
	"net/url"
	"strings"
	"testing"
)

func TestKeysWithAwkwardNamesCanBeCreatedFoundEditedAndDeleted(t *testing.T) {
	n := start(t, 1).Node(0)
	page := open(t, n, "/-/ui/keys", look{width: 1400})
	for _, name := range []string{"folder/", "..", "50%/my café", "a%20b", "/app//url", "-/x"} {
		stored := "-/value?name=" + url.QueryEscape(name)
		page.visit(n, "/-/ui/new")
		page.fill("#text", "first")
		page.fill("#key", name+"\r")
		page.await("main", "Saved.")
		page.await("h2", name)
		must(t, n.Get(stored).Expect(200, "first"))

		page.visit(n, "/-/ui/")
		page.fill("#key", name+"\r")
		page.await("#lookup", "present")

		page.search(n, "", name)
		page.await("tbody", "first")
		page.click("tbody a[title=Edit]")
		page.await("h2", name)
		page.fill("#text", "second")
		page.click("//button[text()='Save']")
		page.await("main", "Saved.")
		must(t, n.Get(stored).Expect(200, "second"))

		page.follow("Delete…")
		page.await("main", "Delete "+name+"?")
		page.click("//button[text()='Delete key']")
		page.await("main", name+" was deleted.")
		must(t, n.Get(stored).Expect(404))
	}
}

func TestLongRedisKeysShowTheirWholeName(t *testing.T) {
	n := start(t, 1).Node(0)
	createDatabases(t, n, 0)
	name := strings.Repeat("long", 100) + "end"
	dialRedis(t, n)("SET", name, "value")
	page := open(t, n, "/-/ui/keys?db=0", look{width: 1400})
	page.await("tbody", name)
	page.click("tbody a[title=Edit]")
	page.await("h2", "0/"+name)
	page.visit(n, "/-/ui/?name=0/"+name)
	page.await("#lookup", "present")
}

func TestDraftOfANewKeyDoesNotReturnAfterASave(t *testing.T) {
	n := start(t, 1).Node(0)
	page := open(t, n, "/-/ui/new", look{width: 1400})
	page.fill("#text", "draft")
	page.fill("#key", strings.Repeat("名", 29)+"\r")
	page.await("[role=alert]", "counts as three")
	page.fill("#key", "short\r")
	page.await("main", "Saved.")
	eval[bool](page, "history.go(-2), true")
	page.awaitTrue(`document.querySelector("h2")?.textContent === "New key" && document.readyState === "complete" &&
		history.state === null`)
	page.wantNot("the draft that you submitted")
}

//go:build e2e

package ui

import (
	"net/http"
	"testing"
)

func TestRevisionsCanBeRestoredUnlessTheKeyHasChanged(t *testing.T) {
	n := start(t, 1).Node(0)
	must(t, n.Retry(http.MethodPut, "/-/history-prefixes?prefix=app/", "").Expect(200))
	must(t, n.Put("app/url", "good <b>").Expect(201))
	must(t, n.Do(http.MethodDelete, "/app/url", "").Expect(204))
	page := open(t, n, "/-/ui/value?key=app/url", look{width: 1400})
	restore := func(meanwhile func()) {
		page.follow("View or restore")
		page.await("#view", "good <b>")
		page.examine("revision")
		meanwhile()
		page.click("//button[text()='Restore this value']")
	}
	page.await("#revisions", "deleted", "127.0.0.1")
	page.examine("revisions")
	restore(func() { must(t, n.Put("app/url", "bad").Expect(201)) })
	page.await("main", "nothing was restored")
	must(t, n.Get("app/url").Expect(200, "bad"))

	page.visit(n, "/-/ui/value?key=app/url")
	restore(func() {})
	page.await("main", "Restored")
	must(t, n.Get("app/url").Expect(200, "good <b>"))
}

//go:build e2e

package ui

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// keyLooks are the displays on which the key browser is tested: a desktop, and a phone with and
// without scripts.
var keyLooks = []look{{width: 1400}, {width: 320, dark: true}, {width: 375, noScript: true}}

// dialRedis connects to n, and returns a function that runs a command or fails the test.
func dialRedis(t *testing.T, n *cluster.Node) func(args ...string) string {
	t.Helper()
	conn, err := net.Dial("tcp", n.Addr())
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	c := redis.NewConn(conn)
	return func(args ...string) string {
		t.Helper()
		reply, err := c.Do(args...)
		must(t, err)
		return string(reply)
	}
}

// follow clicks the link with this text.
func (b *tab) follow(text string) {
	b.t.Helper()
	b.click(fmt.Sprintf("//a[normalize-space()=%q]", text))
}

// visit opens another path of the node.
func (b *tab) visit(n *cluster.Node, path string) {
	b.t.Helper()
	b.do(chromedp.Navigate("http://" + n.Addr() + path))
}

// The nodes have default flags, and a Redis client writes the keys.
func TestKeysAreBrowsedEditedAndDeleted(t *testing.T) {
	c := start(t, 3)
	createDatabases(t, c.Node(1), 0, 2)
	must(t, c.Node(1).Put("greeting", "hello").Expect(201))
	do := dialRedis(t, c.Node(1))
	do("SET", "config/mail/host", "smtp.example.com")
	do("SELECT", "2")
	for i := range 52 {
		do("SET", fmt.Sprintf("session:%02d", i), "x", "EX", "1800")
	}
	for _, l := range keyLooks {
		do("SET", "user:Jörg", `{"name":"Jörg","id":9007199254740993,"groups":["a","b"]}`, "EX", "7200")
		expiry := do("PEXPIRETIME", "user:Jörg")
		c.AwaitConverged(time.Minute)
		page := open(t, c.Node(0), "/-/ui/", l)
		page.follow("Keys")
		page.await("main", "55 keys", "database 2", "53 keys", "database 0", "greeting", "hello")
		page.examine("keys")

		page.use("#db", "e.value = '2'; e.dispatchEvent(new Event('change'))")
		if l.noScript {
			page.click("//button[text()='Search']")
		}
		page.await("#usage", "53 keys", "53 with a TTL")
		page.follow("session:")
		page.await("tbody", "00", "49")
		page.follow("Next page")
		page.await("tbody", "50", "51", "STRING", "1 B")
		page.examine("lastpage")
		page.fill("#prefix", "user:*\r")
		page.await("tbody", "Jörg", "JSON", "1h 5")

		page.click("a[aria-label='Edit Jörg']")
		page.await("#view", `"id": 9007199254740993`)
		page.examine("json")
		page.fill("#text", "changed <b>here</b>\nin two lines")
		page.click("//button[text()='Save']")
		page.await("main", "Saved.")
		if got, ends := do("GET", "user:Jörg"), do("PEXPIRETIME", "user:Jörg"); got != "changed <b>here</b>\nin two lines" || ends != expiry {
			t.Errorf("%s: got %q, which expires at %s; want the typed text and %s", l, got, ends, expiry)
		}
		page.fill("#ttl", "none\r")
		page.await("#remaining", "none")
		page.examine("saved")
		if got := do("TTL", "user:Jörg"); got != "-1" {
			t.Errorf("%s: the TTL is %s, want none", l, got)
		}

		page.follow("user:")
		page.click("a[aria-label='Delete Jörg']")
		page.await("main", "Delete 2/user:Jörg?")
		page.examine("delete")
		page.click("form button")
		page.await("main", "2/user:Jörg was deleted.", "No key starts with 2/user:")
		if got := do("EXISTS", "user:Jörg"); got != "0" {
			t.Errorf("%s: the key still exists", l)
		}
	}
}

func TestAKeyIsCreatedFromTheList(t *testing.T) {
	n := start(t, 1).Node(0)
	for i, l := range keyLooks {
		key := fmt.Sprint("app/settings-", i)
		page := open(t, n, "/-/ui/keys", l)
		page.follow("New key")
		page.fill("#key", strings.Repeat("名", 29))
		page.fill("#text", `{"id":9007199254740993}`)
		page.fill("#ttl", "2h")
		page.click("//button[text()='Format JSON']")
		page.await("main", "not saved yet")
		page.click("//button[text()='Create']")
		page.await("[role=alert]", "counts as three")
		page.examine("new")
		page.fill("#key", key+"\r")
		page.await("main", "Saved.", "1h 5")
		must(t, n.Get(key).Expect(200, "{\n  \"id\": 9007199254740993\n}"))
	}
}

// HTML in keys, values and collections stays text in every view.
func TestEveryKindOfValueIsShownAsText(t *testing.T) {
	const markup = `<img src=x>"'&amp;`
	n := startAny(t, 1).Node(0)
	createDatabases(t, n, 0)
	do := dialRedis(t, n)
	do("CLIENT", "SETNAME", "<b>worker</b>")
	do("SET", markup+":"+markup, markup)
	do("SET", "pickle", "\x80\x04\x95"+strings.Repeat(markup, 3), "EX", "600")
	do("SET", "json", fmt.Sprintf(`{%q:[%[1]q,1.5,null]}`, markup))
	do("SET", strings.Repeat("long", 63), strings.Repeat("long", 1000))
	for kind, value := range map[string]string{"hash": `{%q:"value","name":"Ann"}`, "set": "[%q]", "zset": `{%q:1.5}`, "list": `[%q,"second"]`} {
		must(t, n.Do(http.MethodPut, "/0/"+kind, fmt.Sprintf(value, markup), "Content-Type: application/json; redis="+kind).Expect(201))
	}
	for _, l := range []look{{width: 1400, dark: true}, {width: 320}} {
		page := open(t, n, "/-/ui/keys?db=0", l)
		check := func(name, selector string, want ...string) {
			t.Helper()
			page.await(selector, want...)
			if name != "" {
				page.examine(name)
			}
			if images := eval[int](page, "document.images.length"); images != 0 {
				t.Errorf("%s became markup", selector)
			}
		}
		check("kinds", "tbody", markup+":", "BINARY", "80 04 95", "HASH", "2 fields", "SET", "ZSET", "LIST", "JSON")
		page.click("tr.folder a")
		check("", ".crumbs", markup+":")
		page.click("a[title=Edit]")
		check("", "h2", markup+":"+markup)
		page.follow("Delete…")
		check("", "h2", "Delete 0/"+markup)
		for key, name := range map[string]string{"hash": "hash", "set": "", "zset": "", "list": "", "json": ""} {
			page.visit(n, "/-/ui/value?key=0/"+key)
			check(name, "#view", "<img src=x>")
		}
		page.visit(n, "/-/ui/value?key=0/pickle")
		check("binary", "#view", "80 04 95 3c 69", "|...<img src=x>")
		page.visit(n, "/-/ui/value?key=0/"+strings.Repeat("long", 63))
		check("long", "h2", "longlong")
		page.follow("Clients")
		check("clients", "main", "default", "<b>worker</b>")
		page.follow("Events")
		check("events", "h2", "Events")
	}
}

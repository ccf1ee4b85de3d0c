package page

import (
	"fmt"
	"html"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// expectText fails the test unless page contains all of want.
func expectText(t testing.TB, page string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(page, part) {
			_, main, _ := strings.Cut(page, "<main>")
			t.Errorf("the page lacks %s:\n%.3000s", part, main)
		}
	}
}

// list makes every list return these keys, all with the current value, and folders.
func (h *holds) list(keys, folders []string) {
	h.listing = replication.Listing{Folders: folders}
	for _, key := range keys {
		h.listing.Keys = append(h.listing.Keys, replication.Entry{Key: key, Meta: h.meta()})
	}
}

func TestTheKeyListShowsFoldersTypesAndTTLs(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	kept.set("foo", "<b>\n"+strings.Repeat("ö", 100), "text/plain")
	kept.value.Ends = time.Now().Add(26*time.Hour + 30*time.Minute).UnixMilli()
	kept.list([]string{"2/user:", "2/user:%3Ci%3EJ%C3%B6rg"}, []string{"2/user:42:"})
	kept.listing.Next = "2/user:42:"
	expectText(t, node.start(t).Request("GET", "/-/ui/keys?prefix=2/user:", "").Text,
		`<option value="-1">All keys (1,000,000 keys)</option><option value="2" selected>Database 2 (1 key)</option><option value="10">`, `value="user:"`,
		`href="/-/ui/keys">All keys</a>`, `href="/-/ui/keys?prefix=2%2F">Database 2</a>`, `href="/-/ui/keys?prefix=2%2Fuser%3A">user:</a>`,
		"<b>1,000,000 keys</b> · 1,200 with a TTL · 4.1 GB on disk",
		`href="/-/ui/keys?prefix=2%2Fuser%3A42%3A"`, `>42:</span>`, `colspan="4">1,000,000 keys<`,
		`<span class="name">2/user:</span>`, `<span class="name">&lt;i&gt;Jörg</span>`, `>string</span>`, ">&lt;b&gt; "+strings.Repeat("ö", 76)+"…<", ">204 B<", ">1d 2h<",
		`href="/-/ui/keys?after=2%2Fuser%3A42%3A&amp;prefix=2%2Fuser%3A" rel="next"`,
	)
}

func TestASearchIsAcceptedAsPeopleTypeIt(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	for query, want := range map[string]string{
		"":                          ` after "" by /,:`,
		"db=-1&prefix=user:":        `user: after "" by /,:`,
		"db=0&prefix=user:":         `0/user: after "" by /,:`,
		"db=3&prefix=+user:*+":      `3/user: after "" by /,:`,
		"db=3&prefix=":              `3/ after "" by /,:`,
		"prefix=J%C3%B6rg+B":        `J%C3%B6rg%20B after "" by /,:`,
		"prefix=J%25C3%25B6":        `J%C3%B6 after "" by /,:`,
		"db=-1&prefix=a%2520b":      `a%2520b after "" by /,:`,
		"db=-1&prefix=50%25/":       `50%25/ after "" by /,:`,
		"db=3&prefix=..":            `3/%01.. after "" by /,:`,
		"prefix=page:https://a":     `page:https:/%01/a after "" by /,:`,
		"prefix=a&after=a:b&flat=1": `a after "a:b" by nothing`,

		"db=3&prefix=" + strings.Repeat("a", 5000): "3/" + strings.Repeat("a", 181) + ` after "" by nothing`,
	} {
		kept.listed = nil
		if a := n.Request("GET", "/-/ui/keys?"+query, ""); a.StatusCode != 200 || !slices.Equal(kept.listed, []string{want}) {
			t.Errorf("%s: got %d and the lists %q, want %s", query, a.StatusCode, kept.listed, want)
		}
	}
	for query, want := range map[string]string{
		"prefix=-/": "reserved for the node", "db=10000": "db must be a number", "db=x": "db must be a number",
	} {
		if a := n.Request("GET", "/-/ui/keys?"+query, "", "Accept", "text/html"); a.StatusCode != 400 || !strings.Contains(a.Text, want) {
			t.Errorf("%.20s: got %d, want 400 and %q", query, a.StatusCode, want)
		}
	}
}

// The store reports a million keys. A page costs one listing, which skips the contents of folders
// (see TestListFoldersCostIsIndependentOfFolderSize), and one index lookup or local read per row.
func TestTheWorkForAPageDependsOnlyOnItsRows(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	var keys, folders []string
	for i := range listLimit / 2 {
		keys, folders = append(keys, fmt.Sprint("key", i)), append(folders, fmt.Sprint("folder", i, ":"))
	}
	for size, wantReads := range map[int]int{10: len(keys), maxListedValue + 1: 0} {
		kept.set("foo", strings.Repeat("a", size), "text/plain")
		kept.list(keys, folders)
		kept.listed, kept.reads, kept.counts = nil, 0, 0
		a := n.Request("GET", "/-/ui/keys", "")
		if rows := strings.Count(a.Text, `role="rowheader"`); rows != listLimit || len(kept.listed) != 1 || kept.reads != wantReads || kept.counts > len(folders)+2 {
			t.Errorf("values of %d bytes: %d rows took %d lists, %d reads and %d counts", size, rows, len(kept.listed), kept.reads, kept.counts)
		}
	}
}

func TestTheListDoesNotDescribeAnOutdatedReplica(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	kept.set("foo", "outdated", "text/plain")
	kept.list([]string{"foo"}, nil)
	kept.listing.Keys[0].Version = someVersion(9)
	if a := node.start(t).Request("GET", "/-/ui/keys", ""); a.StatusCode != 200 || strings.Contains(a.Text, "outdated") {
		t.Errorf("got %d: %s", a.StatusCode, a.Text)
	}
}

func TestADeleteReturnsToThePageOfTheList(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	kept.set("user:1", "ann", "text/plain")
	kept.list([]string{"user:1"}, nil)
	n := node.start(t)
	_, link, _ := strings.Cut(n.Request("GET", "/-/ui/keys?prefix=us&after=use&flat=1", "").Text, `class="remove" href="`)
	link, _, _ = strings.Cut(link, `"`)
	form := formIn(t, n.Request("GET", html.UnescapeString(link), "").Text)
	kept.list(nil, nil)
	expectText(t, post(n, "/-/ui/delete", form).Text, "user:1 was deleted.", `data-location="/-/ui/keys?after=use&amp;flat=1&amp;prefix=us"`)
	if kept.value != nil || kept.listed[0] != kept.listed[1] {
		t.Errorf("the value is %v after the lists %q", kept.value, kept.listed)
	}
	expectText(t, post(n, "/-/ui/delete", form).Text, "user:1 was deleted.") // submitted twice
}

func TestNamesAreQuotedOnlyIfTheyCannotBeTyped(t *testing.T) {
	for name, want := range map[string]string{
		"a%20b": "a%20b", "50%/my café": "50%/my café", "folder/": "folder/", "..": "..", `"a"`: `"a"`,
		"": `""`, " a": `" a"`, "a\n": `"a\n"`, "\xff": `"\xff"`, `"\n"`: `"\"\\n\""`,
	} {
		if got := quoteName(name); got != want || typedName(got) != name {
			t.Errorf("%q is shown as %s, which stands for %q; want %s", name, got, typedName(got), want)
		}
	}
}

// Whatever the UI shows as the name of a key can be typed or pasted to open that key.
func TestADisplayedNameLeadsBackToItsKey(t *testing.T) {
	p := threeMembers().page()
	defer p.Close()
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.OneOf(rapid.StringMatching(`(/|:|%|20|ö| |a|\.|\x01|\x{202e}|<|"|\\n){0,7}`), rapid.StringN(1, 20, -1)).Draw(t, "name")
		key, err := client.EncodeName(name)
		if err != nil {
			t.Skip()
		}
		if got, err := parseName(displayName(key)); got != key || err != nil {
			t.Fatalf("%s is displayed as %q, which opens %s, %v", key, displayName(key), got, err)
		}
		if crumbs := p.breadcrumbs("", folderOf(key)); len(crumbs) != 1+strings.Count(key, "/")+strings.Count(key, ":") {
			t.Fatalf("%s has the breadcrumbs %q", key, crumbs)
		}
	})
}

func TestErrorsShowNamesInsteadOfStoredKeys(t *testing.T) {
	for message, want := range map[string]string{
		`not "%01/a".`:                  `not "/a".`,
		`The record 3/J%C3%B6rg is bad`: `The record "3/Jörg" is bad`,
		`not "50%25", but "a%0Ab"`:      `not "50%", but "a\nb"`,
		`GET /-/conflicts/a%20b`:        `GET /-/conflicts/a%20b`,
		`90% full, not "a b%20c"`:       `90% full, not "a b%20c"`,
	} {
		if got := describeError(errkind.Errorf(errkind.ErrBadParameter, "%s", message)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestEventsHaveAPageOfTheirOwn(t *testing.T) {
	node := threeMembers()
	node.events.Add("node", hclog.Warn, "a warning")
	for range 2 * maxEvents {
		node.events.Add("node", hclog.Info, "routine")
	}
	n := node.start(t)
	for query, want := range map[string]int{"": 2 * maxEvents, "?level=warn": 0} {
		if a := n.Request("GET", "/-/ui/events"+query, ""); strings.Count(a.Text, "<b>routine</b>") != want || !strings.Contains(a.Text, "<b>a warning</b>") {
			t.Errorf("%q: want the warning and %d other events: %s", query, want, a.Text)
		}
	}
}

func TestATokenSeesOnlyItsScope(t *testing.T) {
	set, err := token.Parse([]byte("write the-token-of-the-shop name=shop db=2\nmonitor the-token-of-prometheus\nread the-token-that-reads\n"))
	if err != nil {
		t.Fatal(err)
	}
	node := threeMembers()
	node.LookupToken = set.Lookup
	node.events.Add("node", hclog.Warn, "request failed", []any{"key", "10/private"})
	kept := keeping(node)
	kept.set("10/private", "private", "text/plain")
	n := node.start(t)
	shop, monitor := password("the-token-of-the-shop"), password("the-token-of-prometheus")

	a := n.Request("GET", "/-/ui/keys", "", shop...)
	expectText(t, a.Text, "token <b>shop</b>", `href="/-/ui/keys">Database 2</a>`, `href="/-/ui/new?prefix=2%2f"`)
	if strings.Count(a.Text, "<option") != 1 || !slices.Equal(kept.listed, []string{`2/ after "" by /,:`}) {
		t.Errorf("the key browser listed %q, or offers other databases: %s", kept.listed, a.Text)
	}
	for _, as := range [][]string{shop, monitor} {
		for _, path := range []string{"keys?db=10", "value?key=10/private", "file?key=10/private"} {
			if a := n.Request("GET", "/-/ui/"+path, "", as...); a.StatusCode != 403 {
				t.Errorf("%s: got %d, want 403", path, a.StatusCode)
			}
		}
		for _, path := range []string{"/-/ui/", "/-/ui/events"} {
			if a := n.Request("GET", path, "", as...); !strings.Contains(a.Text, "request failed") || strings.Contains(a.Text, "private") {
				t.Errorf("%s must show the event without its key: %s", path, a.Text)
			}
		}
	}
	if a := post(n, "/-/ui/value", url.Values{"key": {"10/private"}, "text": {"x"}, "etag": {"*"}}, shop...); a.StatusCode != 403 || kept.wrote != 1 {
		t.Errorf("a write outside the scope: got %d", a.StatusCode)
	}
	if a := n.Request("GET", "/-/ui/", "", monitor...); strings.Contains(a.Text, keysPath) || strings.Contains(a.Text, `id="lookup"`) {
		t.Error("the overview offers keys to a monitor token")
	}

	// Open pages share frames.
	p := node.page()
	defer p.Close()
	f, _ := p.currentFrame(t.Context(), token.Grant{}, 0)
	for text, want := range map[string]bool{"the-token-that-reads": true, "the-token-of-the-shop": false, "the-token-of-prometheus": false} {
		if got := strings.Contains(p.partsFor(set.Lookup(text), f)["events"], "10/private"); got != want {
			t.Errorf("%s: live updates show the key: %t, want %t", text, got, want)
		}
	}
}

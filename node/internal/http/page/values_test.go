package page

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// holds is a fake coordinator with a single value, which it returns for every key. It is not safe
// for concurrent use.
type holds struct {
	value *replication.Record
	wrote uint64
	fails error // of all writes

	listing       replication.Listing // the result of every list
	listed        []string            // describes each list
	reads, counts int                 // calls of the store's Get and Usage
}

func (h *holds) meta() (m replication.Meta) {
	if h.value != nil {
		m = h.value.Meta()
	}
	return m
}

// Get and the following methods implement the coordinator interface of package api.
func (h *holds) Get(context.Context, string, replication.Level) (replication.Record, replication.Receipt, error) {
	if h.value == nil {
		return replication.Record{}, replication.Receipt{}, replication.ErrNotFound
	}
	return *h.value, replication.Receipt{}, nil
}

func (h *holds) Write(_ context.Context, w replication.Write) (replication.Receipt, error) {
	if h.fails != nil {
		return replication.Receipt{}, h.fails
	}
	if !w.If(h.meta()) {
		return replication.Receipt{}, &replication.ConditionError{Current: h.meta()}
	}
	if w.Delete {
		h.value = nil
		return replication.Receipt{Version: someVersion(99)}, nil
	}
	before := h.meta()
	h.set(w.Key, string(w.Value), w.ContentType)
	if ttl := w.TTL; ttl == replication.KeepTTL {
		h.value.Ends = before.Ends
	} else if ttl != 0 {
		h.value.Ends = time.Now().Add(ttl).UnixMilli()
	}
	return replication.Receipt{Version: h.value.Version, ExpiresAt: h.value.Ends}, nil
}

func (h *holds) ListFolders(
	_ context.Context, span replication.Span, delimiter string, _ replication.Level, _ bool,
) (replication.Listing, replication.Receipt, error) {
	h.listed = append(h.listed, fmt.Sprintf("%s after %q by %s", span.Prefix, span.After, delimiter))
	return h.listing, replication.Receipt{}, nil
}

func (h *holds) List(ctx context.Context, span replication.Span, level replication.Level) (replication.Listing, replication.Receipt, error) {
	return h.ListFolders(ctx, span, "nothing", level, false)
}

func (h *holds) ExpiryAfter(ttl time.Duration) (int64, error) {
	return time.Now().Add(ttl).UnixMilli(), nil
}

func (h *holds) UpdateUnbatched(
	_ context.Context, key string, _ replication.Level, change func(replication.Record) (replication.Record, bool),
) (replication.Receipt, error) {
	var current replication.Record
	if h.value != nil {
		current = *h.value
	}
	next, write := change(current)
	if !write {
		return replication.Receipt{}, &replication.ConditionError{Current: h.meta()}
	}
	h.set(key, string(next.Value), next.ContentType)
	h.value.Ends = next.Ends
	return replication.Receipt{Version: h.value.Version, ExpiresAt: next.Ends}, nil
}

// set simulates a write by another client.
func (h *holds) set(key, text, contentType string) {
	h.wrote++
	h.value = &replication.Record{Key: key, Version: someVersion(h.wrote), Value: []byte(text), ContentType: contentType}
}

// keeping makes node serve values.
func keeping(node *node) *holds {
	h := new(holds)
	node.Coordinator = struct {
		*coordinator
		*holds
	}{node.coordinator, h}
	node.Store, node.MaxValue = keeps{store{}, h}, 1<<20
	return h
}

// keeps is a fake store that contains the single value.
type keeps struct {
	store
	has *holds
}

func (k keeps) Lookup(string) (replication.Meta, error) { return k.has.meta(), nil }

func (k keeps) Get(string) (replication.Record, error) {
	k.has.reads++
	return *k.has.value, nil
}

func (k keeps) Usage(string) disk.Usage {
	k.has.counts++
	return disk.Usage{Keys: 1_000_000, Expiring: 1200, Bytes: 4096_000_000}
}

func (keeps) Databases() map[int]disk.Usage { return map[int]disk.Usage{10: {Keys: 7}, 2: {Keys: 1}} }

// formIn returns the fields that a browser submits for the unedited POST form on a page, or nil if
// there is no such form.
func formIn(t rapid.TB, text string) url.Values {
	t.Helper()
	root, err := html.Parse(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	var fields url.Values
	for n := range root.Descendants() {
		attributes := make(map[string]string)
		for _, a := range n.Attr {
			attributes[a.Key] = a.Val
		}
		if n.Data == "form" && attributes["method"] == "post" {
			fields = make(url.Values)
		}
		if name := attributes["name"]; fields != nil && name != "" && n.Data != "button" {
			sent := attributes["value"]
			if n.Data == "textarea" && n.FirstChild != nil {
				sent = n.FirstChild.Data
			}
			fields.Set(name, strings.ReplaceAll(sent, "\n", "\r\n")) // HTML, section 4.10.22.4
		}
	}
	return fields
}

const formType = "application/x-www-form-urlencoded"

// post sends a form.
func post(n *webtest.Node, path string, fields url.Values, headers ...string) webtest.Reply {
	return n.Request("POST", path, fields.Encode(), append(headers, "Content-Type", formType)...)
}

// password returns the header with which a browser sends a token.
func password(token string) []string {
	r := http.Request{Header: make(http.Header)}
	r.SetBasicAuth("anybody", token)
	return []string{"Authorization", r.Header.Get("Authorization")}
}

// Any value either has a text field that preserves it exactly, or has no text field.
func TestWhatIsSavedUntouchedStaysAsItWas(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	texts := rapid.OneOf(
		rapid.StringMatching(`(\r\n|[a-z<>&"'+ \t]){0,9}`), rapid.StringMatching(`(\n|[a-z<>&"'+ \t]){0,9}`), rapid.StringMatching(`[\r\na]{0,5}`), rapid.String(),
		rapid.Map(rapid.SliceOf(rapid.Byte()), func(b []byte) string { return string(b) }),
	)
	fields := 0
	rapid.Check(t, func(t *rapid.T) {
		text := texts.Draw(t, "value")
		kept.set("foo", text, rapid.SampledFrom([]string{"text/plain", "application/json", "x/y; z=\"'<&\""}).Draw(t, "type"))
		if rapid.Bool().Draw(t, "ends") {
			kept.value.Ends = time.Now().Add(time.Hour).UnixMilli()
		}
		before := *kept.value
		form := formIn(t, n.Request("GET", "/-/ui/value?key=foo", "").Text)
		if plain := !strings.ContainsFunc(text, func(c rune) bool { return c < ' ' && c != '\n' || c >= 0x7f }); !form.Has("text") && plain {
			t.Fatalf("%q has no text field", text)
		}
		if !form.Has("text") {
			return
		}
		fields++
		form.Set("anyway", "1") // most texts are not valid JSON
		if a := post(n, "/-/ui/value", form); a.StatusCode != 200 || !strings.Contains(a.Text, "Saved.") {
			t.Fatalf("got %d: %s", a.StatusCode, a.Text)
		}
		after := *kept.value
		if string(after.Value) != text || after.ContentType != before.ContentType || after.Version == before.Version {
			t.Fatalf("%q of type %s became %q of type %s", text, before.ContentType, after.Value, after.ContentType)
		}
		if after.Ends != before.Ends {
			t.Fatalf("the expiry time moved by %d ms", after.Ends-before.Ends)
		}
	})
	if fields < 20 {
		t.Errorf("only %d values had a text field", fields)
	}
}

func TestNothingThatWasTypedIsLost(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	open := func() url.Values {
		form := formIn(t, n.Request("GET", "/-/ui/value?key=foo", "").Text)
		form.Set("text", "mine")
		return form
	}
	expect := func(a webtest.Reply, status int, words ...string) url.Values {
		t.Helper()
		for _, word := range words {
			if a.StatusCode != status || !strings.Contains(a.Text, word) {
				t.Errorf("got %d, want %d and %q: %s", a.StatusCode, status, word, a.Text)
			}
		}
		return formIn(t, a.Text)
	}
	form := open() // there is none yet
	kept.set("foo", "newer", "text/plain")
	form = expect(post(n, "/-/ui/value", form), 412, "already exists", "\nnewer</pre>", "\nmine</textarea>")
	kept.value = nil
	form = expect(post(n, "/-/ui/value", form), 412, "was deleted", "\nmine</textarea>")
	kept.fails = &replication.QuorumError{Op: "put", Need: 2, Alive: 1, Written: replication.WrittenNo, Receipt: replication.Receipt{N: 3}}
	form = expect(post(n, "/-/ui/value", form), 503, "Your change was not saved, but is still in the form below. This request needs 2 of", "\nmine</textarea>")
	kept.fails = nil
	form.Set("text", strings.Repeat("\n", 1<<20+1))
	form = expect(post(n, "/-/ui/value", form), 413, "Your change was not saved, but is still in the form below. ", "\n\n\n</textarea>")
	form.Set("text", "mine")
	form.Set("type", "no type")
	form = expect(post(n, "/-/ui/value", form), 400, "is not a valid media type", "\nmine</textarea>")
	form.Set("type", "")
	expect(post(n, "/-/ui/value", form), 200, "Saved.")
	expect(post(n, "/-/ui/value", form), 200, "Saved.") // as browsers do on reload
	if kept.wrote != 2 || string(kept.value.Value) != "mine" {
		t.Errorf("after %d writes the value is %q", kept.wrote, kept.value.Value)
	}
}

func TestADeleteIsOfWhatSomebodyLookedAt(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	kept.set("foo", "first", "text/plain")
	question := func() url.Values {
		page := n.Request("GET", "/-/ui/value?key=foo", "").Text
		_, link, _ := strings.Cut(page, `<a class="act remove" href="/-/ui/delete`)
		link, _, _ = strings.Cut(link, `"`)
		return formIn(t, n.Request("GET", "/-/ui/delete"+html.UnescapeString(link), "").Text)
	}
	form := question()
	kept.set("foo", "second", "text/plain")
	if a := post(n, "/-/ui/delete", form); a.StatusCode != 412 || !strings.Contains(a.Text, "was not deleted") || !strings.Contains(a.Text, "\nsecond</textarea>") || kept.value == nil {
		t.Errorf("of a newer value: got %d %s", a.StatusCode, a.Text)
	}
	form = question()
	for range 2 {
		if a := post(n, "/-/ui/delete", form); a.StatusCode != 200 || !strings.Contains(a.Text, "foo was deleted.") || kept.value != nil {
			t.Errorf("got %d %s", a.StatusCode, a.Text)
		}
	}
	kept.set("foo", "third", "text/plain")
	for _, fields := range []url.Values{{"key": {"foo"}}, {"etag": {"*"}}, {"key": {"-/own"}, "etag": {"*"}}} {
		if a := post(n, "/-/ui/delete", fields); a.StatusCode != 400 || kept.value == nil {
			t.Errorf("%v: got %d", fields, a.StatusCode)
		}
	}
}

// Changing values requires the write role, which does not allow changing the cluster.
func TestOnlyWhoMayWriteChangesValues(t *testing.T) {
	set, err := token.Parse([]byte("read the-token-that-reads\nwrite the-token-that-writes\n"))
	if err != nil {
		t.Fatal(err)
	}
	node := threeMembers()
	node.LookupToken = set.Lookup
	kept := keeping(node)
	kept.set("foo", "text", "text/plain")
	n := node.start(t)
	reads, writes := password("the-token-that-reads"), password("the-token-that-writes")
	a := n.Request("GET", "/-/ui/value?key=foo", "", reads...)
	if a.StatusCode != 200 || formIn(t, a.Text) != nil || strings.Contains(a.Text, "Delete…") || !strings.Contains(a.Text, "\ntext</pre>") {
		t.Errorf("who may read: got %d %s", a.StatusCode, a.Text)
	}
	if a := n.Request("GET", "/-/ui/delete?key=foo&etag=x", "", reads...); formIn(t, a.Text) != nil || !strings.Contains(a.Text, "with a write token") {
		t.Errorf("who may read is offered to delete: %s", a.Text)
	}
	form := formIn(t, n.Request("GET", "/-/ui/value?key=foo", "", writes...).Text)
	for _, path := range []string{"/-/ui/value", "/-/ui/delete"} {
		for _, headers := range [][]string{reads, append(slices.Clone(writes), "Sec-Fetch-Site", "cross-site"), append(slices.Clone(writes), "Origin", "null")} {
			if a := post(n, path, form, headers...); a.StatusCode != 403 || kept.wrote != 1 || kept.value == nil {
				t.Errorf("%s with %q: got %d", path, headers, a.StatusCode)
			}
		}
		if a := post(n, path, form); a.StatusCode != 401 {
			t.Errorf("%s without a token: got %d", path, a.StatusCode)
		}
	}
	// Behind a TLS proxy, the node's host name differs from the browser's. The browser still
	// reports the request as same-origin.
	if a := post(n, "/-/ui/value", form, append(writes, "Sec-Fetch-Site", "same-origin", "Origin", "https://snakes.example")...); a.StatusCode != 200 || kept.wrote != 2 {
		t.Errorf("who may write: got %d", a.StatusCode)
	}
	if a := post(n, "/-/ui/leave", form, writes...); a.StatusCode != 403 {
		t.Errorf("who may write has the node leave: got %d", a.StatusCode)
	}
}

// A value is never served as a page, whatever its content type.
func TestAFileIsNoPageOfTheNode(t *testing.T) {
	node := threeMembers()
	node.AnyKeys = true
	kept := keeping(node)
	n := node.start(t)
	for contentType, want := range map[string]string{
		"image/png": "image/png", "IMAGE/GIF ; a=b": "IMAGE/GIF ; a=b", "image/svg+xml": "application/octet-stream",
		"text/html": "application/octet-stream", "text/javascript": "application/octet-stream", "image/png,text/html": "application/octet-stream",
	} {
		kept.set("foo", "<script>alert(1)</script>", contentType)
		a := n.Request("GET", "/-/ui/file?key=a/J%25C3%25B6rg%2522%250D%250A", "")
		h := a.Header
		if a.StatusCode != 200 || a.Text != "<script>alert(1)</script>" || h.Get("Content-Type") != want || h.Get("X-Content-Type-Options") != "nosniff" ||
			h.Get("Content-Security-Policy") != "default-src 'none'; sandbox" || h.Get("Content-Disposition") != "attachment; filename*=utf-8''J%C3%B6rg%22%0D%0A" {
			t.Errorf("%s: got %d %v", contentType, a.StatusCode, h)
		}
		image := strings.Contains(n.Request("GET", "/-/ui/value?key=foo", "").Text, "<img")
		if image != (want != "application/octet-stream") {
			t.Errorf("%s is shown as an image: %v", contentType, image)
		}
	}
}

func TestLargeValuesAreNotOnThePage(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	kept.set("foo", strings.Repeat("a", maxText+1), "text/plain")
	if a := n.Request("GET", "/-/ui/value?key=foo", ""); formIn(t, a.Text).Has("text") || len(a.Text) > 12_000 || !strings.Contains(a.Text, "too large") || !strings.Contains(a.Text, "65,537 bytes") {
		t.Errorf("got %d bytes", len(a.Text))
	}
}

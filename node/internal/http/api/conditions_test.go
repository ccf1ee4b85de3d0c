package api

import (
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// compressedTag returns tag with the suffix that a proxy adds when it compresses a response.
func compressedTag(tag, suffix string) string { return strings.TrimSuffix(tag, `"`) + suffix + `"` }

func TestWhichTagsAHeaderNames(t *testing.T) {
	tag := `"` + someVersion(7).String() + `"`
	for _, row := range []struct {
		headers      []string
		weak, strong bool
	}{
		{nil, false, false},
		{[]string{tag}, true, true},
		{[]string{"W/" + tag}, true, false},
		{[]string{"W/" + tag + "," + tag}, true, true},
		{[]string{"*"}, true, true},
		{[]string{` "x" , ` + tag}, true, true},
		{[]string{`"x","y"`, tag}, true, true},
		{[]string{`"x",,` + tag + `,"y"`}, true, true},
		{[]string{strings.Trim(tag, `"`)}, true, true},
		{[]string{"nonsense, " + tag}, true, true},
		{[]string{compressedTag(tag, "-gzip")}, true, true},
		{[]string{compressedTag(tag, "-br"), `"x"`}, true, true},
		{[]string{`"x", ` + compressedTag(tag, ";gzip")}, true, true},
		{[]string{strings.Trim(compressedTag(tag, "--gzip"), `"`)}, true, true},
		{[]string{"W/" + compressedTag(tag, "-gzip")}, true, false},
		{[]string{compressedTag(tag, "-other")}, false, false},
		{[]string{`"-gzip"`}, false, false},
		{[]string{`"x"`}, false, false},
		{[]string{""}, false, false},
		{[]string{`"x`}, false, false},
		{[]string{`"`}, false, false},
		{[]string{`"x, ` + strings.Trim(tag, `"`)}, false, false},
	} {
		if weak, strong := matchesTag(row.headers, tag, false), matchesTag(row.headers, tag, true); weak != row.weak || strong != row.strong {
			t.Errorf("%q: got %v, and %v for strong ones; want %v and %v", row.headers, weak, strong, row.weak, row.strong)
		}
	}
}

// For any header, parsing must terminate, and must find a tag at the end unless an earlier quote is
// still open.
func FuzzNames(f *testing.F) {
	for _, seed := range []string{"", "*", `"x", W/"y"`, "W/W/,W", `"`, "a b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !strings.Contains(text, `"`) && !matchesTag([]string{text + `, "tag"`}, `"tag"`, true) {
			t.Errorf("%q hides what comes after it", text)
		}
		if !strings.Contains(text, "*") && !strings.Contains(text, "tag") && matchesTag([]string{text}, `"tag"`, false) {
			t.Errorf("%q names what is not in it", text)
		}
	})
}

// The cases follow RFC 9110, sections 13.1.1, 13.1.2 and 13.2.2.
func TestWhenAWriteMayTakePlace(t *testing.T) {
	none, gone, there := replication.Meta{}, replication.Meta{Version: someVersion(6), Deleted: true}, replication.Meta{Version: someVersion(7)}
	tag := formatETag(there.Version)
	for _, row := range []struct {
		match, noneMatch string
		absent, present  bool
	}{
		{"", "*", true, false},
		{"*", "", false, true},
		{tag, "", false, true},
		{`"other", ` + tag, "", false, true},
		{"W/" + tag, "", false, true}, // the RFC rejects this, but a proxy has weakened the tag
		{compressedTag(tag, "-gzip"), "", false, true},
		{"", compressedTag(tag, "-gzip"), true, false},
		{`"other"`, "", false, false},
		{"", tag, true, false},
		{"", "W/" + tag, true, false},
		{"", `"other"`, true, true},
		{tag, `"other"`, false, true},
		{tag, "*", false, false},
	} {
		h := make(http.Header)
		for name, text := range map[string]string{"If-Match": row.match, "If-None-Match": row.noneMatch} {
			if text != "" {
				h.Set(name, text)
			}
		}
		if row.match != "" {
			h.Set("If-Unmodified-Since", "Mon, 01 Jan 2001 00:00:00 GMT") // section 13.1.4: ignored
		}
		c, err := parseCondition(h)
		if err != nil {
			t.Errorf("%v: %v", h, err)
			continue
		}
		if c.isMet(none) != row.absent || c.isMet(gone) != row.absent || c.isMet(there) != row.present {
			t.Errorf("%v: got %v without a value, %v after a delete, %v with one; want %v and %v",
				h, c.isMet(none), c.isMet(gone), c.isMet(there), row.absent, row.present)
		}
	}
}

// A client that is too late to resolve a conflict is directed to all values. A write with only the
// current value's ETag would leave the conflict in place.
func TestSettlingAConflictThatHasChangedIsRefused(t *testing.T) {
	config, coordinator := fakes()
	n := start(t, config)
	for _, coordinator.current = range []replication.Meta{{Version: someVersion(8)}, {Version: someVersion(8), Deleted: true}} {
		a := n.Request("PUT", "/foo", "merged", "If-Match", formatAllValuesTag(someVersion(7), true, nil))
		if detail, _ := a.Problem(t)["detail"].(string); a.StatusCode != 412 || !strings.Contains(detail, "GET /-/conflicts/KEY") {
			t.Errorf("got %d: %s", a.StatusCode, a.Text)
		}
	}
}

func TestAnyWriteWithTheETagForAllValuesSettlesAConflict(t *testing.T) {
	lost := []version.Version{someVersion(5), someVersion(6)}
	all := formatAllValuesTag(someVersion(7), true, lost)
	for _, row := range []struct {
		request, tag string
		status       int
		resolves     bool
		detail       string
	}{
		{"PUT /foo", all, 201, true, ""},
		{"PUT /foo?ttl=1h", all, 201, true, ""},
		{"PUT /foo?value=keep&ttl=1h", all, 201, true, ""},
		{"DELETE /foo", all, 204, true, ""},
		{"PUT /foo?value=keep", formatETag(someVersion(7)), 201, false, ""},
		{"PUT /foo?value=keep", formatAllValuesTag(someVersion(4), true, lost), 412, false, "values of this key have changed"},
		{"PUT /foo?value=keep", formatAllValuesTag(someVersion(7), true, lost[:1]), 412, false, "conflicting values of this key have changed"},
		{"PUT /foo", "W/" + all, 201, true, ""}, // as compressing proxies change it
		{"PUT /foo", compressedTag(all, "-gzip"), 201, true, ""},
	} {
		config, coordinator := fakes()
		coordinator.current, coordinator.losers = replication.Meta{Version: someVersion(7)}, lost
		method, path, _ := strings.Cut(row.request, " ")
		a := start(t, config).Request(method, path, "", "If-Match", row.tag)
		if a.StatusCode != row.status || (coordinator.settled != nil) != row.resolves || !strings.Contains(a.Text, row.detail) {
			t.Errorf("%s with %s: got %d, and settled %v: %s", row.request, row.tag, a.StatusCode, coordinator.settled, a.Text)
		}
	}
}

// An ETag that no node has sent gets a specific error, because reading the value again would not
// help.
func TestAWriteTakesTheETagThatAProxyHasChanged(t *testing.T) {
	config, coordinator := fakes()
	coordinator.current = replication.Meta{Version: someVersion(8)}
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{Key: key, Version: someVersion(8), Value: []byte("v")}, replication.Receipt{}, nil
	}
	n := start(t, config)
	tag, old := formatETag(someVersion(8)), formatETag(someVersion(7))
	for _, row := range []struct {
		tag           string
		wrote, read   bool
		says, saysGet string
	}{
		{compressedTag(tag, "-gzip"), true, true, "", ""},
		{"W/" + tag, true, false, "", "gzip off"},
		{compressedTag(old, "-gzip"), false, false, "The value has changed", "has ETag"},
		{"W/" + old, false, false, "The value has changed", "has ETag"},
		{"abc", false, false, `If-Match contains \"abc\", which is not a snakes ETag`, `contains \"abc\", which is not`},
		{compressedTag(tag, "-mine"), false, false, "which is not a snakes ETag", "which is not a snakes ETag"},
		{old + `, "x"`, false, false, `contains \"x\"`, `contains \"x\"`},
	} {
		for method, want := range map[string]bool{"PUT": row.wrote, "DELETE": row.wrote, "GET": row.read} {
			a, says := n.Request(method, "/foo", "", "If-Match", row.tag), row.says
			if method == "GET" {
				says = row.saysGet
			}
			if want && a.StatusCode/100 != 2 || !want && (a.StatusCode != 412 || a.Code(t) != "precondition-failed" || !strings.Contains(a.Text, says)) {
				t.Errorf("%s with %s: got %d: %s", method, row.tag, a.StatusCode, a.Text)
			}
		}
	}
	if a := n.Request("GET", "/foo", "", "If-None-Match", compressedTag(tag, "-gzip")); a.StatusCode != 304 {
		t.Errorf("a client that has the value compressed: got %d, want 304", a.StatusCode)
	}
}

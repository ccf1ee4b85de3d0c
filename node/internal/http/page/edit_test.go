package page

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/collection"
)

func TestTheTTLFieldKeepsSetsAndRemovesTheTTL(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	const rejected = -1
	for _, data := range []string{"text", "\x00\xffbinary\r", "mixed\r\nline\nendings"} {
		for typed, want := range map[string]time.Duration{
			"90": 90 * time.Second, " 1H 30m ": 90 * time.Minute, "7d": 7 * 24 * time.Hour, "none": 0, "None": 0, "0": rejected, "-1": rejected, "soon": rejected,
		} {
			kept.set("user:1", data, "x/y")
			kept.value.Ends = time.Now().Add(time.Hour).UnixMilli()
			before, form := *kept.value, formIn(t, n.Request("GET", "/-/ui/value?key=user:1", "").Text)
			form.Set("ttl", typed)
			began := time.Now()
			a, after := post(n, "/-/ui/value", form), *kept.value
			switch {
			case string(after.Value) != data || after.ContentType != "x/y":
				t.Errorf("TTL %q changed %q to %q of type %s", typed, data, after.Value, after.ContentType)
			case want == rejected:
				if a.StatusCode != 400 || after.Version != before.Version || formIn(t, a.Text).Encode() != form.Encode() {
					t.Errorf("TTL %q: got %d, want 400 with the same form", typed, a.StatusCode)
				}
			case a.StatusCode != 200, want == 0 && after.Ends != 0,
				want != 0 && (after.Ends < began.Add(want).UnixMilli() || after.Ends > time.Now().Add(want).UnixMilli()):
				t.Errorf("TTL %q: got %d and the expiry time %d, want a TTL of %v", typed, a.StatusCode, after.Ends, want)
			}
		}
	}
}

// Another client has renewed the key, so the text is the same, but the new TTL was not stored.
func TestATTLChangeThatLostARaceIsNotReportedAsSaved(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	for _, data := range []string{"text", "\x00binary"} {
		kept.set("foo", data, "text/plain")
		form := formIn(t, n.Request("GET", "/-/ui/value?key=foo", "").Text)
		form.Set("ttl", "1h")
		kept.set("foo", data, "text/plain")
		a := post(n, "/-/ui/value", form)
		if a.StatusCode != 412 || kept.value.Ends != 0 {
			t.Errorf("%q: got %d, want 412", data, a.StatusCode)
		}
		if a = post(n, "/-/ui/value", formIn(t, a.Text)); a.StatusCode != 200 || kept.value.Ends == 0 || string(kept.value.Value) != data {
			t.Errorf("%q, saved again: got %d and %+v", data, a.StatusCode, kept.value)
		}
	}
}

func TestANewKeyIsCreatedOnlyIfItIsValidAndDoesNotExist(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	form := formIn(t, n.Request("GET", "/-/ui/new?prefix=user:", "").Text)
	form.Set("text", "mine")
	form.Set("ttl", "1h")
	for key, want := range map[string]string{"": "A key must have 1 to", strings.Repeat("名", 29): "counts as three"} {
		form.Set("name", key)
		a := post(n, "/-/ui/value", form)
		if expectText(t, a.Text, want); a.StatusCode != 400 || kept.value != nil || formIn(t, a.Text).Encode() != form.Encode() {
			t.Errorf("%q: got %d, want 400 with the same form", key, a.StatusCode)
		}
	}
	form.Set("name", " foo ")
	if a := post(n, "/-/ui/value", form); a.StatusCode != 200 || kept.value.Key != "foo" || kept.value.Ends == 0 {
		t.Fatalf("got %d and %+v", a.StatusCode, kept.value)
	}
	form.Set("text", "another")
	if a := post(n, "/-/ui/value", form); a.StatusCode != 412 || !strings.Contains(a.Text, "already exists") || string(kept.value.Value) != "mine" {
		t.Errorf("creating an existing key: got %d and the value %q", a.StatusCode, kept.value.Value)
	}
}

func TestFormattingChangesOnlyWhiteSpaceAndStoresNothing(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	kept.set("foo", `{"z":12345678901234567890123,"a":1.10,"a":"\u00f6<"}`, "application/json")
	page := n.Request("GET", "/-/ui/value?key=foo", "").Text
	expectText(t, page, `<span class="field">&#34;z&#34;</span>: <span class="literal">12345678901234567890123</span>`)
	form := formIn(t, page)
	form.Set("format", "json")
	formatted := formIn(t, post(n, "/-/ui/value", form).Text)
	if kept.wrote != 1 || formatted.Get("etag") != form.Get("etag") {
		t.Errorf("formatting wrote the key or changed the ETag")
	}
	post(n, "/-/ui/value", formatted)
	if want := "{\n  \"z\": 12345678901234567890123,\n  \"a\": 1.10,\n  \"a\": \"\\u00f6<\"\n}"; string(kept.value.Value) != want {
		t.Errorf("got %q, want %q", kept.value.Value, want)
	}
	for text, want := range map[string]string{
		"{\r\n\"a\" 1}": "line 2: invalid character", "": "line 1: unexpected end",
		strings.Repeat("[", maxDepth+1) + strings.Repeat("]", maxDepth+1): "nested more than 64 levels",
	} {
		form.Set("text", text)
		a := post(n, "/-/ui/value", form)
		if expectText(t, a.Text, want); formIn(t, a.Text).Get("text") != text {
			t.Errorf("%q is no longer in the form", text)
		}
	}
}

func TestACollectionIsEditedAsJSONAndMustStayValid(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	kept.set("foo", `{"a":"1"}`, collection.Hash.ContentType())
	form := formIn(t, n.Request("GET", "/-/ui/value?key=foo", "").Text)
	form.Set("text", `{"a":["1"]}`)
	a := post(n, "/-/ui/value", form)
	if expectText(t, a.Text, "invalid JSON for a Redis hash"); a.StatusCode != 400 || kept.wrote != 1 || formIn(t, a.Text).Encode() != form.Encode() {
		t.Errorf("an invalid hash: got %d after %d writes, want 400 with the same form", a.StatusCode, kept.wrote)
	}
	form.Set("text", `{"a":"2"}`)
	a = post(n, "/-/ui/value", form)
	if expectText(t, a.Text, "<tr><td>a</td><td>2</td></tr>"); string(kept.value.Value) != `{"a":"2"}` || kept.value.ContentType != collection.Hash.ContentType() {
		t.Errorf("got %d and %+v", a.StatusCode, kept.value)
	}
}

func FuzzJSONFormatting(f *testing.F) {
	for _, seed := range []string{`{"a":[1.0,true,{}],"b\"":"\\","c":"[:"}`, `12`, `"a"`, `{"a":`, " [\r\n] ", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		indented, err := indentJSON(text)
		if err != nil {
			return
		}
		var shown, got, want bytes.Buffer
		for _, s := range highlightJSON(indented) {
			shown.WriteString(s.Text)
		}
		if json.Compact(&got, shown.Bytes()) != nil || json.Compact(&want, []byte(text)) != nil || got.String() != want.String() || shown.String() != indented {
			t.Errorf("%q is shown as %q", text, shown.String())
		}
	})
}

func TestEachKindOfValueHasItsView(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	var long []collection.Member
	for i := range 2*tableRows + 1 {
		long = append(long, collection.Member{Name: fmt.Append(nil, "element", i)})
	}
	hash := collection.Encode(collection.Hash, []collection.Member{{Name: []byte("<i>"), Value: []byte("\xff\x00")}, {Name: []byte("large"), Value: bytes.Repeat([]byte("a"), 5000)}})
	for _, row := range []struct {
		data, contentType, query string
		isEditable               bool
		want                     []string
	}{
		{"\x80\x04<b>", "application/octet-stream", "", false, []string{">binary<", "00000000  80 04 3c 62 3e", "|..&lt;b&gt;|", `href="/-/ui/file?key=foo"`}},
		{strings.Repeat("\x00", 5000), "text/plain", "", false, []string{"00000ff0", "Only the first 4,096 bytes"}},
		{"a\r\nb\n", "text/plain", "", false, []string{"different line endings"}},
		{string(hash), collection.Hash.ContentType(), "", true, []string{">hash<", "2 fields", `<td>&lt;i&gt;</td><td class="bytes">ff 00</td>`, "a… (5.0 kB in total)"}},
		{`["a"]`, collection.Set.ContentType(), "", true, []string{">set<", "1 member<", "<tr><td>a</td></tr>"}},
		{`{"b":"inf","a":1.5}`, collection.SortedSet.ContentType(), "", true, []string{">zset<", "<tr><td>a</td><td>1.5</td></tr>\n<tr><td>b</td><td>inf</td></tr>"}},
		{string(collection.Encode(collection.List, long)), collection.List.ContentType(), "&offset=100", true, []string{
			"<td>100</td><td>element100</td>", "101 to 200 of 201", `offset=0" rel="prev"`, `offset=200" rel="next"`,
		}},
		{`["a"]`, collection.List.ContentType(), "&offset=-5", true, []string{"<td>0</td><td>a</td>"}},
		{`["` + strings.Repeat("a", maxText) + `"]`, collection.List.ContentType(), "", false, []string{">list<"}},
		{`{"a":`, collection.Hash.ContentType(), "", true, []string{"not a valid hash"}},
	} {
		kept.set("foo", row.data, row.contentType)
		page := n.Request("GET", "/-/ui/value?key=foo"+row.query, "").Text
		if expectText(t, page, row.want...); formIn(t, page).Has("text") != row.isEditable {
			t.Errorf("%.20q: want a text field: %t", row.data, row.isEditable)
		}
	}
}

func TestADisplayedTTLCanBeTyped(t *testing.T) {
	now := time.Now()
	for left, want := range map[time.Duration]string{time.Second: "1s", 90 * time.Second: "1m 30s", time.Hour: "1h 0m", client.MaxTTL: "3650d 0h"} {
		shown := formatTTL(now.Add(left), now)
		if query, err := (&draft{TTL: shown}).query(); shown != want || err != nil || query.Get("ttl") != left.String() {
			t.Errorf("%v is shown as %q and read as %v, %v", left, shown, query, err)
		}
	}
}

func TestInvalidJSONIsSavedOnlyAfterAConfirmation(t *testing.T) {
	node := threeMembers()
	kept := keeping(node)
	n := node.start(t)
	kept.set("foo", `{}`, "application/json; charset=utf-8")
	form := formIn(t, n.Request("GET", "/-/ui/value?key=foo", "").Text)
	form.Set("text", "{,}")
	page := post(n, "/-/ui/value", form).Text
	expectText(t, page, "not valid JSON: line 1")
	expectText(t, page, `<button name="anyway"`)
	if got := string(kept.value.Value); got != "{}" {
		t.Errorf("got %q before the confirmation", got)
	}
	form = formIn(t, page)
	form.Set("anyway", "1")
	post(n, "/-/ui/value", form)
	if got := string(kept.value.Value); got != "{,}" {
		t.Errorf("got %q after the confirmation", got)
	}
}

func TestAWarningInTheHeadlineNamesItsCause(t *testing.T) {
	node := threeMembers()
	s := node.cluster.snapshot
	s.Members, s.Rosters = s.Members[1:2], [][]string{{idA}}
	node.Status.ClockUnsynchronised = func() bool { return true }
	expectText(t, node.start(t).Request("GET", "/-/ui/", "").Text, `WARNING</h3><div role="status"><p>The clock of`)
}

func TestASecondSubmissionIsRecognizedByItsExpiryTime(t *testing.T) {
	now := time.Now()
	for _, test := range []struct {
		draft draft
		left  time.Duration // 0 if the value does not expire
		want  bool
	}{
		{draft{TTL: "1h"}, time.Hour - time.Second, true},
		{draft{TTL: "1h"}, 59 * time.Minute, false},
		{draft{TTL: "1h"}, 2 * time.Hour, false},
		{draft{TTL: "1h"}, 0, false},
		{draft{TTL: "1h", Text: "other"}, time.Hour, false},
		{draft{TTL: "1h", KeepsValue: true}, time.Hour, true},
		{draft{TTL: "none", Expires: true}, 0, true},
		{draft{TTL: "none", Expires: true}, time.Hour, false},
		{draft{Expires: true}, time.Hour, true},
		{draft{Expires: true}, 0, false},
		{draft{}, time.Hour, false},
	} {
		current := new(value)
		if test.left > 0 {
			current.Ends = now.Add(test.left)
		}
		if got := test.draft.isStoredAs(current, now); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

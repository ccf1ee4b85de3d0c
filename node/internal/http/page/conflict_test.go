package page

import (
	"context"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// loses has a key with a conflicting value, until the conflict is resolved.
type loses struct {
	*holds
	loser *replication.Record
}

// losing makes node serve values, with loser as a conflicting value.
func losing(node *node, loser *replication.Record) *loses {
	kept := &loses{keeping(node), loser}
	node.losers.Keys = 1
	node.inspect = func(key string) (replication.Inspection, error) { return replication.Inspection{Key: key}, nil }
	node.Coordinator = struct {
		*coordinator
		*loses
	}{node.coordinator, kept}
	return kept
}

func (l *loses) ConflictVersions(context.Context, string, replication.Level) (found []version.Version, receipt replication.Receipt, err error) {
	if l.loser != nil {
		found = append(found, l.loser.Version)
	}
	return found, receipt, nil
}

func (l *loses) GetConflictValue(context.Context, string, version.Version) (replication.ConflictValue, error) {
	if l.loser == nil {
		return replication.ConflictValue{}, replication.ErrNotFound
	}
	return replication.ConflictValue{Record: *l.loser, Node: "node-b"}, nil
}

func (l *loses) LargestConflictSize(string) int64 { return 0 }

func (l *loses) ResolveConflict(context.Context, string, []version.Version) error {
	l.loser = nil
	return nil
}

func (l *loses) WriterName(version.Version) string { return "node-a" }

// A conflicting value can be picked from the key lookup, unless another client has resolved the
// conflict first.
func TestWhatLostAConflictCanBeChosenAtTheLookUp(t *testing.T) {
	node := threeMembers()
	kept := losing(node, nil)
	n := node.start(t)
	if page := n.Request("GET", "/-/ui/?key=foo", ""); strings.Contains(page.Text, "conflicting values") {
		t.Error("the page tells of a conflict where there is none")
	}
	lost := replication.Record{Key: "foo", Version: someVersion(50), ContentType: "text/x", Value: []byte("<b>lost</b>\x00")}
	kept.set("foo", "current", "text/plain")
	kept.loser = &lost
	page := n.Request("GET", "/-/ui/?key=foo", "")
	for _, want := range []string{"conflicting values", "3c 62 3e 6c 6f 73 74", "node-b", "current", "snakes conflicts foo"} {
		if !strings.Contains(page.Text, want) {
			t.Errorf("the look-up has no %q", want)
		}
	}
	form := formIn(t, page.Text)
	kept.set("foo", "newer", "text/plain")
	if a := post(n, "/-/ui/value", form); a.StatusCode != 412 || string(kept.value.Value) != "newer" || kept.loser == nil {
		t.Errorf("chosen after somebody has written: got %d, and the key has %q", a.StatusCode, kept.value.Value)
	}
	form = formIn(t, n.Request("GET", "/-/ui/?key=foo", "").Text)
	if a := post(n, "/-/ui/value", form); a.StatusCode != 200 || string(kept.value.Value) != string(lost.Value) || kept.value.ContentType != "text/x" || kept.loser != nil {
		t.Errorf("got %d: %s, and the key has %q", a.StatusCode, a.Text, kept.value.Value)
	}
	for _, loser := range []*replication.Record{&lost, nil} { // as long as the first one has yet to settle the conflict, and then
		kept.loser = loser
		if a := post(n, "/-/ui/value", form); a.StatusCode != 200 || !strings.Contains(a.Text, "has already been resolved") || string(kept.value.Value) != string(lost.Value) {
			t.Errorf("sent twice: got %d: %s, and the key has %q", a.StatusCode, a.Text, kept.value.Value)
		}
	}
}

// Picking a conflicting delete deletes the key, unless another value has been written.
func TestADeleteThatLostAConflictCanBeChosen(t *testing.T) {
	node := threeMembers()
	lost := replication.Record{Key: "foo", Version: someVersion(50), Deleted: true, ContentType: replication.DeletedType}
	kept := losing(node, &lost)
	kept.set("foo", "current", "text/plain")
	n := node.start(t)
	page := n.Request("GET", "/-/ui/?key=foo", "").Text
	if !strings.Contains(page, "(deleted)") || !strings.Contains(page, `action="/-/ui/delete"`) {
		t.Fatalf("the look-up offers no delete: %s", page)
	}
	form := formIn(t, page)
	kept.set("foo", "newer", "text/plain")
	if a := post(n, "/-/ui/delete", form); a.StatusCode != 412 || kept.value == nil || kept.loser == nil || !strings.Contains(a.Text, "Look up the key") {
		t.Errorf("chosen after somebody has written: got %d: %s", a.StatusCode, a.Text)
	}
	form = formIn(t, n.Request("GET", "/-/ui/?key=foo", "").Text)
	if a := post(n, "/-/ui/delete", form); a.StatusCode != 200 || kept.value != nil || kept.loser != nil {
		t.Errorf("got %d: %s; the key has a value: %t, and the conflict is there: %t", a.StatusCode, a.Text, kept.value != nil, kept.loser != nil)
	}
}

// The form that the lookup links to carries the ETag of all values, so saving it resolves the
// conflict.
func TestWhatSomebodyMakesOfAllValuesSettlesTheConflict(t *testing.T) {
	node := threeMembers()
	kept := losing(node, &replication.Record{Key: "foo", Version: someVersion(50), Value: []byte("lost")})
	kept.set("foo", "current", "text/plain")
	n := node.start(t)
	page := n.Request("GET", "/-/ui/?key=foo", "").Text
	before, _, found := strings.Cut(page, `">write</a>`)
	if !found {
		t.Fatalf("the look-up leads to no form: %s", page)
	}
	link := html.UnescapeString(before[strings.LastIndex(before, `"`)+1:])
	form := formIn(t, n.Request("GET", link, "").Text)
	kept.loser = &replication.Record{Key: "foo", Version: someVersion(51), Value: []byte("lost, too")}
	a := post(n, "/-/ui/value", form) // with the text of now, so that this value is kept
	if a.StatusCode != 412 || kept.loser == nil || !strings.Contains(a.Text, "The values of this key were changed") {
		t.Errorf("after another value has come: got %d: %s", a.StatusCode, a.Text)
	}
	form = formIn(t, a.Text)
	form.Set("text", "merged")
	if a := post(n, "/-/ui/value", form); a.StatusCode != 200 || string(kept.value.Value) != "merged" || kept.loser != nil {
		t.Errorf("by %s: got %d: %s; the key has %q, and what lost is given up: %v", link, a.StatusCode, a.Text, kept.value.Value, kept.loser == nil)
	}
}

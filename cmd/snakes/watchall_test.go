package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/internal/plan"
	"github.com/protocol7/snakes/cmd/snakes/internal/reloader"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

func newMirror(t *testing.T, server string) *reloader.Mirror {
	c, err := client.New(client.Config{Servers: []string{server}})
	cluster.Must(t, err)
	t.Cleanup(c.Close)
	return &reloader.Mirror{Cluster: plan.Cluster{Client: c}, Prefix: "app/"}
}

func readMirror(t *testing.T, m *reloader.Mirror, events ...client.Event) (input string, unseen int) {
	t.Helper()
	byKey := make(map[string]client.Event)
	for _, e := range events {
		byKey[e.Key] = e
	}
	snapshot, err := m.Read(t.Context(), byKey)
	cluster.Must(t, err)
	text, err := snapshot.Encode()
	cluster.Must(t, err)
	return string(text), len(snapshot.Unseen)
}

func TestMirrorReadsLargeValuesOnce(t *testing.T) {
	n := startConfigNode(t)
	n.put("app/large", strings.Repeat("x", 2<<20))
	n.put("app/larger", strings.Repeat("x", 5<<20))
	var isCached atomic.Bool
	m := newMirror(t, n.proxy(func(_ http.ResponseWriter, r *http.Request, body string) bool {
		if isCached.Load() && strings.Contains(r.URL.String()+body, "large") {
			t.Errorf("got another read: %s %s", r.URL, body)
		}
		return false
	}))
	readMirror(t, m)
	isCached.Store(true)
	n.put("app/small", "1")
	if got, _ := readMirror(t, m); got != runHere(t.Context(), nil, "export", "app/", "--server", n.url).stdout {
		t.Errorf("got %d bytes that differ from the export: %.100s", len(got), got)
	}
}

func TestMirrorFailsWithoutTheCompleteState(t *testing.T) {
	n := startConfigNode(t)
	n.put("app/a", "1")
	manyKeys := new(strings.Builder)
	for i := range reloader.MaxKeys {
		fmt.Fprintf(manyKeys, `{"key":"app/%d"},`, i)
	}
	for _, row := range []struct {
		name, path string
		status     int
		body, want string
	}{
		{"no majority", "/-/keys", 503, `{"type":"urn:snakes:error:quorum","title":"no majority"}`, "no majority"},
		{"unreadable value", "/app/a", 500, `{"type":"urn:snakes:error:internal"}`, `"app/a"`},
		{"too many bytes", "/-/keys", 200, fmt.Sprintf(`{"keys":[{"key":"app/a","size":%d}]}`, reloader.MaxBytes+1), "64 MiB"},
		{"too many keys", "/-/keys", 200, `{"keys":[` + manyKeys.String() + `{"key":"app/a"}]}`, "100000 keys"},
	} {
		m := newMirror(t, n.proxy(func(w http.ResponseWriter, r *http.Request, _ string) bool {
			return r.URL.Path == row.path && respond(w, row.status, row.body)
		}))
		if _, err := m.Read(t.Context(), nil); err == nil || !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s: got %v, want an error with %s", row.name, err, row.want)
		}
	}
}

func TestMirrorKeepsKeysThatOnlyTheListingLacks(t *testing.T) {
	n := startConfigNode(t)
	n.put("app/a", "1")
	m := newMirror(t, n.proxy(func(w http.ResponseWriter, r *http.Request, _ string) bool {
		return r.URL.Path == "/-/keys" && respond(w, 200, `{"keys":[]}`)
	}))
	first, _ := readMirror(t, m, client.Event{Type: client.Put, Key: "app/a"})
	second, _ := readMirror(t, m)
	if !strings.Contains(first, "app/a") || second != first {
		t.Errorf("got %q and %q, want app/a in both", first, second)
	}
}

func TestMirrorReportsWritesThatAreStillInFlight(t *testing.T) {
	n := startConfigNode(t)
	n.put("older", "1")
	n.put("app/a", "1")
	n.put("newer", "1")
	_, etags := n.contents("")
	m := newMirror(t, n.url)
	for _, row := range []struct {
		event  client.Event
		unseen int
	}{
		{client.Event{Type: client.Put, Key: "app/a", ETag: etags["app/a"]}, 0},
		{client.Event{Type: client.Put, Key: "app/a", ETag: etags["older"]}, 0},
		{client.Event{Type: client.Put, Key: "app/a", ETag: etags["newer"]}, 1},
		{client.Event{Type: client.Put, Key: "app/b", ETag: etags["newer"]}, 1},
		{client.Event{Type: client.Deleted, Key: "app/a", ETag: etags["older"]}, 0},
		{client.Event{Type: client.Deleted, Key: "app/a", ETag: etags["newer"]}, 1},
		{client.Event{Type: client.Deleted, Key: "app/b", ETag: etags["newer"]}, 0},
	} {
		if _, got := readMirror(t, m, row.event); got != row.unseen {
			t.Errorf("%+v: got %d unseen events, want %d", row.event, got, row.unseen)
		}
	}
}

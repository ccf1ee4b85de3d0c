package api

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/http/marker"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
)

// holding is the store of a node that has records.
type holding struct {
	*fakeStore
	records *storetest.Memory
}

// Lookup implements access.LocalStore.
func (h holding) Lookup(key string) (replication.Meta, error) { return h.records.Lookup(key) }

// Get implements access.LocalStore.
func (h holding) Get(key string) (replication.Record, error) { return h.records.Get(key) }

// valued returns the record of a key at the n-th of all versions.
func valued(n uint64, key, value string) replication.Record {
	return replication.Record{Key: key, Version: someVersion(n), ContentType: "a/b", Value: []byte(value)}
}

func TestWatchSendsValues(t *testing.T) {
	store := stored(t, valued(1, "bytes", "\xff\x00"), valued(2, "html", "<b>\n&"), valued(3, "large", strings.Repeat("x", maxValueBytes+1)),
		valued(4, "most", strings.Repeat("\x00", maxValueBytes)))
	replica := newReplicaOf(t, store)
	config, _ := fakes()
	config.Changes, config.Store = replica, holding{new(fakeStore), store}
	r := start(t, config).Open(within(t, time.Minute), "/-/watch?values=1", marker.Beginning)
	r.Want(`reset {"reason":"from the beginning"}`)
	want := func(key string, n uint64, value string) string {
		return fmt.Sprintf(`put {"key":"%s","etag":%s%s}`, key, quoted(formatETag(someVersion(n))), value)
	}
	r.Want(want("bytes", 1, `,"type":"a/b","base64":"/wA="`))
	r.Want(want("html", 2, `,"type":"a/b","value":"<b>\n&"`))
	r.Want(want("large", 3, ""))
	r.Want(want("most", 4, `,"type":"a/b","base64":"`+base64.StdEncoding.EncodeToString(make([]byte, maxValueBytes))+`"`))
	r.Want(` {"event":"complete"}`)
	replica.Write([]replication.Record{valued(5, "html", "new")})
	r.Want(want("html", 5, `,"type":"a/b","value":"new"`))
	change(t, replica, 6, "html", true)
	r.Want("delete " + eventData("html", 6))
}

// The event of a value that cannot be read has no value, and that of an older value has the current
// one.
func TestWatchSendsTheCurrentValue(t *testing.T) {
	store := stored(t, valued(1, "broken", "v"), valued(2, "foo", "v"))
	store.Damage("broken")
	config, _ := fakes()
	config.Changes, config.Store = newReplicaOf(t, store), holding{new(fakeStore), store}
	r := start(t, config).Open(within(t, time.Minute), "/-/watch?values=1&key=broken", marker.Beginning)
	r.Want(`reset {"reason":"from the beginning"}`)
	r.Want("put " + eventData("broken", 1))
	r.Want(` {"event":"complete"}`)
}

func TestListHasValuesUntilThePageIsFull(t *testing.T) {
	half := strings.Repeat("x", maxValueBytes/2)
	store := stored(t, valued(1, "a", "own"), valued(2, "b", half), valued(3, "c", "old"), valued(4, "large", half+half+"x"), valued(5, "z", half))
	config, coordinator := fakes()
	config.Store = holding{new(fakeStore), store}
	elsewhere := map[string]replication.Record{"c": valued(7, "c", "new")}
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		if r, there := elsewhere[key]; there {
			return r, replication.Receipt{}, nil
		}
		return replication.Record{}, replication.Receipt{}, replication.ErrNotFound
	}
	coordinator.list = func(span replication.Span, _ replication.Level) (replication.Listing, replication.Receipt, error) {
		var found replication.Listing
		for _, key := range []string{"a", "b", "c", "gone", "large", "z"} {
			meta, err := store.Lookup(key)
			if err != nil || key == "c" { // others have something newer
				meta = replication.Meta{Version: someVersion(6), Size: 1}
			}
			if key > span.After {
				found.Keys = append(found.Keys, replication.Entry{Key: key, Meta: meta})
			}
		}
		return found, replication.Receipt{}, nil
	}
	n := start(t, config)
	var pages []string
	for after, more := "", true; more; more = after != "" {
		a := n.Request("GET", "/-/keys?values=1&after="+after, "")
		var page struct {
			Keys []struct {
				client.Key
				client.Content
			} `json:"keys"`
			Next string `json:"next"`
		}
		if err := json.Unmarshal([]byte(a.Text), &page); err != nil || a.StatusCode != 200 {
			t.Fatalf("got %d %.100s, %v", a.StatusCode, a.Text, err)
		}
		text := ""
		for _, k := range page.Keys {
			value := "no value"
			if v := k.Content.Value(); v != nil {
				value = fmt.Sprintf("%.3s of %d", v.Data, k.Size)
			}
			tag := strings.Trim(k.ETag, `"`)
			text += k.Key.Key + tag[strings.LastIndex(tag, "."):] + " " + value + "; "
		}
		pages = append(pages, text+page.Next)
		after = page.Next
	}
	want := []string{
		fmt.Sprintf("a.1 own of 3; b.2 xxx of %d; c.7 new of 3; large.4 no value; large", len(half)),
		fmt.Sprintf("z.5 xxx of %d; ", len(half)),
	}
	if got := strings.Join(pages, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("got pages\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
	if a := n.Request("GET", "/-/keys?values=1&after=large", ""); !strings.Contains(a.Text, `"type":"a/b"`) {
		t.Errorf("there is no type: %.200s", a.Text)
	}
	var old client.Page // the type of clients that predate values in listings
	if a := n.Request("GET", "/-/keys", ""); json.Unmarshal([]byte(a.Text), &old) != nil || len(old.Keys) != 6 || strings.Contains(a.Text, `"value"`) {
		t.Errorf("without values: got %.200s", a.Text)
	}
}

// The newer value may have been sent already, in place of an older one.
func TestWatchSendsNoDeleteOfAKeyWithANewerValue(t *testing.T) {
	replica := newReplica(t)
	config, _ := fakes()
	config.Changes, config.Store = replica, holding{new(fakeStore), stored(t, valued(5, "foo", "newer"))}
	r := start(t, config).Open(within(t, time.Minute), "/-/watch?values=1&key=foo", "")
	first := r.Want(`start {"node":"node-a"}`)
	change(t, replica, 4, "foo", true)
	if e, ok := r.Next(); !ok || e.Name != "" || e.Data != "" || e.ID == first.ID {
		t.Errorf("got event %q, want a marker alone", e)
	}
	change(t, replica, 6, "foo", true)
	r.Want("delete " + eventData("foo", 6))
}

// unreadable is the coordinator of a node that cannot read its own records.
type unreadable struct{ *fakeCoordinator }

func (unreadable) GetWithLocal(context.Context, string, replication.Level) (r replication.Record, receipt replication.Receipt, err error) {
	return r, receipt, replication.ErrDamaged
}

// Another node's value may be older than the one that this node has seen but cannot read.
func TestListWithSeenHasOnlyLocalValues(t *testing.T) {
	config, coordinator := fakes()
	coordinator.list = func(replication.Span, replication.Level) (replication.Listing, replication.Receipt, error) {
		return replication.Listing{Keys: []replication.Entry{{Key: "foo", Version: someVersion(8)}}}, replication.Receipt{}, nil
	}
	config.Coordinator = unreadable{coordinator}
	n := start(t, config)
	for query, want := range map[string]bool{"": true, "&seen=" + someVersion(8).String(): false} {
		if a := n.Request("GET", "/-/keys?r=1&values=1"+query, ""); a.StatusCode != 200 || strings.Contains(a.Text, "some value") != want || !strings.Contains(a.Text, `"foo"`) {
			t.Errorf("%q: got %s, want a value: %v", query, a.Text, want)
		}
	}
}

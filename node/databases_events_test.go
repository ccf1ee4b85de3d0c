package node

import (
	"context"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// awaitPages waits until the node has the pages of a large collection, or no pages.
func (r *running) awaitPages(t *testing.T, exist bool) {
	t.Helper()
	nodetest.Await(t, "the write-back or sweep of the pages", func() bool {
		count := r.countRecords(replication.PagePrefix)
		return exist && count >= 10 || !exist && count == 0
	})
}

func TestKeyspaceEventsNameAPagedCollectionAndNeverItsPages(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	c.Want("config set notify-keyspace-events KA", "OK")
	subscriber := b.DialDatabase(t)
	subscriber.Want("psubscribe __key*", "...")
	wantEvent := func(event string) {
		t.Helper()
		if got, want := subscriber.Next(), "[pmessage __key* __keyspace@9__:"+event+"]"; got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	c.Fill("big", 500)
	wantEvent("big hset")
	b.awaitPages(t, true)
	c.Want("hset big 7 "+strings.Repeat("w", 200), "0") // changes neither the length nor the size
	wantEvent("big hset")
	c.Want("expire big 3600", "1")
	wantEvent("big expire")
	c.WantExec("[0 1]", "hset big 7 "+strings.Repeat("x", 200), "expire big 7200")
	wantEvent("big hset")
	wantEvent("big expire")
	c.Want("copy big other", "1")
	wantEvent("other hset")
	wantEvent("other expire")
	c.Want("del big", "1")
	wantEvent("big del")
	c.Want("del other", "1")
	wantEvent("other del")
	b.awaitPages(t, false)
	c.Want("set last 1", "OK")
	wantEvent("last set")
}

func TestWatchesNameAPagedCollectionAndNeverItsPages(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	c.Fill("big", 500)
	b.awaitPages(t, true)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	next, stop := iter.Pull2(b.NewClient(t, "").Watch(ctx, client.Watch{Values: true, Marker: client.Beginning}))
	defer stop()
	// A watch may repeat a state, so awaitEvent skips other events of the expected keys.
	awaitEvent := func(kind client.EventType, key, text string) {
		t.Helper()
		for {
			e, err, _ := next()
			switch {
			case err != nil || e.Key != "" && e.Key != "9/big" && e.Key != "9/last":
				t.Fatalf("got %s of %q (%v), want %s of %s", e.Type, e.Key, err, kind, key)
			case e.Type == client.Put && e.Key == "9/big" && e.Value.ContentType != "application/json; redis=hash":
				t.Fatalf("got the type %s, want the JSON of a hash", e.Value.ContentType)
			case e.Type == kind && e.Key == key && (text == "" || strings.Contains(string(e.Value.Data), text)):
				return
			}
		}
	}
	awaitEvent(client.Put, "9/big", `"499":"vvv`)
	c.Want("hset big 7 "+strings.Repeat("w", 200), "0") // changes neither the length nor the size
	awaitEvent(client.Put, "9/big", `"7":"www`)
	c.Want("del big", "1")
	awaitEvent(client.Deleted, "9/big", "")
	b.awaitPages(t, false)
	c.Want("set last 1", "OK")
	awaitEvent(client.Put, "9/last", "1")
}

//go:build e2e

//lint:file-ignore SA1019 These programs check that the names of earlier releases keep working.

package programs

import (
	"cmp"
	"errors"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// This file was written against the format 2 preview, and must not be changed either.

// This test names each field, because the types may have moved to other packages, and .ci/api
// compares only their names.
func TestAProgramUsesAllThatRecordsAreMadeOf(t *testing.T) {
	store, err := disk.Open(disk.Config{Dir: t.TempDir()})
	must(t, err)
	defer store.Close()
	floor, err := store.Begin(7)
	must(t, err)
	clock := version.NewClock(nil, floor)
	at := func(n uint64) version.Version {
		return version.Version{Timestamp: clock.Next(), Dot: version.Dot{Origin: 7, Counter: n}}
	}
	ends := time.Now().Add(time.Hour).UnixMilli()
	value := replication.Record{Key: "a/b", Version: at(1), Deleted: false, ContentType: "a/b", Value: []byte("bar"), Ends: ends}
	gone := replication.Record{Key: "gone", Version: at(2), Deleted: true}
	meta := replication.Meta{Version: value.Version, Deleted: false, Size: 3, Ends: ends}
	for i, outcome := range store.Apply([]replication.Record{value, gone}) {
		if want := (replication.Outcome{Current: []replication.Meta{meta, gone.Meta()}[i], Err: nil, Twice: false}); outcome != want {
			t.Errorf("got outcome %+v, want %+v", outcome, want)
		}
	}
	part, err := store.Range(replication.Span{Prefix: "a", After: "a", Limit: 1, All: false})
	if entry := (replication.Entry{Key: "a/b", Meta: meta}); err != nil || part.More || len(part.Entries) != 1 || part.Entries[0] != entry {
		t.Errorf("got %+v, %v, want %+v", part, err, entry)
	}
	all := make([]int, len(store.Buckets()))
	for i := range all {
		all[i] = i
	}
	has := make(map[replication.Held]bool)
	for _, held := range store.Contents(all...) {
		has[held] = true
	}
	if len(has) != 2 || !has[replication.Held{Key: "a/b", Version: value.Version}] || !has[replication.Held{Key: "gone", Version: gone.Version, Deleted: true}] {
		t.Errorf("got contents %v", has)
	}
	for key, found := range store.ScanExpiring(ends) {
		if key != "a/b" || found != meta || store.Format() != value.Format() {
			t.Errorf("got %s %+v, of format %d", key, found, store.Format())
		}
	}
	if keys, complete := store.Lacking(seen.Of(value.Version.Dot)); !complete || len(keys) != 1 || keys[0] != "gone" {
		t.Errorf("got %v, %t", keys, complete)
	}

	promised := at(3)
	if held, err := store.Fence("a/b", promised); err != nil || held != meta {
		t.Errorf("got %+v, %v", held, err)
	}
	value.Version.Counter = 4 // and older than the promise
	var fenced *replication.FencedError
	if err := store.Apply([]replication.Record{value})[0].Err; !errors.As(err, &fenced) || fenced.Highest != promised || !errors.Is(err, replication.ErrFenced) {
		t.Errorf("got %v", err)
	}
	store.Spare(func(loser, winner version.Version) bool { return loser == meta.Version })
	value.Version = at(5)
	var loss *replication.LossError
	if err := store.Apply([]replication.Record{value})[0].Err; !errors.As(err, &loss) || loss.Loser != meta.Version {
		t.Errorf("got %v", err)
	}
	for _, err := range []error{replication.ErrNotFound, replication.ErrDamaged, replication.ErrDiskFull, replication.ErrReadOnly} {
		if _, lookup := store.Lookup("none"); errors.Is(lookup, err) != (err == replication.ErrNotFound) {
			t.Errorf("got %v", lookup)
		}
	}
}

func TestAProgramWritesOnConditionsAndWithATimeToLive(t *testing.T) {
	c, _ := aNode(t)
	ctx := t.Context()
	first, err := c.PutIf(ctx, "leader", client.Value{Data: []byte("ann"), TTL: time.Hour}, client.Condition{Absent: true}, client.Default)
	must(t, err)
	_, again := c.PutIf(ctx, "leader", client.Value{}, client.Condition{Absent: true}, client.Default)
	if time.Until(first.Ends) < time.Minute || !errors.Is(again, client.ErrPrecondition) {
		t.Errorf("got %+v, then %v", first, again)
	}
	_, err = c.Update(ctx, "leader", func(old *client.Value) (client.Value, error) {
		return client.Value{Data: append(old.Data, " and bob"...), ContentType: old.ContentType}, nil
	})
	must(t, err)
	value, _, err := c.Session(first.ETag).Get(ctx, "leader", client.One)
	if err != nil || string(value.Data) != "ann and bob" {
		t.Errorf("got %s, %v", value.Data, err)
	}

	results, err := c.Batch(ctx, []client.Operation{
		{Method: "PUT", Key: "batch", Value: client.Value{Data: []byte("v")}, Level: client.Quorum},
		{Key: "batch"},
		{Method: "DELETE", Key: "batch", Condition: client.Condition{ETag: first.ETag}},
	})
	if !errors.Is(err, client.ErrPrecondition) || len(results) != 3 || cmp.Or(results[0].Err, results[1].Err) != nil || string(results[1].Value.Data) != "v" || !errors.Is(results[2].Err, client.ErrPrecondition) {
		t.Errorf("got %+v, %v", results, err)
	}

	lock, err := c.Lock(ctx, "job", client.LockConfig{TTL: 10 * time.Second, Purpose: "a test", Waits: func(string) {}})
	must(t, err)
	if lock.Token() == 0 || lock.Until().Before(time.Now()) {
		t.Errorf("got token %d until %v", lock.Token(), lock.Until())
	}
	must(t, lock.Unlock(ctx))
	for event, err := range c.Watch(ctx, client.Watch{Marker: client.Beginning, Key: "leader", Values: true}) {
		must(t, err)
		if event.Type == client.Put {
			if event.Value == nil || string(event.Value.Data) != "ann and bob" {
				t.Errorf("got %+v", event)
			}
			break
		}
	}
	if conflicts, err := c.Conflicts(ctx, "", 10); err != nil || len(conflicts.Conflicts) != 0 {
		t.Errorf("got %+v, %v", conflicts, err)
	}
}

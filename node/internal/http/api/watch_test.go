package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/http/marker"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
)

// noState is a replication.State that keeps nothing.
type noState struct{}

func (noState) LoadState(string) ([]byte, error) { return nil, fs.ErrNotExist }
func (noState) SaveState(string, []byte) error   { return nil }
func (noState) RemoveState(string) error         { return nil }

func newReplica(t *testing.T) *replication.Replica {
	t.Helper()
	return newReplicaOf(t, new(storetest.Memory))
}

func newReplicaOf(t *testing.T, store replication.Store) *replication.Replica {
	t.Helper()
	return newCoordinator(t, store).Replica
}

// change writes the n-th of all versions of key, a tombstone if deleted.
func change(t *testing.T, r *replication.Replica, n uint64, key string, deleted bool) {
	t.Helper()
	if out := r.Write([]replication.Record{{Key: key, Version: someVersion(n), Deleted: deleted}}); out[0].Err != nil {
		t.Fatal(out[0].Err)
	}
}

func eventData(key string, n uint64) string {
	b, _ := json.Marshal(client.Event{Key: key, ETag: formatETag(someVersion(n))})
	return string(b)
}

func TestWatchIsAStreamOfEventsThatGoesOnAtAnyNode(t *testing.T) {
	one, other := newReplica(t), newReplica(t)
	for _, r := range []*replication.Replica{one, other} {
		change(t, r, 1, "before", false)
	}
	config, _ := fakes()
	config.Changes = one
	ctx := within(t, time.Minute)
	r := start(t, config).Open(ctx, "/-/watch?prefix=us", "")
	r.Want(`start {"node":"node-a"}`)
	change(t, one, 2, "user", false)
	r.Want("put " + eventData("user", 2))
	change(t, one, 3, "other", false)
	change(t, one, 4, "user", true)
	last := r.Want("delete " + eventData("user", 4))

	for n, deleted := range map[uint64]bool{2: false, 4: true, 5: false} {
		change(t, other, n, map[bool]string{true: "user", false: fmt.Sprint("us", n)}[deleted], deleted)
	}
	change(t, other, 3, "other", false)
	config.Changes, config.Name = other, func() string { return "node-b" }
	config.Self = idB
	r = start(t, config).Open(ctx, "/-/watch?prefix=us", last.ID)
	r.Want("put " + eventData("us5", 5))
}

// Names are never URL-decoded, even if they look encoded.
func TestWatchTakesAndTellsNames(t *testing.T) {
	replica := newReplica(t)
	change(t, replica, 1, "a%20b", false)
	change(t, replica, 2, "a%2520b", false)
	config, _ := fakes()
	config.Changes = replica
	n := start(t, config)
	for _, query := range []string{"name=a%2520b", "name-prefix=a%2520", "name-prefix=a%2520&values=1"} {
		r := n.Open(within(t, time.Minute), "/-/watch?"+query, "0")
		r.Want(`reset {"reason":"from the beginning"}`)
		data := strings.TrimSuffix(eventData("a%2520b", 2), "}") + `,"name":"a%20b"`
		if strings.Contains(query, "values") {
			data += `,"value":""`
		}
		r.Want("put " + data + "}")
	}
}

func TestWatchFromTheBeginningIsAResetAndTheCurrentState(t *testing.T) {
	replica := newReplica(t)
	change(t, replica, 1, "foo", false)
	change(t, replica, 2, "gone", true)
	config, _ := fakes()
	config.Changes = replica
	n := start(t, config)
	n.Open(within(t, time.Minute), "/-/watch", "3.of-a-later-release").Want(`reset {"reason":"from the beginning"}`)
	r := n.Open(within(t, time.Minute), "/-/watch", marker.Beginning)
	if e := r.Want(`reset {"reason":"from the beginning"}`); e.ID != marker.Beginning {
		t.Errorf("marker of a reset: got %q, want %q, from which a client begins again", e.ID, marker.Beginning)
	}
	r.Want("put " + eventData("foo", 1))
	if e := r.Want(` {"event":"complete"}`); e.ID == marker.Beginning {
		t.Error("a client that goes on from the end of the current state gets it again")
	}
	change(t, replica, 3, "foo", true)
	r.Want("delete " + eventData("foo", 3))
}

func TestWatchAtRestSendsHeartbeatsAndMarkers(t *testing.T) {
	replica := newReplica(t)
	config, _ := fakes()
	config.Changes, config.Heartbeat = replica, 20*time.Millisecond
	r := start(t, config).Open(within(t, time.Minute), "/-/watch?prefix=us", "")
	first := r.Want(`start {"node":"node-a"}`)
	change(t, replica, 1, "other", false) // not watched, but the marker advances
	e, ok := r.Next()
	if !ok || e.Name != "" || e.Data != "" || e.ID == "" || e.ID == first.ID || r.Beats == 0 {
		t.Errorf("got event %q with id %q after %d heartbeats, want a marker alone", e, e.ID, r.Beats)
	}
	m, err := marker.Parse(e.ID)
	if err != nil || !m.Delivered(new(seen.Set)).Has(someVersion(1).Dot) {
		t.Errorf("marker: got %v, error %v", m, err)
	}
}

func TestStreamsEndWhenTheNodeStops(t *testing.T) {
	closing, stop := context.WithCancel(t.Context())
	config, _ := fakes()
	config.Changes = newReplica(t)
	config.WhenClosing = func(f func()) func() bool { return context.AfterFunc(closing, f) }
	r := start(t, config).Open(within(t, time.Minute), "/-/watch", "")
	r.Want(`start {"node":"node-a"}`)
	stop()
	if e, ok := r.Next(); ok {
		t.Errorf("got event %q, want the end", e)
	}
}

// A client that does not read is disconnected, however much the kernel buffers.
func TestReaderThatTakesNothingIsCutOff(t *testing.T) {
	replica := newReplica(t)
	lines, log := webtest.Log(hclog.Debug)
	config, _ := fakes()
	config.Changes, config.Stall, config.Log = replica, 200*time.Millisecond, log
	start(t, config).Dial().Send("GET /-/watch HTTP/1.1\r\nHost: x\r\n\r\n")
	n := uint64(0)
	await(t, "end of the stream", func() bool {
		var batch []replication.Record
		for range 1000 {
			n++
			batch = append(batch, replication.Record{Key: fmt.Sprintf("k%0200d", n%1000), Version: someVersion(n)})
		}
		replica.Write(batch)
		return slices.ContainsFunc(lines.Take(t), func(line map[string]any) bool { return line["path"] == "/-/watch" })
	})
}

func TestWatchRefusesWhatMakesNoSense(t *testing.T) {
	config, _ := fakes()
	config.Changes = fakeChanges(func(replication.Scope, replication.Marker) (*replication.Watch, error) {
		return nil, replication.ErrNotReady
	})
	n := start(t, config)
	for _, query := range []string{"prefix=a//b", "key=a&prefix=a", "key=a&key=b", "values=2", "values="} {
		if a := n.Request("GET", "/-/watch?"+query, ""); a.StatusCode != 400 || a.Code(t) != "bad-parameter" {
			t.Errorf("?%s: got %d, want 400 bad-parameter", query, a.StatusCode)
		}
	}
	for _, query := range []string{"key=", "key=a//b", "key=a/", "key=-/own"} {
		if a := n.Request("GET", "/-/watch?"+query, ""); a.StatusCode != 400 || a.Code(t) != "bad-key" {
			t.Errorf("?%s: got %d, want 400 bad-key", query, a.StatusCode)
		}
	}
	for _, marker := range []string{"1", "x", "AAAA", "AAAAAAAA", "%", new(marker.Cache).Text(seen.Of(someVersion(1).Dot))[:10]} {
		if a := n.Request("GET", "/-/watch", "", headerLastEvent, marker); a.StatusCode != 400 || a.Code(t) != "bad-header" {
			t.Errorf("marker %q: got %d, want 400 bad-header", marker, a.StatusCode)
		}
	}
	if a := n.Request("GET", "/-/watch", ""); a.StatusCode != 503 || a.Code(t) != "not-ready" {
		t.Errorf("not synced: got %d, want 503 not-ready", a.StatusCode)
	}
}

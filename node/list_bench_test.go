package node

import (
	"net/http"
	"runtime"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/peer"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// lone is a cluster of one.
type lone struct{ benchMembers }

// View implements replication.Members.
func (a lone) View() *replication.View {
	self := string(a.benchMembers)
	return replication.NewView(replication.View{
		Self: self, Rosters: [][]string{{self}}, Members: []replication.Member{{ID: self, Name: "a", Live: true, Synced: true}},
	}, nil)
}

// outsider is a node that is in no cluster.
type outsider struct{ *membership.Membership }

func (outsider) Snapshot() *membership.Snapshot { return new(membership.Snapshot) }

// benchAPI is the API of a cluster of one, which keeps its records in store.
func benchAPI(b *testing.B, store *disk.Store) http.Handler {
	b.Helper()
	c, err := replication.New(replication.Config{
		Store: store, State: store, Members: lone{benchMembers(idLone)}, Peers: (*peer.Client)(nil), Clock: version.NewClock(nil, version.Timestamp{}), Origin: 0xa,
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	name := func() string { return "a" }
	return web.NewMux(web.Config{Name: name}, api.New(api.Config{
		Name: name, Coordinator: c, Cluster: outsider{}, Store: store, Limits: budget.Divide(16 << 30).NewLimits(64 << 20),
		Changes: c.Replica, Log: hclog.NewNullLogger(),
		ToWall: c.Replica.Time.ToWall, FromWall: c.Replica.Time.FromWall,
	}).Routes)
}

// BenchmarkListing lists the keys of a single node on disk over loopback HTTP. It measures the
// first page of 100 keys, a page from the middle, a page of 1,000 with and without values, a prefix
// with 1,000 keys, the initial state of a watch on that prefix, and a full listing in pages of
// 1,000.
//
// Allocations include client and server. heap-MB is the growth of the heap during a listing.
// Creating a million keys takes a few minutes and 8 GB of disk space:
//
//	go test ./node -run '^$' -bench Listing -benchtime 20x -keys 1000000 -timeout 1h
//
// With -prefix a/b/ the keys contain slashes, which must not cost extra.
func BenchmarkListing(b *testing.B) {
	dir := b.TempDir()
	layRecords(b, dir, *benchKeys, *benchValue)
	c := benchKeeper(b, dir)
	list := func(span client.Span) client.Page {
		page, err := c.Keys(b.Context(), span, client.Default)
		if err != nil || len(page.Keys) == 0 {
			b.Fatalf("%+v: got %d keys, %v", span, len(page.Keys), err)
		}
		return page
	}
	middle := benchRecord(*benchKeys/2, 0, 1).Key
	prefix := middle[:len(middle)-3]
	for name, span := range map[string]client.Span{
		"FirstPage": {}, "MiddlePage": {After: middle}, "LargePage": {Limit: 1000}, "LargePageWithValues": {Limit: 1000, Values: true}, "Prefix": {Prefix: prefix},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				list(span)
			}
		})
	}
	b.Run("Watch", func(b *testing.B) {
		for b.Loop() {
			for event, err := range c.Watch(b.Context(), client.Watch{Prefix: prefix, Marker: client.Beginning, Complete: true}) {
				if err != nil {
					b.Fatal(err)
				}
				if event.Type == client.Complete {
					break
				}
			}
		}
	})
	b.Run("AllPages", func(b *testing.B) {
		b.ReportAllocs()
		before := heapInUse()
		for b.Loop() {
			page := list(client.Span{Limit: 1000})
			found := len(page.Keys)
			for page.Next != "" {
				page = list(client.Span{Limit: 1000, After: page.Next})
				found += len(page.Keys)
			}
			if found != *benchKeys {
				b.Fatalf("got %d keys, want %d", found, *benchKeys)
			}
		}
		b.ReportMetric(float64(heapInUse()-before)/1e6, "heap-MB")
		b.ReportMetric(float64(*benchKeys*b.N)/b.Elapsed().Seconds(), "keys/s")
	})
}

// heapInUse returns the size of the heap after a garbage collection.
func heapInUse() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapInuse)
}

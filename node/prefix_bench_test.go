package node

import (
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/replication"
)

var benchPrefixed = flag.Int("prefixed", 10_000, "benchmarks of keys that begin alike: how many there are")

// BenchmarkDeletePrefix measures the deletion of many keys by prefix, and the p99 latency of
// requests for other keys during and after it.
//
//	go test ./node -run '^$' -bench DeletePrefix -benchtime 1x -prefixed 200000
func BenchmarkDeletePrefix(b *testing.B) {
	besideOthers(b, 1, func(c *client.Client) {
		done, err := c.DeletePrefix(b.Context(), client.PrefixDeletion{Prefix: "folder/"})
		if err != nil || done.Deleted != *benchPrefixed {
			b.Errorf("deleted %d keys of %d: %v", done.Deleted, *benchPrefixed, err)
		}
	})
}

// BenchmarkListFolders measures the same for listings of 100 folders that contain all keys.
//
//	go test ./node -run '^$' -bench ListFolders -benchtime 1x -prefixed 1000000
func BenchmarkListFolders(b *testing.B) {
	const lists = 100
	besideOthers(b, lists, func(c *client.Client) {
		for range lists {
			page, err := c.Keys(b.Context(), client.Span{Prefix: "folder/", Delimiter: "/", Limit: 1000}, client.Default)
			if err != nil || len(page.Folders) != benchFolders {
				b.Errorf("got %d folders: %v", len(page.Folders), err)
				return
			}
		}
	})
}

// benchFolders is how many folders the keys are in.
const benchFolders = 100

// besideOthers calls do repeatedly on a three-node cluster with many keys, while other clients keep
// running.
func besideOthers(b *testing.B, times int, do func(c *client.Client)) {
	nodes := runCluster(b, Config{AnyKeys: true}, "a", "b", "c")
	c, err := client.New(client.Config{Servers: []string{nodes[0].Address()}})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	for b.Loop() {
		applyRecords(b, nodes, *benchPrefixed, func(i int) replication.Record {
			return replication.Record{Key: fmt.Sprintf("folder/%02d/%07d", i%benchFolders, i), Value: make([]byte, 16)}
		})
		for _, n := range nodes { // until each key has its file, which would slow requests down, too
			for n.store.Stats().Unfiled > 0 {
				time.Sleep(100 * time.Millisecond)
			}
		}
		var over atomic.Bool
		var took time.Duration
		var doing sync.WaitGroup
		doing.Go(func() {
			defer over.Store(true)
			began := time.Now()
			do(c)
			took = time.Since(began)
		})
		meanwhile := latencies(b, nodes, func() bool { return !over.Load() })
		doing.Wait()
		rest := time.Now().Add(max(took, time.Second))
		later := latencies(b, nodes, func() bool { return time.Now().Before(rest) })
		b.ReportMetric(took.Seconds()*1000/float64(times), "ms-each")
		b.ReportMetric(meanwhile.Seconds()*1000, "ms-meanwhile")
		b.ReportMetric(later.Seconds()*1000, "ms-later")
		b.ReportMetric(meanwhile.Seconds()/later.Seconds(), "ratio")
	}
}

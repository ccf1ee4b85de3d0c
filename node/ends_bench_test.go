package node

import (
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/nodetest"
)

var benchEnding = flag.Int("ending", 10_000, "benchmark of values that end: how many do, within ten seconds")

// BenchmarkWhileValuesEnd measures the p99 latency of requests for other keys while many values
// expire, and afterwards for comparison.
//
//	go test ./node -run '^$' -bench WhileValuesEnd -benchtime 1x -ending 200000
func BenchmarkWhileValuesEnd(b *testing.B) {
	nodes := runCluster(b, Config{}, "a", "b", "c")
	first := nodes[0]
	const within = 10 * time.Second
	for b.Loop() {
		files, memory := filesOf(b, first), heapInUse()
		begin := time.Now().Add(within + time.Duration(*benchEnding)*time.Millisecond/4)
		applyRecords(b, nodes, *benchEnding, func(i int) replication.Record {
			ends := begin.Add(within * time.Duration(i) / time.Duration(*benchEnding))
			return replication.Record{Key: fmt.Sprint("session", i), Value: make([]byte, 256), Ends: ends.UnixMilli()}
		})
		if time.Until(begin) < within/2 {
			b.Fatal("they end before they are all there")
		}
		time.Sleep(time.Until(begin))
		meanwhile := latencies(b, nodes, func() bool { return nodes[0].store.Len()+nodes[1].store.Len()+nodes[2].store.Len() > 3*benchOthers })
		b.ReportMetric(time.Since(begin.Add(within)).Seconds(), "s-late")
		for filesOf(b, first) > files+2*benchOthers && time.Since(begin) < 2*time.Minute {
			time.Sleep(time.Second)
		}
		b.ReportMetric(time.Since(begin.Add(within)).Seconds(), "s-disk")
		rest := time.Now().Add(within)
		later := latencies(b, nodes, func() bool { return time.Now().Before(rest) })
		b.ReportMetric(meanwhile.Seconds()*1000, "ms-meanwhile")
		b.ReportMetric(later.Seconds()*1000, "ms-later")
		b.ReportMetric(float64(filesOf(b, first)-files), "files-more")
		b.ReportMetric(float64(heapInUse()-memory)/1e6, "MB-more")
	}
}

// applyRecords stores the given number of records directly on all nodes.
func applyRecords(b *testing.B, nodes []*running, records int, record func(i int) replication.Record) {
	b.Helper()
	now := time.Now().UnixNano()
	for from := 0; from < records; from += 1000 {
		var batch []replication.Record
		for i := from; i < min(records, from+1000); i++ {
			r := record(i)
			r.Version = version.Version{Wall: now, Origin: uint64(now), Counter: uint64(i + 1)}
			batch = append(batch, r)
		}
		var running sync.WaitGroup
		for _, n := range nodes {
			running.Go(func() {
				if o := n.store.Apply(batch); o[0].Err != nil {
					b.Error(o[0].Err)
				}
			})
		}
		running.Wait()
	}
}

// benchOthers is how many keys the clients use.
const benchOthers = 8

// latencies runs clients that write and read, pausing after each request, as long as goOn returns
// true. It returns the p99 latency.
func latencies(b *testing.B, nodes []*running, goOn func() bool) time.Duration {
	b.Helper()
	var mu sync.Mutex // guards took
	var took []time.Duration
	var clients sync.WaitGroup
	for i := range benchOthers {
		client := nodetest.DialBench(b, nodes[i%len(nodes)].Address())
		clients.Go(func() {
			for turn := 0; goOn(); turn++ {
				request := fmt.Appendf(nil, "PUT /other%d HTTP/1.1\r\nHost: localhost\r\nContent-Length: 256\r\n\r\n%256d", i, turn)
				if turn%2 == 1 {
					request = fmt.Appendf(nil, "GET /other%d HTTP/1.1\r\nHost: localhost\r\n\r\n", i)
				}
				began := time.Now()
				if err := client.Do(request); err != nil {
					b.Error(err)
					return
				}
				mu.Lock()
				took = append(took, time.Since(began))
				mu.Unlock()
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	clients.Wait()
	slices.Sort(took)
	return took[len(took)*99/100]
}

// filesOf returns how many files a node has.
func filesOf(b *testing.B, n *running) (files int) {
	b.Helper()
	err := filepath.WalkDir(n.cfg.Data, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files++
		}
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}
	return files
}

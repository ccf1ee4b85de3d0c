package node

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/cluster/peer"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// The benchmark measures catch-up between two stores on disk, over HTTP on loopback within this
// process. A million keys take a few minutes and 8 GB of disk space:
//
//	go test ./node -run '^$' -bench CatchUp -benchtime 1x -keys 1000000 -timeout 1h
var (
	benchKeys   = flag.Int("keys", 10_000, "benchmarks of catch-up: how many keys there are")
	benchValue  = flag.Int("value", 256, "benchmarks of catch-up: how large values are, in bytes")
	benchPrefix = flag.String("prefix", "key", "benchmarks of catch-up: what keys begin with, before nine digits: lower-case letters and slashes")
)

// BenchmarkCatchUp measures one node when it is empty, when it is up to date, and when it lacks the
// latest versions of some keys. The time to detect missing writes is not included.
func BenchmarkCatchUp(b *testing.B) {
	source := newBenchSource(b, *benchKeys, *benchValue)
	asker := benchBlank(b, source, *benchKeys, *benchValue)
	if asker == nil {
		return // the sub-benchmark that creates the node was not selected
	}
	written := uint64(*benchKeys)
	for _, missed := range []int{10, 1000, 100_000} {
		if missed > *benchKeys {
			continue
		}
		b.Run(fmt.Sprintf("Missed%dOf%d", missed, *benchKeys), func(b *testing.B) {
			var bytes, writes int64
			for b.Loop() {
				b.StopTimer()
				written = source.overwrite(b, missed, written)
				asker.Syncer.ObservePeer(source.id, source.store.Seen())
				time.Sleep(500 * time.Millisecond) // the grace period for writes in flight
				before := source.bytes.Load()
				b.StartTimer()
				asker.Syncer.ObservePeer(source.id, source.store.Seen())
				asker.awaits(b, source)
				bytes += source.bytes.Load() - before
				writes += int64(missed)
			}
			b.ReportMetric(float64(bytes)/float64(writes), "bytes/write")
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(writes), "µs/write")
		})
	}
	benchIdle(b, source, asker, *benchKeys)
}

// BenchmarkCatchUpFewKeys measures an exchange between idle nodes with 1,000 keys.
func BenchmarkCatchUpFewKeys(b *testing.B) {
	source := newBenchSource(b, 1000, *benchValue)
	asker := newBenchNode(b, idLone, b.TempDir(), source)
	asker.run(b)
	asker.awaits(b, source)
	benchIdle(b, source, asker, 1000)
}

// BenchmarkCatchUpLargeValues measures an empty node that pulls fewer values, each 64 times as
// large.
func BenchmarkCatchUpLargeValues(b *testing.B) {
	keys, size := *benchKeys/16, *benchValue*64
	benchBlank(b, newBenchSource(b, keys, size), keys, size)
}

// benchIdle measures one exchange between two nodes with the same data.
func benchIdle(b *testing.B, source, asker *benchNode, keys int) {
	b.Run(fmt.Sprintf("Idle%dKeys", keys), func(b *testing.B) {
		before, exchanges := source.bytes.Load(), 0
		for b.Loop() {
			mine := asker.Replica.Status(source.id, replication.Status{SeenHash: source.store.Seen().Checksum()})
			if theirs, err := asker.peers.Exchange(b.Context(), source.id, mine); err != nil || theirs.SeenHash != mine.SeenHash {
				b.Fatal(theirs, err)
			}
			exchanges++
		}
		b.ReportMetric(float64(source.bytes.Load()-before)/float64(exchanges), "bytes/exchange")
	})
}

// benchBlank measures the catch-up of an empty node. It returns the last node that caught up, or
// nil.
func benchBlank(b *testing.B, source *benchNode, keys, size int) (asker *benchNode) {
	outer := b
	b.Run(fmt.Sprintf("Blank%dKeysOf%dBytes", keys, size), func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			asker = newBenchNode(outer, idLone, outer.TempDir(), source)
			b.StartTimer()
			asker.run(outer)
			asker.awaits(b, source)
		}
		reportRate(b, keys, size)
	})
	return asker
}

func reportRate(b *testing.B, keys, size int) {
	rounds := float64(b.N)
	b.ReportMetric(rounds*float64(keys)/b.Elapsed().Seconds(), "keys/s")
	b.ReportMetric(rounds*float64(keys*size)/1e6/b.Elapsed().Seconds(), "MB/s")
}

// BenchmarkCatchUpCopy measures cp -r of the files that an empty node would pull, for comparison.
func BenchmarkCatchUpCopy(b *testing.B) {
	for _, layout := range []struct{ keys, value int }{{*benchKeys, *benchValue}, {*benchKeys / 16, *benchValue * 64}} {
		b.Run(fmt.Sprintf("%dKeysOf%dBytes", layout.keys, layout.value), func(b *testing.B) {
			dir := b.TempDir()
			layRecords(b, dir, layout.keys, layout.value)
			benchCommand(b, "sync", "-f", dir)
			for b.Loop() {
				b.StopTimer()
				to := b.TempDir()
				b.StartTimer()
				benchCommand(b, "cp", "-r", filepath.Join(dir, "keys"), to)
			}
			reportRate(b, layout.keys, layout.value)
		})
	}
}

// benchNode has the components that catch-up needs: a store on disk, a peer client and a peer
// server.
type benchNode struct {
	*replication.Node
	id      string
	store   *disk.Store
	peers   *peer.Client
	address string
	bytes   atomic.Int64 // that its server has received and sent, on all connections
}

// newBenchSource returns a node with the given number of keys.
func newBenchSource(b *testing.B, keys, size int) *benchNode {
	b.Helper()
	dir := b.TempDir()
	layRecords(b, dir, keys, size)
	benchCommand(b, "sync", "-f", dir)
	return newBenchNode(b, idOther, dir, nil)
}

// newBenchNode returns a node that reaches source.
func newBenchNode(b *testing.B, id, dir string, source *benchNode) *benchNode {
	b.Helper()
	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = store.Close() }) // the data is discarded
	clock := version.NewClock(nil, version.Timestamp{})
	n := &benchNode{id: id, store: store}
	n.peers = newAsking(id, func() string { return n.address }, func(string) (string, bool) { return source.address, true }, nil, io.Discard)
	b.Cleanup(n.peers.Close)
	n.Node, err = replication.New(replication.Config{Store: store, State: store, Members: benchMembers(id), Peers: n.peers, Clock: clock, Origin: 1})
	if err != nil {
		b.Fatal(err)
	}
	answers := peer.NewServer(peer.ServerConfig{
		Self: id, Replica: n.Replica, Exchange: n.Monitor.HandleExchange, Roster: idleRoster{}, Clock: clock, BodyMemory: backpressure.NewLimiter(128 << 20),
		Links: new(peer.LinkProber), Log: hclog.NewNullLogger(),
	})
	n.address = benchServe(b, web.NewMux(web.Config{}, (&Node{http: httpServers{peerServer: answers}}).peerRoutes), &n.bytes)
	return n
}

// benchServe serves handler until b finishes, counts the bytes in both directions, and returns the
// address.
func benchServe(b *testing.B, handler http.Handler, bytes *atomic.Int64) (address string) {
	b.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	server := web.NewServer(handler, nil)
	go func() {
		if err := server.Serve(countingListener{listener, bytes}); !errors.Is(err, http.ErrServerClosed) {
			b.Error(err)
		}
	}()
	b.Cleanup(func() { _ = server.Close() }) // no request is in flight
	return listener.Addr().String()
}

// run runs the node's catch-up until b finishes.
func (n *benchNode) run(b *testing.B) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	b.Cleanup(func() { stop(); running.Wait() })
}

// awaits returns when n has all writes of source.
func (n *benchNode) awaits(b *testing.B, source *benchNode) {
	b.Helper()
	for n.store.SeenHash() != source.store.SeenHash() {
		time.Sleep(50 * time.Microsecond) // the polling interval
	}
	if got, want := n.store.Digest(), source.store.Digest(); got != want {
		b.Fatalf("digest %x, want %x", got, want)
	}
}

// overwrite overwrites some widely spaced keys of the source. after is the number of writes so far,
// and the result is the new number.
func (n *benchNode) overwrite(b *testing.B, some int, after uint64) uint64 {
	b.Helper()
	records := make([]replication.Record, some)
	for i := range records {
		after++
		records[i] = benchRecord(i*(*benchKeys/some), *benchValue, after)
	}
	for _, outcome := range n.store.Apply(records) {
		if outcome.Err != nil {
			b.Fatal(outcome.Err)
		}
	}
	return after
}

// benchMembers is a cluster of A and B as one of them sees it.
type benchMembers string

func (m benchMembers) View() *replication.View {
	return replication.NewView(replication.View{Self: string(m), Rosters: [][]string{{idLone, idOther}}, Members: []replication.Member{
		{ID: idLone, Name: "a", Live: true, Synced: true}, {ID: idOther, Name: "b", Live: true, Synced: true},
	}}, nil)
}

func (benchMembers) Failed(string, time.Time, error) {}
func (benchMembers) Responded(string)                {}
func (benchMembers) Enroll(string) error             { return nil }
func (benchMembers) SetSynced(bool)                  {}

// benchRecord returns the record of the i-th key that is made by the given write.
func benchRecord(i, size int, write uint64) replication.Record {
	v := version.Version{
		Wall:   time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC).UnixNano() + int64(write),
		Origin: 0xabc, Counter: write,
	}
	return replication.Record{
		Key: fmt.Sprintf("%s%09d", *benchPrefix, i), Version: v, ContentType: "text/plain", Value: bytes.Repeat([]byte("v"), size),
	}
}

// layRecords creates a data directory in dir with the given number of keys. It writes the files
// directly and without syncing, because writing a million keys through a store would take longer
// than the benchmark.
func layRecords(b *testing.B, dir string, keys, size int) {
	b.Helper()
	if err := os.WriteFile(filepath.Join(dir, "format"), []byte(disk.Format+"\n"), 0o600); err != nil {
		b.Fatal(err)
	}
	for i := range 256 {
		if err := os.MkdirAll(filepath.Join(dir, "keys", fmt.Sprintf("%02x", i)), 0o700); err != nil {
			b.Fatal(err)
		}
	}
	const writers = 4
	var running sync.WaitGroup
	errs := make(chan error, writers)
	for w := range writers {
		running.Go(func() {
			for i := w; i < keys; i += writers {
				if err := layRecord(dir, benchRecord(i, size, uint64(i+1))); err != nil {
					errs <- err
					return
				}
			}
		})
	}
	running.Wait()
	close(errs)
	for err := range errs {
		b.Fatal(err)
	}
}

func layRecord(dir string, r replication.Record) error {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	fields := fmt.Appendf(nil, "key=%s version=%s length=%d crc32c=%08x deleted=false type=%q",
		r.Key, r.Version, len(r.Value), crc32.Checksum(r.Value, castagnoli), r.ContentType)
	data := fmt.Appendf(nil, "snakes1 %08x %s\n%s", crc32.Checksum(fields, castagnoli), fields, r.Value)
	hash, name := sha256.Sum256([]byte(r.Key)), r.Key
	if !replication.IsAlphanumericKey(name) {
		name = strings.ReplaceAll("/"+name, "/", ",")
	}
	return os.WriteFile(filepath.Join(dir, "keys", fmt.Sprintf("%x", hash[:1]), name), data, 0o600)
}

// benchCommand runs a command that this machine may lack.
func benchCommand(b *testing.B, name string, args ...string) {
	b.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		b.Skipf("%s: %v\n%s", name, err, out)
	}
}

// countingListener counts the bytes of all its connections.
type countingListener struct {
	net.Listener
	bytes *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countingConn{conn, l.bytes}, nil
}

type countingConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}

package node

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/peer"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// The benchmark measures backup and restore of a node on disk over loopback HTTP, and tar of the
// same files for comparison. Both output files are synced at the end, and each restored batch is
// synced before it is acknowledged. A million keys take a few minutes and 8 GB of disk space:
//
//	go test ./node -run '^$' -bench 'BackupAndRestore' -benchtime 1x -keys 1000000 -timeout 1h
//
// Each sub-benchmark depends on the previous ones.
func BenchmarkBackupAndRestore(b *testing.B) {
	keys, size := *benchKeys, *benchValue
	dir := b.TempDir()
	layRecords(b, dir, keys, size)
	benchCommand(b, "sync", "-f", dir)
	source := benchKeeper(b, dir)
	file, archive := filepath.Join(b.TempDir(), "keys.backup"), filepath.Join(b.TempDir(), "keys.tar")
	name := func(what string) string { return fmt.Sprintf("%s%dKeysOf%dBytes", what, keys, size) }

	b.Run(name("Backup"), func(b *testing.B) {
		for b.Loop() {
			benchBackup(b, source, file)
		}
		reportRate(b, keys, size)
	})
	b.Run(name("Tar"), func(b *testing.B) {
		for b.Loop() {
			benchCommand(b, "tar", "-C", dir, "-cf", archive, "keys")
			benchCommand(b, "sync", archive)
		}
		reportRate(b, keys, size)
	})
	b.Run(name("Verify"), func(b *testing.B) {
		for b.Loop() {
			in := opened(b, file)
			if _, trailer, err := backup.Verify(in); err != nil || trailer.Keys != uint64(keys) {
				b.Fatal(trailer, err)
			}
		}
		reportRate(b, keys, size)
	})
	b.Run(name("Restore"), func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			target := benchKeeper(b, b.TempDir())
			in := opened(b, file)
			b.StartTimer()
			got, err := target.Restore(b.Context(), in, client.RestoreOptions{})
			if err != nil || got.Written != uint64(keys) {
				b.Fatal(got, err)
			}
		}
		reportRate(b, keys, size)
	})
	b.Run(name("Untar"), func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			to := b.TempDir()
			b.StartTimer()
			benchCommand(b, "tar", "-C", to, "-xf", archive)
			benchCommand(b, "sync", "-f", to)
		}
		reportRate(b, keys, size)
	})
}

// benchKeeper returns a client for a single-node cluster that stores its data in dir.
func benchKeeper(b *testing.B, dir string) *client.Client {
	b.Helper()
	store, err := disk.Open(disk.Config{Dir: dir})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = store.Close() }) // the data is discarded
	address := benchServe(b, benchAPI(b, store), new(atomic.Int64))
	api, err := client.New(client.Config{Servers: []string{address}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(api.Close)
	return api
}

// benchBackup saves a backup as the command does.
func benchBackup(b *testing.B, from *client.Client, path string) {
	b.Helper()
	body, _, err := from.Backup(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	defer body.Close()
	file, err := os.Create(path)
	if err != nil {
		b.Fatal(err)
	}
	_, _, err = backup.Verify(io.TeeReader(body, file))
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		b.Fatal(err)
	}
}

func opened(b *testing.B, path string) *os.File {
	b.Helper()
	file, err := os.Open(path)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = file.Close() }) // it was read only
	return file
}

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
		Name: name, Coordinator: c, Cluster: outsider{}, Store: usageStore{Store: store}, Limits: budget.Divide(16 << 30).NewLimits(64 << 20),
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

// BenchmarkKeyBrowser measures the latency of pages of the web UI's key browser on one node. It
// should not depend on the number of keys.
//
//	go test ./node -run '^$' -bench KeyBrowser -benchtime 100x -prefixed 1000000
func BenchmarkKeyBrowser(b *testing.B) {
	nodes := runCluster(b, Config{}, "a")
	applyRecords(b, nodes, *benchPrefixed, func(i int) replication.Record {
		return replication.Record{Key: fmt.Sprintf("1/app%02d:%07d", i%50, i), Value: []byte(`{"user":"ann"}`), ContentType: "text/plain"}
	})
	for nodes[0].store.Stats().Unfiled > 0 { // writing the files would slow down the requests
		time.Sleep(100 * time.Millisecond)
	}
	for _, page := range []struct{ name, query, want string }{
		{"root", "", "database 1"},
		{"folders", "db=1", "app49:"},
		{"keys", "prefix=1/app07:", "Next page"},
		{"flat", "flat=1&after=1/app30:", "Next page"},
	} {
		b.Run(page.name, func(b *testing.B) {
			for b.Loop() {
				response, err := http.Get("http://" + nodes[0].Address() + "/-/ui/keys?" + page.query)
				if err != nil {
					b.Fatal(err)
				}
				body, err := io.ReadAll(response.Body)
				response.Body.Close()
				if err != nil || !strings.Contains(string(body), page.want) {
					b.Fatalf("got %s, %v; want %q", body, err, page.want)
				}
			}
		})
	}
}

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

// BenchmarkKeySampling compares a token whose keys are sampled with one whose keys are not. They send
// the same pipelines over one Redis connection to a single node, and take turns so that noise affects
// them equally. The metric sampled/unsampled is the median ratio of their times.
//
// Cached reads are the cheapest operations, so they show the highest cost. There are more keys than
// the counter holds, so that it keeps evicting.
func BenchmarkKeySampling(b *testing.B) {
	const (
		unsampledToken = "token-without-sampling"
		depth          = 1024 // so that most pipelines have several samples
		keys           = 4 * depth
	)
	n := runShared(b, "write "+unsampledToken+"\nwrite "+nodetest.ShopToken)
	// A token's policy is created when the token is first used, and keeps the counter of that time.
	hotKeys := n.quotas.HotKeys
	n.quotas.HotKeys = nil
	n.DialAs(b, unsampledToken)
	n.quotas.HotKeys = hotKeys

	for _, c := range []struct {
		name, mode, command string
		replyLines          int
	}{
		{"SET", "readwrite", "set key:%d abc\r\n", 1},
		{"GET", "readwrite", "get key:%d\r\n", 2},
		{"cached-GET", "readonly", "get key:%d\r\n", 2},
	} {
		b.Run(c.name, func(b *testing.B) {
			client := n.DialAs(b, nodetest.ShopToken)
			var pipelines [keys / depth]bytes.Buffer
			var fill bytes.Buffer
			for i := range keys {
				fmt.Fprintf(&pipelines[i/depth], c.command, i)
				fmt.Fprintf(&fill, "set key:%d abc\r\n", i)
			}
			timePipeline(b, client, fill.Bytes(), keys)
			client.Want(c.mode, "+OK")
			random := rand.New(rand.NewPCG(1, 2))
			var ratios []float64
			for b.Loop() {
				var took [2]time.Duration
				// A random order keeps periodic work, such as garbage collection, from favouring one side.
				for _, i := range random.Perm(2) {
					client.Want("auth "+[]string{unsampledToken, nodetest.ShopToken}[i], "+OK")
					pipeline := pipelines[random.IntN(len(pipelines))].Bytes()
					took[i] = timePipeline(b, client, pipeline, depth*c.replyLines)
				}
				ratios = append(ratios, float64(took[1])/float64(took[0]))
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], "sampled/unsampled")
			b.ReportMetric(float64(b.Elapsed())/float64(2*depth*len(ratios)), "ns/op")
		})
	}
}

// timePipeline sends commands, and returns the time until their replies have arrived.
func timePipeline(b *testing.B, client *nodetest.RedisClient, commands []byte, replyLines int) time.Duration {
	_ = client.SetDeadline(time.Now().Add(time.Minute)) // if it fails, so does the read below
	started := time.Now()
	_, _ = client.Write(commands) // likewise
	for range replyLines {
		if reply, err := client.In.ReadSlice('\n'); err != nil || reply[0] == '-' {
			b.Fatalf("got %q, %v", reply, err)
		}
	}
	return time.Since(started)
}

// BenchmarkDatabase is for profiling. It sends commands from 64 clients to one of three nodes.
func BenchmarkDatabase(b *testing.B) {
	a, _, _ := runThree(b, Config{})
	a.createDatabase(b, head.Settings{})
	setup := a.DialDatabase(b)
	const fields = 20_000
	setup.Fill("hash", fields)
	transfer := setup.Do("script", "load", "redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])")
	random := func(n int) string { return strconv.Itoa(rand.N(n)) }
	for name, command := range map[string]func() []string{
		"Script": func() []string { return []string{"evalsha", transfer, "2", random(2000), random(2000)} },
		"Push":   func() []string { return []string{"lpush", "list", "element"} },
		"HSet":   func() []string { return []string{"hset", "hash", random(fields), fmt.Sprintf("%200d", rand.Int())} },
		"HGet":   func() []string { return []string{"hget", "hash", random(fields)} },
	} {
		b.Run(name, func(b *testing.B) {
			commits := a.databases.Engine.Stats()[9].Commits
			var sent atomic.Int64
			var clients sync.WaitGroup
			for range 64 {
				c := a.DialDatabase(b)
				clients.Go(func() {
					for sent.Add(1) <= int64(b.N) {
						if reply := c.Do(command()...); strings.HasPrefix(reply, "-") && strings.Contains(reply, " ") {
							b.Error(reply)
						}
					}
				})
			}
			clients.Wait()
			b.ReportMetric(float64(a.databases.Engine.Stats()[9].Commits-commits)/float64(b.N), "commits/op")
		})
	}
}

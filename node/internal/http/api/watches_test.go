package api

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

func TestWatchesAboveTheirNumberAreRefused(t *testing.T) {
	config, _ := fakes()
	config.Changes, config.Limits.Watches = newReplica(t), backpressure.NewLimiter(2)
	n := start(t, config)
	ctx, leave := context.WithCancel(within(t, time.Minute))
	n.Open(ctx, "/-/watch", "").Want(`start {"node":"node-a"}`)
	n.Open(within(t, time.Minute), "/-/watch", "").Want(`start {"node":"node-a"}`)
	if a := n.Request("GET", "/-/watch", ""); a.StatusCode != 503 || a.Code(t) != "overloaded" || !strings.Contains(a.Text, "2 watches") {
		t.Errorf("a third of two: got %d, %s; want 503 overloaded, and why", a.StatusCode, a.Text)
	}
	leave()
	await(t, "the place of one that has left", func() bool { return n.Request("HEAD", "/-/watch", "").StatusCode == 200 })
}

// newOldReplica returns the replica of a node that has seen writes of many processes. Their records
// are gone.
func newOldReplica(t *testing.T, processes int) *replication.Replica {
	t.Helper()
	r := rand.New(rand.NewPCG(1, 2))
	past := new(seen.Set)
	for range processes {
		if err := past.ParseCounters(r.Uint64(), fmt.Sprintf("1-%d", 1+r.Uint64N(1_000_000))); err != nil {
			t.Fatal(err)
		}
	}
	store := new(storetest.Memory)
	if err := store.Unite(past); err != nil {
		t.Fatal(err)
	}
	return newReplicaOf(t, store)
}

// A client fails over between nodes, although ten thousand processes have written to the cluster
// and more have written since.
func TestWatchGoesOnAfterTenThousandStarts(t *testing.T) {
	one, other := newOldReplica(t, 10_000), newOldReplica(t, 10_000)
	config, _ := fakes()
	config.Changes = one
	r := start(t, config).Open(within(t, time.Minute), "/-/watch", "")
	r.Want(`start {"node":"node-a"}`)
	for _, replica := range []*replication.Replica{one, other} {
		change(t, replica, 1, "seen", false)
	}
	last := r.Want("put " + eventData("seen", 1))
	if len(last.ID) > 4000 {
		t.Errorf("the marker has %d characters, want it far below the 8 KiB that proxies take", len(last.ID))
	}

	// The other node has later writes from fifty new processes and from an existing one.
	for origin := range uint64(50) {
		v := version.Version{Timestamp: someVersion(2).Timestamp, Origin: 1000 + origin, Counter: 1}
		if out := other.Write([]replication.Record{{Key: "sometimes", Version: v}}); out[0].Err != nil {
			t.Fatal(out[0].Err)
		}
	}
	change(t, other, 3, "zlater", false)
	config.Changes, config.Name, config.Self = other, func() string { return "node-b" }, idB
	r = start(t, config).Open(within(t, time.Minute), "/-/watch", last.ID)
	var keys []string
	for len(keys) == 0 || !strings.Contains(keys[len(keys)-1], "zlater") {
		e, ok := r.Next()
		if !ok || e.Name != "put" {
			t.Fatalf("got %q after %q, want the changes alone", e, keys)
		}
		keys = append(keys, e.Data)
	}
	if len(keys) != 2 || !strings.Contains(keys[0], "sometimes") {
		t.Errorf("got %q, want what has changed since", keys)
	}
}

// bytesOfAWatch returns the node's memory use per watch, including shared memory, while the clients
// are slow and many writes arrive.
func bytesOfAWatch(t *testing.T, watches int) int {
	t.Helper()
	config, _ := fakes()
	replica := newReplica(t)
	config.Changes, config.Stall = replica, time.Minute
	limiter := clientconn.NewLimiter()
	n := webtest.Start(t, web.NewServer(newSite(config), config.Log).Server, func(l net.Listener) net.Listener {
		return limiter.Listen(l, nil, hclog.NewNullLogger())
	})
	memory := func() int {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc + m.StackInuse)
	}
	const keys = 8000
	// Each round is one batch, so all watches block in the same step. With smaller batches, the scheduler
	// would decide how many steps the blocked watches keep in memory.
	write := func(round uint64) {
		var batch []replication.Record
		for k := range uint64(keys) {
			batch = append(batch, replication.Record{Key: fmt.Sprintf("key%0100d", k), Version: someVersion(1 + round*keys + k)})
		}
		replica.Write(batch)
	}
	write(0)
	before := memory()
	for range watches {
		conn, err := net.Dial("tcp", n.Address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.(*net.TCPConn).SetReadBuffer(4 << 10) // so that the node has to wait for it
		if _, err := io.WriteString(conn, "GET /-/watch HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReaderSize(conn, 16).ReadSlice(' '); err != nil || string(line) != "HTTP/1.1 " {
			t.Fatalf("got %q, %v, want an answer", line, err)
		}
	}
	for round := range uint64(5) {
		write(1 + round)
	}
	last := 0
	await(t, "all watches to wait for their clients, so that the memory stays as it is", func() bool {
		before := last
		last = memory()
		return max(last-before, before-last) < last/100
	})
	return (last - before) / watches
}

// If each watch encoded its own events, it would take forty times as much.
func TestAWatchCostsLittleMoreThanItsConnection(t *testing.T) {
	const most = budget.WatchBytes * 3 / 2 // stacks grow by doubling, some of them
	got := bytesOfAWatch(t, 800)           // the result includes a share of the steps of both hubs
	if t.Logf("%d bytes a watch", got); got > most {
		t.Errorf("a watch takes %d bytes, want at most %d", got, most)
	}
}

func TestOneApplicationCannotTakeAllWatches(t *testing.T) {
	config, _ := fakes()
	config.Limits.Watches = backpressure.NewLimiter(16)
	a := New(config.Config)
	for i, want := range []int{16, 2, 2, 0} {
		w := &web.Response{Application: new(backpressure.Application)}
		got := 0
		for ; got < 100; got++ {
			if _, err := a.admitWatch(w); err != nil {
				break
			}
		}
		if got != want {
			t.Errorf("application %d got %d watches, want %d", i, got, want)
		}
	}
}

package api

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/replication"
)

// Writes hang, as on a hung disk. Reads and operator requests must be unaffected.
func TestTooManyWritesAreRefusedAndOtherRequestsServed(t *testing.T) {
	config, coordinator := fakes()
	var inside, most atomic.Int64
	hang := make(chan struct{})
	coordinator.put = func(string, []byte, string, replication.Level) (replication.Receipt, error) {
		now := inside.Add(1)
		defer inside.Add(-1)
		for seen := most.Load(); now > seen && !most.CompareAndSwap(seen, now); seen = most.Load() {
		}
		<-hang
		return replication.Receipt{Version: someVersion(1), N: 1, Acks: 1}, nil
	}
	a := New(config.Config)
	a.Limits.Writes = backpressure.NewRequestLimiter(budget.MaxOperations, 1<<30) // as after some writes
	n := startAPI(t, config, a)
	var statuses [600]atomic.Int64
	var clients sync.WaitGroup
	for range budget.MaxOperations + 100 {
		clients.Go(func() {
			r, err := http.NewRequestWithContext(t.Context(), "PUT", "http://"+n.Address+"/foo?w=1", strings.NewReader("x"))
			if err != nil {
				t.Error(err)
				return
			}
			resp, err := n.Client.Do(r)
			if err != nil {
				t.Error(err)
				return
			}
			a := n.Read(resp)
			statuses[a.StatusCode].Add(1)
			if a.StatusCode == 503 && (a.Code(t) != "overloaded" || a.Header.Get("Retry-After") == "") {
				t.Errorf("got %s %v, want overloaded with Retry-After", a.Text, a.Header)
			}
		})
	}
	await(t, "100 refusals", func() bool { return statuses[503].Load() >= 100 })
	for _, path := range []string{"/foo", "/-/healthy", "/-/members"} {
		if a := n.Request("GET", path, ""); a.StatusCode != 200 {
			t.Errorf("%s beside writes that hang: got %d, want 200", path, a.StatusCode)
		}
	}
	close(hang)
	clients.Wait()
	if got := most.Load(); got != budget.MaxOperations {
		t.Errorf("%d were under way, want %d", got, budget.MaxOperations)
	}
	if got := statuses[201].Load(); got != budget.MaxOperations {
		t.Errorf("%d were served, want %d", got, budget.MaxOperations)
	}
	if a := n.Request("PUT", "/foo", "x"); a.StatusCode != 201 {
		t.Errorf("afterwards: got %d, want 201", a.StatusCode)
	}
}

func TestBodiesReserveMemoryUntilTheyAreAnswered(t *testing.T) {
	webtest.Parallel(t)
	config, coordinator := fakes()
	large := strings.Repeat("x", 1<<20)
	a := New(config.Config)
	a.Limits.Requests, a.Limits.Responses = backpressure.NewLimiter(1<<20), backpressure.NewLimiter(1<<20)
	n := startAPI(t, config, a)

	puts, hang := make(chan string, 10), make(chan struct{})
	coordinator.put = func(key string, value []byte, _ string, _ replication.Level) (replication.Receipt, error) {
		puts <- key
		if key == "first" {
			<-hang
		}
		return replication.Receipt{Version: someVersion(1), N: 1, Acks: 1}, nil
	}
	var client sync.WaitGroup
	client.Go(func() {
		if a := n.Request("PUT", "/first", large); a.StatusCode != 201 {
			t.Errorf("first: got %d, want 201", a.StatusCode)
		}
	})
	if got := <-puts; got != "first" {
		t.Fatalf("got %s", got)
	}
	if a := n.Request("PUT", "/second", large); a.StatusCode != 503 || a.Code(t) != "overloaded" {
		t.Errorf("without memory: got %d %s, want 503 overloaded", a.StatusCode, a.Text)
	}
	asking := n.Dial()
	asking.Send(fmt.Sprintf("PUT /third HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n", len(large)))
	if a := asking.ReadResponse("PUT"); a.StatusCode != 503 || a.Code(t) != "overloaded" || !strings.Contains(a.Text, `"written":false`) {
		t.Errorf("a client that asks before it sends: got %d %s, want 503 overloaded at once, with nothing written", a.StatusCode, a.Text)
	}
	chunked := n.Dial()
	chunked.Send("PUT /third HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n8000\r\n" + large[:0x8000] + "\r\n0\r\n\r\n")
	if a := chunked.ReadResponse("PUT"); a.StatusCode != 503 || a.Code(t) != "overloaded" {
		t.Errorf("chunks without memory: got %d %s, want 503 overloaded", a.StatusCode, a.Text)
	}
	if a := n.Request("PUT", "/small", large[:backpressure.SmallBody]); a.StatusCode != 201 {
		t.Errorf("small one: got %d, want 201", a.StatusCode)
	}
	wantPut(t, puts, "small")
	close(hang)
	client.Wait()
	if a := n.Request("PUT", "/fourth", large); a.StatusCode != 201 {
		t.Errorf("with memory again: got %d, want 201", a.StatusCode)
	}
	wantPut(t, puts, "fourth")

	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		return replication.Record{Key: key, Version: someVersion(7), ContentType: "a/b", Value: []byte(large)}, replication.Receipt{N: 1, Acks: 1}, nil
	}
	if err := a.Limits.Responses.Acquire(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if a := n.Request("GET", "/foo", ""); a.StatusCode != 503 || a.Code(t) != "overloaded" {
		t.Errorf("large value without memory: got %d, want 503 overloaded", a.StatusCode)
	}
	if a := n.Request("HEAD", "/foo", ""); a.StatusCode != 200 {
		t.Errorf("HEAD of it: got %d, want 200", a.StatusCode)
	}
	a.Limits.Responses.Release(1)
	for range 3 {
		if a := n.Request("GET", "/foo", ""); a.StatusCode != 200 || a.Text != large {
			t.Errorf("with memory again: got %d and %d bytes, want 200 and all", a.StatusCode, len(a.Text))
		}
	}
}

// A request that waits for memory already holds its value, so it must keep further requests from
// reading theirs.
func TestAsManyValuesAsRunningReadsWaitForMemory(t *testing.T) {
	webtest.Parallel(t)
	config, coordinator := fakes()
	a := New(config.Config)
	a.Limits.Reads, a.Limits.Responses = backpressure.NewRequestLimiter(3, 3), backpressure.NewLimiter(1<<20)
	if err := a.Limits.Responses.Acquire(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	var values, first atomic.Int64 // how many were read, and when the first one was
	coordinator.get = func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
		now := time.Now().UnixNano()
		if n := values.Add(1); n == 1 {
			first.Store(now)
		} else if waited := time.Duration(now - first.Load()); n > 3 && waited < time.Second/2 {
			t.Errorf("value %d was read after %v, while three wait for memory, as many as may run", n, waited)
		}
		return replication.Record{Key: key, Version: someVersion(7), Value: make([]byte, 1<<20)}, replication.Receipt{N: 1, Acks: 1}, nil
	}
	n := startAPI(t, config, a)
	var clients sync.WaitGroup
	for range 9 {
		clients.Go(func() {
			if a := n.Request("GET", "/foo", ""); a.StatusCode != 503 || a.Header.Get("ETag") != "" {
				t.Errorf("got %d with ETag %q, want 503 and none", a.StatusCode, a.Header.Get("ETag"))
			}
		})
	}
	clients.Wait() // each waits for at most a second, concurrently
	if values.Load() < 3 {
		t.Errorf("%d values were read, want one for each place at least", values.Load())
	}
}

// Conflicting values count against the memory limit like other values. While another reader holds
// memory, a small one fits and a large one does not.
func TestConflictingValuesWaitForMemory(t *testing.T) {
	webtest.Parallel(t)
	config, coordinator := fakes()
	a := New(config.Config)
	a.Limits.Reads = backpressure.NewRequestLimiter(budget.MaxOperations, 64<<20)
	if err := a.Limits.Reads.Acquire(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	n := startAPI(t, config, a)
	for _, row := range []struct {
		path             string
		largest, current int64
		want             int
	}{
		{"/-/conflicts/foo", 1, 1, 200},
		{"/-/conflicts/foo", 64 << 20, 1, 503},
		{"/-/conflicts/foo", 1, 64 << 20, 503},
		{"/-/conflicts/foo?etag=" + someVersion(1).String(), 1, 1, 404},
		{"/-/conflicts/foo?etag=" + someVersion(1).String(), 64 << 20, 1, 503},
	} {
		coordinator.largestLoser = row.largest
		config.Store.(*fakeStore).size = row.current
		if a := n.Request("GET", row.path, ""); a.StatusCode != row.want {
			t.Errorf("%+v: got %d %s", row, a.StatusCode, a.Text)
		}
	}
}

func wantPut(t *testing.T, puts chan string, want string) {
	t.Helper()
	if got := <-puts; got != want {
		t.Errorf("put %s, want %s", got, want)
	}
}

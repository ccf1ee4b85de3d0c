package node

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/test/support/nodetest"
)

const someHolder = "holder=0123456789+abcdefghij"

func (r *running) acquireLock(t testing.TB, target string) (grant wire.LockGrant) {
	t.Helper()
	got := r.Ask(t, "POST", "/-/locks/"+target, "")
	if err := json.Unmarshal([]byte(strings.TrimPrefix(got, "200 ")), &grant); err != nil {
		t.Fatalf("%s: got %s", target, got)
	}
	return grant
}

func TestLockRoutes(t *testing.T) {
	t.Parallel()
	forPlainKeysAndADatabase(t, func(t *testing.T, prepare func(*running)) {
		const reader, limited = "token-of-a-reading-app", "token-of-a-limited-app"
		n := runShared(t, nodetest.SharedTokens+"read "+reader+"\nwrite "+limited+" name=small db=9 max-size=1MiB\n")
		prepare(n.running)
		for _, step := range [][2]string{
			{"GET ", `200 {"held":false}`},
			{"PUT ?" + someHolder, "409 lock-lost"},
			{"POST ?holder=", "400 20 to 128"},
			{"POST ?holder=me", "400 20 to 128"},
			{"POST ?ttl=", "400 from 1s to 24h"},
			{"POST ?ttl=2d", "400 from 1s to 24h"},
			{"POST ?wait=61m", "400 from 0s to 1h"},
			{"POST ?wait=-1s", "400 from 0s to 1h"},
			{"POST ?pid=x", "400 process ID"},
			{"POST ?purpose=" + strings.Repeat("x", 256), "400 255 bytes"},
			{"POST  ttl=5s", "400 in the URL"},
			{"POST ?ttl=3600&wait=0&purpose=backup&" + someHolder, `200 "holder":"0123456789+abcdefghij"`},
			{"POST ?ttl=1s&" + someHolder, `200 "valid_for":360`},
			{"POST ", "409 held by 127.0.0.1 for backup"},
			{"POST ?wait=0.1", "409 lock-held"},
			{"DELETE ", "400 pass the holder"},
			{"DELETE ?holder=", "400 pass the holder"},
			{"PUT ?holder=null", "400 pass the holder"},
			{"DELETE ?" + someHolder + "x", "409 lock-lost"},
			{"GET ", `200 "host":"127.0.0.1","purpose":"backup"`},
		} {
			n.WantResponse(t, limited, strings.Replace(step[0], " ", " /-/locks/9/job", 1), step[1])
		}
		for _, step := range [][3]string{
			{reader, "GET /-/locks/9/job", `200 "held":true`},
			{reader, "DELETE /-/locks/9/job?" + someHolder, "403"},
			{nodetest.AdminToken, "PUT /9/large " + strings.Repeat("x", 1<<20), "201"},
			{limited, "POST /-/locks/9/large", "409 not-a-lock"},
			{nodetest.AdminToken, "PUT /9/empty", "201"},
			{limited, "POST /-/locks/9/empty?wait=1h", "409 not-a-lock"},
			{nodetest.AdminToken, "POST /-/locks/", "404 name of the lock"},
		} {
			n.WantResponse(t, step[0], step[1], step[2])
		}
		nodetest.Await(t, "the size limit", func() bool {
			return strings.HasPrefix(n.AskAs(t, limited, "POST", fmt.Sprint("/-/locks/9/", time.Now().UnixNano()), ""), "507")
		})
		n.WantResponse(t, limited, "PUT /-/locks/9/job?"+someHolder, `200 "valid_for":3600}`)
		n.WantResponse(t, limited, "DELETE /-/locks/9/job?"+someHolder, "204")
		n.WantResponse(t, limited, "DELETE /-/locks/9/job?"+someHolder, "409 lock-lost")
	})
}

func TestLockWaitersKeepTheirPlaceWhenANodeIsDrained(t *testing.T) {
	t.Parallel()
	forPlainKeysAndADatabase(t, func(t *testing.T, prepare func(*running)) {
		a, b := runTwo(t, Config{AnyKeys: true})
		prepare(a)
		nodetest.Await(t, "a ready node", func() bool { return b.status.Ready() == nil })
		grant := a.acquireLock(t, "9/job?ttl=1h")
		order := make(chan int, 2)
		var lastArrival time.Time
		var waiters sync.WaitGroup
		for i, c := range []*client.Client{b.LockClient(t, a.Running), a.LockClient(t)} {
			time.Sleep(time.Duration(i) * 2 * time.Second) // separates the arrivals
			lastArrival = time.Now()
			waits := make(chan string, 10)
			waiters.Go(func() {
				l, err := c.Lock(t.Context(), "9/job", client.LockConfig{Waits: func(holder string) { waits <- holder }})
				order <- i
				if err == nil {
					err = l.Unlock(t.Context())
				}
				if err != nil {
					t.Error(err)
				}
			})
			<-waits
		}
		if list, err := a.LockClient(t).ListLock(t.Context(), "9/job"); err != nil || len(list.Holders) != 1 || len(list.Waiting) != 0 {
			t.Errorf("got the list %+v, %v", list, err)
		}
		type entry struct{ Since time.Time }
		listed := func() []entry {
			var value struct{ Waiting []entry }
			_ = json.Unmarshal([]byte(strings.TrimPrefix(a.Ask(t, "GET", "/9/job", ""), "200 ")), &value)
			return value.Waiting
		}
		// Until the second waiter is listed, the entry of b alone would satisfy the condition below.
		nodetest.Await(t, "a waiter at each node", func() bool { return len(listed()) == 2 })
		if err := b.Drain(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "both waiters at one node", func() bool {
			entries := listed()
			return len(entries) == 1 && entries[0].Since.Before(lastArrival.Add(-100*time.Millisecond))
		})
		a.Ask(t, "DELETE", "/-/locks/9/job?holder="+grant.Holder, "")
		waiters.Wait()
		if first, value := <-order, a.Ask(t, "GET", "/9/job", ""); first != 0 || strings.Contains(value, "waiting") {
			t.Errorf("waiter %d was first, and the value is %s", first, value)
		}
	})
}

func TestGrantIncludesTheWaitInItsValidity(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	dead := n.acquireLock(t, "job?ttl=1s")
	sent := time.Now()
	grant := n.acquireLock(t, "job?ttl=5s&wait=1m")
	if most := time.Since(sent).Seconds() + 5; grant.ValidFor < 5.9 || grant.ValidFor > most || grant.Token <= dead.Token {
		t.Errorf("got %+v after %+v, want it valid for 6 to %.3f s", grant, dead, most)
	}
}

func TestOnlyWaitingForALockCountsAsAWatch(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	for n.limits.Watches.For(nil).TryAcquire(1) {
	}
	n.acquireLock(t, "job?wait=1m")
	if got := n.Ask(t, "POST", "/-/locks/job?wait=1m", ""); !strings.Contains(got, "overloaded") {
		t.Errorf("got %s, want 503", got)
	}
}

func TestLostRaceOfAnOlderLockClientRequestsATurn(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	outdated := fmt.Sprintf(`"%v"`, n.put(t, "job", `{"token":7}`+"\n").Version)
	n.WantResponse(t, nodetest.AdminToken, "POST /-/locks/job", "200")
	const attempt = `{"token":8,"holder":{"id":"A","host":"h","pid":1,"since":"2026-01-01T00:00:00Z","ttl":"15s","renewals":0}}` + "\n"
	for _, body := range []string{`{"token":8}` + "\n", `{"token":8,"holder":{}}`, strings.Replace(attempt, ":0}", ":1}", 1), attempt} {
		response := n.Request(t, nodetest.AdminToken, "PUT", "/job", body, "If-Match", outdated)
		response.Body.Close()
		value := n.AskAs(t, nodetest.AdminToken, "GET", "/job", "")
		if response.StatusCode != 412 || strings.Contains(value, "awaited") != (body == attempt) {
			t.Errorf("after %s: got %d, and the value %s", body, response.StatusCode, value)
		}
	}
}

// BenchmarkWaitingRequests reports the memory of 5,000 requests, and how much of it remains afterwards.
// Both include the clients' sockets.
func BenchmarkWaitingRequests(b *testing.B) {
	const count = 5000
	inUse := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc+stats.StackInuse) / count
	}
	for _, row := range [][2]string{{"watches", "GET /-/watch?key=job"}, {"waiters", "POST /-/locks/job?wait=1h"}} {
		b.Run(row[0], func(b *testing.B) {
			n := run(b, Config{})
			n.acquireLock(b, "job?ttl=1h")
			for b.Loop() {
				before, goroutines := inUse(), runtime.NumGoroutine()
				var conns []net.Conn
				for range count {
					conn, err := net.Dial("tcp", n.Address())
					if err != nil {
						b.Fatal(err)
					}
					conns = append(conns, conn)
					fmt.Fprint(conn, row[1], " HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n")
					if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "200") {
						b.Fatal(line, err)
					}
				}
				b.ReportMetric(inUse()-before, "B/request")
				for _, conn := range conns {
					conn.Close()
				}
				clear(conns)
				nodetest.Await(b, "the requests to finish", func() bool { return runtime.NumGoroutine() < goroutines+10 })
				b.ReportMetric(inUse()-before, "B-left/request")
			}
		})
	}
}

func TestReleasedLockExpiresAfterItsTTLAndItsToken(t *testing.T) {
	t.Parallel()
	forPlainKeysAndADatabase(t, func(t *testing.T, prepare func(*running)) {
		n := run(t, Config{AnyKeys: true})
		prepare(n)
		c := n.LockClient(t)
		for key, row := range map[string]struct{ storedAhead, want time.Duration }{
			"9/new":   {0, 41 * time.Minute},
			"9/old":   {-time.Hour, 41 * time.Minute},
			"9/ahead": {2 * time.Hour, 121 * time.Minute},
		} {
			began := time.Now()
			if row.storedAhead != 0 {
				n.Ask(t, "PUT", "/"+key, fmt.Sprintf(`{"token":%d}`, began.Add(row.storedAhead).UnixMicro()))
			}
			grant := n.acquireLock(t, key+"?ttl=40m")
			n.Ask(t, "DELETE", "/-/locks/"+key+"?holder="+grant.Holder, "")
			value, _, err := c.Get(t.Context(), key, client.Default)
			if err != nil || value.Ends.Sub(began) < row.want-2*time.Second || time.Until(value.Ends) > row.want+time.Second {
				t.Errorf("%s: got %s, which expires at %v, and %v; want a TTL of %v", key, value.Data, value.Ends, err, row.want)
			}
		}
		semaphore, err := c.Lock(t.Context(), "9/semaphore", client.LockConfig{Holders: 2})
		if err != nil {
			t.Fatal(err)
		}
		if err := semaphore.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		n.DialDatabase(t).Want("ttl semaphore", "-1")
	})
}

func TestLockingLeavesOtherJSONAlone(t *testing.T) {
	t.Parallel()
	forPlainKeysAndADatabase(t, func(t *testing.T, prepare func(*running)) {
		n := run(t, Config{AnyKeys: true})
		prepare(n)
		for record, holders := range map[string]int{
			`{"user":"ann","token":482913}`: 1,
			`{"token":482913}`:              1,
			`{"places":[{"city":"Oslo"}]}`:  2,
		} {
			n.Ask(t, "PUT", "/9/ann", record)
			response := n.Ask(t, "POST", "/-/locks/9/ann", "")
			_, err := n.LockClient(t).Lock(t.Context(), "9/ann", client.LockConfig{Holders: holders, NoWait: true})
			after := n.Ask(t, "GET", "/9/ann", "")
			if !strings.Contains(response, "not-a-lock") || !errors.Is(err, client.ErrNotLock) || after != "200 "+record {
				t.Errorf("%s: got %s and %v, and then the value %s", record, response, err, after)
			}
		}
	})
}

// forPlainKeysAndADatabase runs test twice. prepare creates database 9 in one run, and leaves its prefix plain in the
// other.
func forPlainKeysAndADatabase(t *testing.T, test func(t *testing.T, prepare func(*running))) {
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		test(t, func(r *running) { nodetest.Await(t, "a ready node", func() bool { return r.status.Ready() == nil }) })
	})
	t.Run("database", func(t *testing.T) {
		t.Parallel()
		test(t, func(r *running) { r.createDatabase(t, head.Settings{}) })
	})
}

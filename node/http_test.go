package node

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestRedisCommandsOverHTTP(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	increments := `[["INCR","n"]` + strings.Repeat(`,["INCR","n"]`, 1999) + "]"
	large := strings.Repeat("x", 900_000)
	for _, step := range [][2]string{
		{`9 ["INCRBY","max",9223372036854775807]`, `200 {"result":9223372036854775807}`},
		{`9 ["LLEN","max"]`, `400 {"error":"WRONGTYPE ...value"}`},
		{`5/pipeline [["SET","a",{"base64":"/w=="}],["SET","a",null],["GET","a"]]`, `200 [{"result":"OK"},{"error":"ERR argument 2 ..."},{"result":{"base64":"/w=="}}]`},
		{`9/multi-exec [["SET","a",1],["LLEN","a"],["BRPOP","q",0]]`, `200 [{"result":"OK"},{"error":"WRONGTYPE ..."},{"result":null}]`},
		{`9/pipeline [["PING"],["BRPOP","q",0.01],["GET","a"]]`, `200 [{"result":"PONG"},{"result":null},{"result":"1"}]`},
		{`9 ["EVAL","#!lua flags=allow-key-locking\nreturn 7",0]`, `200 {"result":7}`},
		{`9 ["EVAL","return redis.error_reply('TRYAGAIN later')",0]`, `400 {"error":"TRYAGAIN later"}`},
		{`9/pipeline [["NOSUCH"],["ECHO","hexpire"]]`, `200 [{"error":"ERR unknown command ..."},{"result":"hexpire"}]`},
		{`6/multi-exec [["SET","first",1]]`, `200 [{"result":"OK"}]`},
		{"9/pipeline " + increments, `200 [{"result":1},...{"result":2000}]`},
		{"9/multi-exec " + increments, `200 [{"result":2001},...{"result":4000}]`},
		{`9/pipeline [["SET","large","` + large + `"]` + strings.Repeat(`,["GET","large"]`, 7) + "]", `200 [{"result":"OK"}` + strings.Repeat(`,{"result":"`+large+`"}`, 7) + "]"},

		// None of these may write x.
		{`9/pipeline [["SET","x",1],["SET"`, `400 ..."written":false,"error":"...not JSON...curl -d '[[.../-/redis/9/pipeline"}`},
		{`9/pipeline [["HSET","x","f",1],["hExpire","x",1,"FIELDS",1,"f"],["SET","x",1]]`, `400 {"error":"UNSUPPORTED unknown command 'hExpire'...no command of the pipeline was executed","written":false}`},
		{`9/pipeline ` + strings.ReplaceAll(strings.TrimSuffix(increments, "]"), `"n"`, `"x"`) + `,["S\u004fRT","x"]]`, `400 {"error":"UNSUPPORTED ...`},
		{`9 ["EVAL","redis.call('hset','x','f',1) redis.call('hexpire','x',1,'FIELDS',1,'f')",0]`, `400 {"error":"UNSUPPORTED ...","written":false}`},
		{`9/multi-exec [["SET","x",1],["EXEC"]]`, `400 {"error":"ERR this command needs a Redis connection...`},
		{`9/multi-exec [["SET","x",1],["SET","y",null]]`, `400 {"error":"ERR argument 2...`},
		{`9/multi-exec [["SET","x",1],["NOSUCH"]]`, `400 {"error":"ERR unknown command...`},
		{`5 ["SET","x","` + strings.Repeat(large, 12) + `"]`, `400 {"error":"TOOLARGE ...`},
		{`9 ["SADD","x"` + strings.Repeat(",1", 600_000) + "]", `400 {"error":"TOOLARGE ...`},
		{`9 ["EXISTS","x"]`, `200 {"result":0}`},
		{`5 ["EXISTS","x"]`, `200 {"result":0}`},
	} {
		n.Post(t, step[0]).Want(step[1])
	}
	n.Post(t, `9 ["GET","a"]`, "Upstash-Encoding", "base64").Want(`200 {"result":"MQ=="}`)
	n.awaitFreeRequestMemory(t)
	n.Post(t, `9 ["INFO"]`).Want("200 ...connected_clients:0...total_connections_received:0...")
}

func (r *running) awaitFreeRequestMemory(t *testing.T) {
	t.Helper()
	nodetest.Await(t, "the release of all request memory", func() bool {
		return r.redis.ReservedBytes()+r.limits.Requests.Used()+r.limits.Responses.Used() == 0
	})
}

// Only a command with a Handle function can reach the connection or the node, so each of them needs a decision.
func TestHTTPRefusesCommandsForConnectionsAndNodes(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	allowed := strings.Fields("pubsub scan keys randomkey dbsize flushdb flushall script function ping command info role")
	for _, name := range command.Names() {
		if cmd, found := command.Find([]byte(name)); found && cmd.Handle != nil && !slices.Contains(allowed, name) {
			next := `{"result":"1"}`
			if slices.Contains(strings.Fields("select auth reset multi watch"), name) {
				next = skippedResult
			}
			n.Post(t, `9/pipeline [["`+name+`"],["ECHO",1]]`).Want(`200 [{"error":"...needs a Redis connection..."},` + next + "]")
		}
	}
	for _, args := range []string{"'config','get','*'", "'client','list'", "'slowlog','get'", "'latency','latest'", "'monitor'", "'sentinel','masters'"} {
		n.Post(t, `9 ["EVAL","return redis.call(`+args+`)",0]`).Want("400 ...not allowed from script...")
	}
}

const skippedResult = `{"error":"ERR not executed...","written":false}`

func TestPipelineStopsAfterARejectedChangeOfContext(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	for _, db := range []string{"5", "9"} {
		for rejected, stops := range map[string]bool{
			`"SELECT",2`: true, `"select",null`: true, `"SELECT",2,` + db: true, `"MULTI"`: true, `"WATCH","n"`: true,
			`"AUTH","other"`: true, `"HELLO",3,"auth","default","other"`: true, `"RESET"`: true,
			`"WATCH"` + strings.Repeat(",1", 600_000): true,

			`"SELECT",` + db: false, `"HELLO",3`: false, `"HELLO",3,"SETNAME","shop"`: false, `"EXEC"`: false,
			`"CLIENT","SETINFO","LIB-NAME","x"`: false, `"SET","n",null`: false, `"NOSUCH"`: false,
		} {
			rest, stored := `{"result":2},{"result":3}`, "3"
			if stops {
				rest, stored = skippedResult+","+skippedResult, "1"
			}
			n.Post(t, db+`/pipeline [["SET","n",1],[`+rejected+`],["INCR","n"],["INCR","n"]]`).
				Want(`200 [{"result":"OK"},{"error":...},` + rest + "]")
			n.Post(t, db+` ["GET","n"]`).Want(`200 {"result":"` + stored + `"}`)
		}
	}
	n.Post(t, `9/pipeline [["BRPOP","q",0.01],["SELECT",2],["FLUSHDB"]]`).Want(`200 [{"result":null},{"error":...},` + skippedResult + "]")
	n.Post(t, `9/multi-exec [["DEL","n"],["SELECT",2],["FLUSHDB"]]`).Want(`400 {"error":"ERR this command needs a Redis connection...`)
	n.Post(t, `9 ["EXISTS","n"]`).Want(`200 {"result":1}`)
	n.awaitFreeRequestMemory(t)
}

func TestHTTPWorkersAreReleasedWithoutTakingJobs(t *testing.T) {
	t.Parallel()
	const pop = `9 ["BRPOP","q",0]`
	const upstash = "Upstash-Sync-Token"
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	departed := a.Post(t, pop)
	a.awaitWaiters(t, 1)
	departed.Cancel()
	a.awaitWaiters(t, 0)
	a.AwaitMetrics(t, "after a worker has left", map[string]string{
		`snakes_http_requests_total{code="408",method="POST",path="/-/redis/{number}"}`:      "1",
		`snakes_http_request_duration_seconds_count{method="POST",path="/-/redis/{number}"}`: "0",
	})

	plain := b.Post(t, pop)
	library := b.Post(t, pop, upstash, "")
	afterWrite := b.Post(t, `9/pipeline [["INCR","n"],["BRPOP","q",0],["INCR","n"]]`, upstash, "")
	b.awaitWaiters(t, 3)
	if err := b.Drain(); err != nil {
		t.Fatal(err)
	}
	if plain.Want(`503 ...another node.","written":false}`).Get("Retry-After") == "" {
		t.Error("the response has no Retry-After")
	}
	library.Want("closed")
	afterWrite.Want(`200 [{"result":1},{"error":...,"written":false},{"error":...,"written":false}]`)
	a.Post(t, `9/pipeline [["LPUSH","q","job"],["RPOP","q"],["GET","n"]]`).Want(`200 ...{"result":"job"},{"result":"1"}]`)

	isolated := a.Post(t, `9 ["BRPOP","empty",0]`)
	a.awaitWaiters(t, 1)
	b.End()
	isolated.Want("503 ...")
	nodetest.Await(t, "an isolated node", func() bool { return a.status.Ready() != nil })
	const write = `0/pipeline [["SET","a",1],["SET","b",1]]`
	a.Post(t, write, upstash, "").Want("closed")
	a.Post(t, write, upstash, "", "X-Forwarded-For", "127.0.0.1").Want(`503 {"error":"TRYAGAIN ...,"written":false}`)
}

func TestWaitingHTTPWorkersLeaveMemoryAndSlotsToOthers(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Memory: 64 << 20}) // 256 watches, and 64 workers
	n.createDatabase(t, head.Settings{})
	large := n.Post(t, `9/pipeline [["ECHO","`+strings.Repeat("x", 640<<10)+`"],["BRPOP","large",0]]`) // counts 11 times
	n.awaitWaiters(t, 1)
	n.awaitFreeRequestMemory(t)
	var workers []*nodetest.HTTPCall
	for range 64 - 11 {
		workers = append(workers, n.Post(t, `9 ["BRPOP","q",0]`))
	}
	n.awaitWaiters(t, 1+int64(len(workers)))
	n.Post(t, `9 ["BRPOP","q",1]`, "Upstash-Sync-Token", "").Want(`503 {"error":"TRYAGAIN ...allows 64...`)
	n.Post(t, `9/pipeline [["LPUSH","other","job"],["BRPOP","other",0]]`).Want(`200 ...["other","job"]}]`)
	n.Call(t, "GET /missing?wait=10ms").Want("404 ...")
	n.Post(t, `9/pipeline [["LPUSH","large",1],["LPUSH","q"`+strings.Repeat(",1", len(workers))+"]]").Want("200 ...")
	for _, worker := range append(workers, large) {
		worker.Want(`200 ...,"1"]}...`)
	}
	n.awaitWatchSlots(t, 0)
}

func TestStartingAndStoppingNodesDisconnectOnlyUpstashLibraries(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	starting := func() error { return errkind.ErrStarting }
	for _, handler := range []http.Handler{n.newOutsideHandler("started", starting, starting), http.HandlerFunc(n.serveWhileStopping)} {
		server := httptest.NewServer(handler)
		defer server.Close()
		const request = `POST /-/redis/0/pipeline [["INCR","n"]]`
		nodetest.CallURL(t, server.URL, request).Want(`503 ..."written":false,"error":...`)
		nodetest.CallURL(t, server.URL, request, "Upstash-Sync-Token", "").Want("closed")
	}
}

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

func TestLockDoesNotOverwriteOtherJSON(t *testing.T) {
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

func (r *running) awaitWatchSlots(t *testing.T, want int64) {
	t.Helper()
	nodetest.Await(t, fmt.Sprint(want, " watches"), func() bool { return r.limits.Watches.Used() == want })
}

// startWait starts a read that waits for a change of the current state of path.
func (r *running) startWait(t *testing.T, path string) *nodetest.HTTPCall {
	t.Helper()
	current := r.Call(t, "HEAD "+path)
	header := []string{"If-None-Match", current.Want("...").Get("ETag")}
	if current.Got == "404" {
		header = nil
	}
	r.Call(t, "HEAD "+path+"?wait=10ms", header...).Want(strings.Replace(current.Got, "200", "304", 1))
	r.awaitWatchSlots(t, 0)
	waiter := r.Call(t, "GET "+path+"?wait=1h", header...)
	r.awaitWatchSlots(t, 1)
	return waiter
}

func TestWaitingReadReturnsAfterEachKindOfChange(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	for _, db := range []string{"5", "9"} {
		for _, step := range [][2]string{
			{`["SET","k","` + strings.Repeat("x", 100_000) + `"]`, "200 xx..."},
			{`["SET","k",2]`, "200 2"},
			{`["DEL","k"]`, "404 ..."},
			{`["RPUSH","k"` + strings.Repeat(`,"element"`, 5000) + "]", "200 ..."},
			{`["LSET","k",0,"changed"]`, "200 ...changed..."},
			{`["FLUSHDB"]`, "404 ..."},
		} {
			waiter := b.startWait(t, "/"+db+"/k")
			b.awaitFreeRequestMemory(t)
			a.Post(t, db+" "+step[0]).Want("200 ...")
			waiter.Want(step[1])
		}
		tag := a.Call(t, "PUT /"+db+"/k?ttl=1s x").Want("201").Get("ETag")
		b.Call(t, "GET /-/value?wait=1h&key="+db+"/k", "If-None-Match", tag).Want("404 ...")
	}
	b.AwaitMetrics(t, "after the waits", map[string]string{
		`snakes_http_request_duration_seconds_count{method="GET",path="/{key}"}`: "0",
	})
	a.Call(t, "GET /k?wait=2h").Want("400 ...wait must be...")
	a.Call(t, "PUT /k?wait=1s x").Want("400 ...GET /KEY?wait=60s...")
}

func TestWaitingReadFailsWhenItsTokenIsRevoked(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	waiter := n.Call(t, "GET /1/k?wait=1h", "Authorization", "Bearer "+nodetest.ShopToken)
	n.awaitWatchSlots(t, 1)
	n.reload(t, "admin "+nodetest.AdminToken+"\n")
	waiter.Want("503 ...token was withdrawn...")
}

func TestWaitingReadFailsWhenItsNodeStops(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	waiter := n.startWait(t, "/k")
	n.End()
	waiter.Want("503 ...another member...")
}

// A client that copies the values of a watch to other keys gets collections of the same types.
func TestWatchPreservesTheTypeOfACollection(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	redis := n.DialAs(t, nodetest.AdminToken)
	redis.Want("hset from:hash f v", ":1", "sadd from:set m", ":1", "zadd from:zset 1.5 m", ":1", "rpush from:list e", ":1")
	n.awaitWriteBacks(t)
	c, err := client.New(client.Config{Servers: []string{n.Address()}, Token: nodetest.AdminToken})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for e, err := range c.Watch(ctx, client.Watch{Prefix: "0/from:", Values: true, Complete: true, Marker: client.Beginning}) {
		if err == nil && e.Type == client.Put {
			_, err = c.Put(ctx, strings.Replace(e.Key, "/", "/copy:", 1), *e.Value, client.Default)
		}
		if err != nil {
			t.Fatal(err)
		}
		if e.Type == client.Complete {
			break
		}
	}
	redis.Want("hget copy:from:hash f", "v", "sismember copy:from:set m", ":1", "zscore copy:from:zset m", "1.5", "lindex copy:from:list 0", "e")
}

// The values of disconnectHeader select when an impatientCluster cancels the context of a request.
const (
	disconnectHeader = "Test-Disconnect"
	never            = ""
	beforeHandler    = "before" // as for a pipelined request whose client has left
	duringCreation   = "creation"
)

// impatientCluster is the first of two members that have database 9.
type impatientCluster struct {
	*running
	t *testing.T
}

func runImpatientCluster(t *testing.T) impatientCluster {
	cfg := Config{
		Name: "a", Data: t.TempDir(), Bind: loopback, AnyKeys: true,
		TokenFile: nodetest.SavedFile(t, "admin "+nodetest.AdminToken+"\n"), SecretFile: nodetest.SavedFile(t, nodetest.OldSecret),
	}
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.http.mux.Guard = func(w *web.Response, r *http.Request) error {
		if when := r.Header.Get(disconnectHeader); when != never {
			ctx, cancel := context.WithCancel(r.Context())
			*r = *r.WithContext(ctx)
			go func() {
				defer cancel()
				for when == duringCreation && !n.databases.Store.HasHead(7) && ctx.Err() == nil {
					time.Sleep(100 * time.Microsecond)
				}
			}()
			if when == beforeHandler {
				<-ctx.Done()
			}
		}
		return n.checkRequest(w, r)
	}
	a := started(t, n)
	cfg.Name, cfg.Data, cfg.Join = "b", "", []string{a.Address()}
	run(t, cfg)
	nodetest.Await(t, "two synced members", func() bool {
		view := a.members.View()
		return view.Synced && len(view.Others) == 1 && view.Others[0].Synced && view.InForce(view.Others[0].ID)
	})
	a.createDatabase(t, head.Settings{})
	return impatientCluster{a, t}
}

// send sends an administrator's request, which is a target and an optional body. The status is 0 if the node
// aborts the response.
func (c impatientCluster) send(disconnect, method, request string) (status int, body string) {
	target, content, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.Address()+target, strings.NewReader(content))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+nodetest.AdminToken)
	r.Header.Set(disconnectHeader, disconnect)
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

// awaitSuccess repeats a request until it succeeds, and returns the body of the response.
func (c impatientCluster) awaitSuccess(method, request string) (body string) {
	c.t.Helper()
	nodetest.Await(c.t, "a response to "+method+" "+request, func() bool {
		var status int
		status, body = c.send(never, method, request)
		return status/100 == 2
	})
	return body
}

// validRequests returns requests that reach the handler of a route. They use the keys k and 9/k.
func validRequests(method, path string, role token.Role, backup string) (requests []string) {
	examples := map[string][]string{
		"PUT /-/databases/{number}":    {"/-/databases/7?atomic=true", "/-/databases/9?atomic=true&redeliver=true"},
		"DELETE /-/databases/{number}": {"/-/databases/7"},
		"POST /-/check/{number}":       {"/-/check/9?repair=1"},
		"POST /-/accept/{number}":      {"/-/accept/9"},
		"POST /-/tokens":               {"/-/tokens?name=cart"},
		"PUT /-/tokens":                {"/-/tokens?name=cart&max-size=1GiB"},
		"DELETE /-/tokens":             {"/-/tokens?name=cart"},
		"PUT /-/history-prefixes":      {"/-/history-prefixes?prefix=k"},
		"DELETE /-/history-prefixes":   {"/-/history-prefixes?prefix=k"},
		"DELETE /-/history/{key}":      {"/-/history/$PATH"},
		"DELETE /-/members/{member}":   {"/-/members/b?force=1"},
		"PUT /-/log-level":             {"/-/log-level info"},
		"POST /-/restore":              {"/-/restore?tokens=1 " + backup},
		"POST /-/repair":               {"/-/repair?accept-loss=1"},
		"POST /-/publish":              {"/-/publish?channel=news x"},
		"GET /-/subscribe":             {"/-/subscribe?channel=news"},
		"POST /-/redis/{number}":       {`/-/redis/0 ["GET","$RAW"]`, `/-/redis/9 ["BLPOP","list",0]`},
	}[strings.Replace(method, http.MethodHead, http.MethodGet, 1)+" "+path]
	if examples == nil {
		examples = examplesFor(method, path, role)
	}
	for _, key := range []string{"k", "9/k"} {
		replacer := strings.NewReplacer("$PATH", key, "$KEY", key, "$NAME", key, "$RAW", key, "$PREFIX", key)
		for _, example := range examples {
			requests = append(requests, replacer.Replace(example))
		}
	}
	return slices.Compact(requests)
}

func TestEveryRouteSurvivesAClientThatHasDisconnected(t *testing.T) {
	t.Parallel()
	n := runImpatientCluster(t)
	store := func() {
		for _, key := range []string{"/k", "/9/k"} {
			n.awaitSuccess(http.MethodPut, key+" 1")
			if got := n.awaitSuccess(http.MethodGet, key); got != "1" {
				t.Errorf("GET %s: got %q, want 1", key, got)
			}
		}
	}
	backup := n.awaitSuccess(http.MethodGet, "/-/backup")
	store()
	var last []func() // the routes after which the node does not have to serve
	walk := func(path string, role token.Role, _ web.Handler, methods ...string) {
		for _, method := range methods {
			requests := validRequests(method, path, role, backup)
			if requests == nil {
				t.Errorf("add %s %s to routeExamples, or to routesWithoutInput", method, path)
			}
			abandon := func() {
				for _, request := range requests {
					switch status, body := n.send(beforeHandler, method, request); status {
					case http.StatusUnauthorized, http.StatusForbidden, http.StatusInternalServerError:
						t.Errorf("%s %.80q: got %d %.300s", method, request, status, body)
					}
				}
			}
			if method == http.MethodPost && (strings.HasSuffix(path, "/drain") || strings.HasSuffix(path, "/leave")) {
				last = append(last, abandon)
				continue
			}
			abandon()
			store()
		}
	}
	n.http.api.Routes(walk)
	n.http.page.Routes(walk)
	for _, abandon := range last {
		abandon()
	}
	if panics := n.crashes.Stats().Panics; panics > 0 {
		t.Errorf("the node has recovered from %d panics", panics)
	}
}

func TestDatabaseChangesFinishAfterADisconnect(t *testing.T) {
	t.Parallel()
	n := runImpatientCluster(t)
	catalogue := n.databases.Catalogue
	// A member of a busy machine can miss a deadline, so each request is repeated. Only a complete request succeeds.
	finish := func(method, request string, want admin.Info) {
		t.Helper()
		nodetest.Await(t, method+" "+request, func() bool {
			n.send(beforeHandler, method, request)
			got, err := catalogue.Info(t.Context(), 7)
			return err == nil && got == want
		})
	}
	markSuspect := func() {
		nodetest.Await(t, "the mark", func() bool { return n.databases.Recovery.MarkSuspect(t.Context(), 7) == nil })
	}
	ready := admin.Info{Number: 7, State: head.Ready}
	finish(http.MethodPut, "/-/databases/7?atomic=true", ready)
	markSuspect()
	finish(http.MethodPost, "/-/accept/7", ready)
	markSuspect()
	finish(http.MethodDelete, "/-/databases/7", admin.Info{Number: 7, State: head.Absent})
}

func TestDisconnectStopsARestoreButNotItsCreationOfADatabase(t *testing.T) {
	t.Parallel()
	n := runImpatientCluster(t)
	n.awaitSuccess(http.MethodPut, "/9/k 1")
	backup := n.awaitSuccess(http.MethodGet, "/-/backup?db=9")
	n.awaitSuccess(http.MethodDelete, "/9/k")

	nodetest.Await(t, "a creation", func() bool {
		n.send(duringCreation, http.MethodPost, "/-/restore?db=9&into=7&replace=1 "+backup)
		return n.databases.Store.HasHead(7)
	})
	nodetest.Await(t, "the state of the database", func() bool {
		info, err := n.databases.Catalogue.Info(t.Context(), 7)
		if info.State == head.Creating {
			t.Error("the restore has left its database in the middle of the creation")
		}
		return err == nil
	})

	if status, _ := n.send(beforeHandler, http.MethodPost, "/-/restore?db=9 "+backup); status == http.StatusOK {
		t.Error("the restore has continued after the disconnect")
	}
}

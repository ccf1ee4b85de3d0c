package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
)

// httpCall is an HTTP request in progress.
type httpCall struct {
	t       *testing.T
	request string
	cancel  context.CancelFunc
	done    chan struct{}
	got     string // the status and the body, or "closed"
	header  http.Header
}

// call starts a request of the form "METHOD TARGET BODY" on a new connection. header has pairs of names and values.
func (r *running) call(t *testing.T, request string, header ...string) *httpCall {
	t.Helper()
	return callURL(t, "http://"+r.Address(), request, header...)
}

func callURL(t *testing.T, server, request string, header ...string) *httpCall {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	c := &httpCall{t: t, request: request, cancel: cancel, done: make(chan struct{}), got: "closed"}
	parts := append(strings.SplitN(request, " ", 3), "")
	out, err := http.NewRequestWithContext(ctx, parts[0], server+parts[1], strings.NewReader(parts[2]))
	if err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(header, 2) {
		out.Header.Set(pair[0], pair[1])
	}
	go func() {
		defer close(c.done)
		if response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(out); err == nil {
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body) // a truncated body fails the comparison
			c.got = strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", string(body)))
			c.header = response.Header
		}
	}()
	return c
}

// want checks the response and returns its header. "..." in want matches any text.
func (c *httpCall) want(want string) http.Header {
	c.t.Helper()
	<-c.done
	if !matchesPattern(c.got, want) {
		c.t.Errorf("%.200s: got %.500s, want %.200s", c.request, c.got, want)
	}
	return c.header
}

func matchesPattern(got, want string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, ".*")
	return got == want || regexp.MustCompile("(?s)^"+pattern+"$").MatchString(got)
}

// post is call for Redis commands. request starts with the database.
func (r *running) post(t *testing.T, request string, header ...string) *httpCall {
	t.Helper()
	return r.call(t, "POST /-/redis/"+request, header...)
}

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
		n.post(t, step[0]).want(step[1])
	}
	n.post(t, `9 ["GET","a"]`, "Upstash-Encoding", "base64").want(`200 {"result":"MQ=="}`)
	n.awaitFreeRequestMemory(t)
	n.post(t, `9 ["INFO"]`).want("200 ...connected_clients:0...total_connections_received:0...")
}

func (r *running) awaitFreeRequestMemory(t *testing.T) {
	t.Helper()
	awaitTrue(t, "the release of all request memory", func() bool {
		return r.redis.ReservedBytes()+r.limits.Requests.Used()+r.limits.Responses.Used() == 0
	})
}

func TestMistakenCommandRequestsGetAWorkingExample(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens)
	header := []string{"Authorization", "Bearer " + webToken}
	example := `4..."error":"...curl -d '[\"GET\",\"greeting\"]' ` + n.Address() + `/-/redis/0"}`
	for _, request := range []string{
		`POST /-/redis ["PING"]`, `POST /-/redis/ ["PING"]`, `POST /-/redis/pipeline [["PING"]]`, `POST /-/redis/10000 ["PING"]`,
		"POST /-/redis/0", "POST /-/redis/0 SET a b", "GET /-/redis/0", "GET /-/redis/0/set/a/b",
	} {
		n.call(t, request, header...).want(example)
	}
	for _, request := range []string{"POST /-/redis/0/subscribe/news", "POST /-/redis/0/psubscribe/n*"} {
		n.call(t, request, header...).want("404 ...GET /-/subscribe?channel=...")
	}
	header[1] = "Bearer " + adminToken
	n.call(t, `POST /pipeline [["PING"]]`, append(header, "Upstash-Sync-Token", "")...).want(example)
	n.post(t, `0 ["GET","greeting"]`, header...).want(`200 {"result":null}`)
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
			n.post(t, `9/pipeline [["`+name+`"],["ECHO",1]]`).want(`200 [{"error":"...needs a Redis connection..."},` + next + "]")
		}
	}
	for _, args := range []string{"'config','get','*'", "'client','list'", "'slowlog','get'", "'latency','latest'", "'monitor'", "'sentinel','masters'"} {
		n.post(t, `9 ["EVAL","return redis.call(`+args+`)",0]`).want("400 ...not allowed from script...")
	}
}

const skippedResult = `{"error":"ERR not executed...","written":false}`

func TestAPipelineStopsAfterARejectedChangeOfContext(t *testing.T) {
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
			n.post(t, db+`/pipeline [["SET","n",1],[`+rejected+`],["INCR","n"],["INCR","n"]]`).
				want(`200 [{"result":"OK"},{"error":...},` + rest + "]")
			n.post(t, db+` ["GET","n"]`).want(`200 {"result":"` + stored + `"}`)
		}
	}
	n.post(t, `9/pipeline [["BRPOP","q",0.01],["SELECT",2],["FLUSHDB"]]`).want(`200 [{"result":null},{"error":...},` + skippedResult + "]")
	n.post(t, `9/multi-exec [["DEL","n"],["SELECT",2],["FLUSHDB"]]`).want(`400 {"error":"ERR this command needs a Redis connection...`)
	n.post(t, `9 ["EXISTS","n"]`).want(`200 {"result":1}`)
	n.awaitFreeRequestMemory(t)
}

func TestHTTPCommandsFollowRolesScopesAndRevocations(t *testing.T) {
	t.Parallel()
	const reader = "token-that-only-reads"
	n := runShared(t, sharedTokens+"read "+reader+"\n")
	n.createDatabase(t, head.Settings{})
	stored := n.createToken(t, "jobs", "db=9 bulk-delete=deny").Token
	for _, step := range [][3]string{
		{"wrong", `9 ["PING"]`, `401 ..."error":...`},
		{monitorToken, `9 ["PING"]`, "403 ..."},
		{stored, `9 ["SET","k",1]`, "200 ..."},
		{stored, `9 ["FLUSHDB"]`, "400 ...NOPERM..."},
		{shopToken, `9 ["FLUSHDB"]`, "403 ...use /-/redis/1..."},
		{reader, `9 ["DEL","k"]`, "400 ...NOPERM..."},
		{reader, `9/multi-exec [["DEL","k"]]`, "400 ...NOPERM..."},
		{reader, `9 ["GET","k"]`, `200 {"result":"1"}`},
	} {
		n.post(t, step[1], "Authorization", "Bearer "+step[0]).want(step[2])
	}
	worker := n.post(t, `9 ["BRPOP","q",0]`, "Authorization", "Bearer "+stored)
	n.awaitWaiters(t, 1)
	n.revokeToken(t, "jobs")
	worker.want("400 ...NOPERM...")
}

func TestHTTPWorkersAreReleasedWithoutTakingJobs(t *testing.T) {
	t.Parallel()
	const pop = `9 ["BRPOP","q",0]`
	const upstash = "Upstash-Sync-Token"
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	departed := a.post(t, pop)
	a.awaitWaiters(t, 1)
	departed.cancel()
	a.awaitWaiters(t, 0)
	a.awaitMetrics(t, "after a worker has left", map[string]string{
		`snakes_http_requests_total{code="408",method="POST",path="/-/redis/{number}"}`:      "1",
		`snakes_http_request_duration_seconds_count{method="POST",path="/-/redis/{number}"}`: "0",
	})

	plain := b.post(t, pop)
	library := b.post(t, pop, upstash, "")
	afterWrite := b.post(t, `9/pipeline [["INCR","n"],["BRPOP","q",0],["INCR","n"]]`, upstash, "")
	b.awaitWaiters(t, 3)
	if err := b.Drain(); err != nil {
		t.Fatal(err)
	}
	if plain.want(`503 ...another node.","written":false}`).Get("Retry-After") == "" {
		t.Error("the response has no Retry-After")
	}
	library.want("closed")
	afterWrite.want(`200 [{"result":1},{"error":...,"written":false},{"error":...,"written":false}]`)
	a.post(t, `9/pipeline [["LPUSH","q","job"],["RPOP","q"],["GET","n"]]`).want(`200 ...{"result":"job"},{"result":"1"}]`)

	isolated := a.post(t, `9 ["BRPOP","empty",0]`)
	a.awaitWaiters(t, 1)
	b.end()
	isolated.want("503 ...")
	awaitTrue(t, "an isolated node", func() bool { return a.status.Ready() != nil })
	const write = `0/pipeline [["SET","a",1],["SET","b",1]]`
	a.post(t, write, upstash, "").want("closed")
	a.post(t, write, upstash, "", "X-Forwarded-For", "127.0.0.1").want(`503 {"error":"TRYAGAIN ...,"written":false}`)
}

func TestWaitingHTTPWorkersLeaveMemoryAndSlotsToOthers(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Memory: 64 << 20}) // 256 watches, and 64 workers
	n.createDatabase(t, head.Settings{})
	large := n.post(t, `9/pipeline [["ECHO","`+strings.Repeat("x", 640<<10)+`"],["BRPOP","large",0]]`) // counts 11 times
	n.awaitWaiters(t, 1)
	n.awaitFreeRequestMemory(t)
	var workers []*httpCall
	for range 64 - 11 {
		workers = append(workers, n.post(t, `9 ["BRPOP","q",0]`))
	}
	n.awaitWaiters(t, 1+int64(len(workers)))
	n.post(t, `9 ["BRPOP","q",1]`, "Upstash-Sync-Token", "").want(`503 {"error":"TRYAGAIN ...allows 64...`)
	n.post(t, `9/pipeline [["LPUSH","other","job"],["BRPOP","other",0]]`).want(`200 ...["other","job"]}]`)
	n.call(t, "GET /missing?wait=10ms").want("404 ...")
	n.post(t, `9/pipeline [["LPUSH","large",1],["LPUSH","q"`+strings.Repeat(",1", len(workers))+"]]").want("200 ...")
	for _, worker := range append(workers, large) {
		worker.want(`200 ...,"1"]}...`)
	}
	n.awaitWatchSlots(t, 0)
}

func TestHTTPPopsAreRedeliveredUnlessTheWholeResponseArrives(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("acknowledgements are tracked only on Linux")
	}
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{Redeliver: true})
	c := n.dialDatabase(t)
	for _, key := range []string{"received", "partial", "unread"} {
		c.do("rpush", key, strings.Repeat("x", 500_000))
	}
	pop := func(key string) net.Conn { // the response exceeds the receive buffer, so only reading acknowledges it
		conn := n.dialRedis(t).Conn.(*net.TCPConn)
		_ = conn.SetReadBuffer(128 << 10)
		body := `["RPOP","` + key + `"]`
		fmt.Fprintf(conn, "POST /-/redis/9 HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		return conn
	}
	late := pop("received")
	n.awaitHolds(t, 1)
	time.Sleep(100 * time.Millisecond) // the client is slow
	if size, err := io.Copy(io.Discard, late); size < 500_000 {
		t.Fatalf("got %d bytes, %v", size, err)
	}
	n.awaitHolds(t, 0)
	n.post(t, `9/pipeline [["RPOP","partial"],["BRPOP","empty",0]]`)
	pop("unread")
	n.awaitHolds(t, 2)
	n.awaitHolds(t, 0)
	c.wantExec("[0 1 1]", "llen received", "llen partial", "llen unread")
}

func TestStartingAndStoppingNodesDisconnectOnlyUpstashLibraries(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	starting := func() error { return errkind.ErrStarting }
	for _, handler := range []http.Handler{n.newOutsideHandler("started", starting, starting), http.HandlerFunc(n.serveWhileStopping)} {
		server := httptest.NewServer(handler)
		defer server.Close()
		const request = `POST /-/redis/0/pipeline [["INCR","n"]]`
		callURL(t, server.URL, request).want(`503 ..."written":false,"error":...`)
		callURL(t, server.URL, request, "Upstash-Sync-Token", "").want("closed")
	}
}

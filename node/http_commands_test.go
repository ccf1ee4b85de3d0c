package node

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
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

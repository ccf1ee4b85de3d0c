package api

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestMistakenCommandRequestsGetAWorkingExample(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.SharedTokens)
	header := []string{"Authorization", "Bearer " + nodetest.WebToken}
	example := `4..."error":"...curl -d '[\"GET\",\"greeting\"]' ` + n.Address() + `/-/redis/0"}`
	for _, request := range []string{
		`POST /-/redis ["PING"]`, `POST /-/redis/ ["PING"]`, `POST /-/redis/pipeline [["PING"]]`, `POST /-/redis/10000 ["PING"]`,
		"POST /-/redis/0", "POST /-/redis/0 SET a b", "GET /-/redis/0", "GET /-/redis/0/set/a/b",
	} {
		n.Call(t, request, header...).Want(example)
	}
	for _, request := range []string{"POST /-/redis/0/subscribe/news", "POST /-/redis/0/psubscribe/n*"} {
		n.Call(t, request, header...).Want("404 ...GET /-/subscribe?channel=...")
	}
	header[1] = "Bearer " + nodetest.AdminToken
	n.Call(t, `POST /pipeline [["PING"]]`, append(header, "Upstash-Sync-Token", "")...).Want(example)
	n.Post(t, `0 ["GET","greeting"]`, header...).Want(`200 {"result":null}`)
}

func TestHTTPCommandsFollowRolesScopesAndRevocations(t *testing.T) {
	t.Parallel()
	const reader = "token-that-only-reads"
	n := embedded.RunShared(t, nodetest.SharedTokens+"read "+reader+"\n")
	n.CreateDatabase(t)
	stored := n.CreateToken(t, "jobs", "db=9 bulk-delete=deny").Token
	for _, step := range [][3]string{
		{"wrong", `9 ["PING"]`, `401 ..."error":...`},
		{nodetest.MonitorToken, `9 ["PING"]`, "403 ..."},
		{stored, `9 ["SET","k",1]`, "200 ..."},
		{stored, `9 ["FLUSHDB"]`, "400 ...NOPERM..."},
		{nodetest.ShopToken, `9 ["FLUSHDB"]`, "403 ...use /-/redis/1..."},
		{reader, `9 ["DEL","k"]`, "400 ...NOPERM..."},
		{reader, `9/multi-exec [["DEL","k"]]`, "400 ...NOPERM..."},
		{reader, `9 ["GET","k"]`, `200 {"result":"1"}`},
	} {
		n.Post(t, step[1], "Authorization", "Bearer "+step[0]).Want(step[2])
	}
	worker := n.Post(t, `9 ["BRPOP","q",0]`, "Authorization", "Bearer "+stored)
	n.AwaitWaiters(t, 1)
	n.RevokeToken(t, "jobs")
	worker.Want("400 ...NOPERM...")
}

func TestHTTPPopsAreRedeliveredUnlessTheWholeResponseArrives(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("acknowledgements are tracked only on Linux")
	}
	t.Parallel()
	n := embedded.Run(t, node.Config{})
	n.CreateRedeliveringDatabase(t)
	c := n.DialDatabase(t)
	for _, key := range []string{"received", "partial", "unread"} {
		c.Do("rpush", key, strings.Repeat("x", 500_000))
	}
	pop := func(key string) net.Conn { // the response exceeds the receive buffer, so only reading acknowledges it
		conn := n.DialRedis(t).Conn.(*net.TCPConn)
		_ = conn.SetReadBuffer(128 << 10)
		body := `["RPOP","` + key + `"]`
		fmt.Fprintf(conn, "POST /-/redis/9 HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		return conn
	}
	late := pop("received")
	n.AwaitHolds(t, 1)
	time.Sleep(100 * time.Millisecond) // the client is slow
	if size, err := io.Copy(io.Discard, late); size < 500_000 {
		t.Fatalf("got %d bytes, %v", size, err)
	}
	n.AwaitHolds(t, 0)
	n.Post(t, `9/pipeline [["RPOP","partial"],["BRPOP","empty",0]]`)
	pop("unread")
	n.AwaitHolds(t, 2)
	n.AwaitHolds(t, 0)
	c.WantExec("[0 1 1]", "llen received", "llen partial", "llen unread")
}

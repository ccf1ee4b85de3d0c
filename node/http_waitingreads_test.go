package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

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

func TestAWaitingReadReturnsAfterEachKindOfChange(t *testing.T) {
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

func TestAWaitingReadEndsWithItsToken(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	waiter := n.Call(t, "GET /1/k?wait=1h", "Authorization", "Bearer "+nodetest.ShopToken)
	n.awaitWatchSlots(t, 1)
	n.reload(t, "admin "+nodetest.AdminToken+"\n")
	waiter.Want("503 ...token was withdrawn...")
}

func TestAWaitingReadEndsWhenItsNodeStops(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	waiter := n.startWait(t, "/k")
	n.End()
	waiter.Want("503 ...another member...")
}

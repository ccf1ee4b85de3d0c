package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func (r *running) awaitWatchSlots(t *testing.T, want int64) {
	t.Helper()
	awaitTrue(t, fmt.Sprint(want, " watches"), func() bool { return r.limits.Watches.Used() == want })
}

// startWait starts a read that waits for a change of the current state of path.
func (r *running) startWait(t *testing.T, path string) *httpCall {
	t.Helper()
	current := r.call(t, "HEAD "+path)
	header := []string{"If-None-Match", current.want("...").Get("ETag")}
	if current.got == "404" {
		header = nil
	}
	r.call(t, "HEAD "+path+"?wait=10ms", header...).want(strings.Replace(current.got, "200", "304", 1))
	r.awaitWatchSlots(t, 0)
	waiter := r.call(t, "GET "+path+"?wait=1h", header...)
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
			a.post(t, db+" "+step[0]).want("200 ...")
			waiter.want(step[1])
		}
		tag := a.call(t, "PUT /"+db+"/k?ttl=1s x").want("201").Get("ETag")
		b.call(t, "GET /-/value?wait=1h&key="+db+"/k", "If-None-Match", tag).want("404 ...")
	}
	b.awaitMetrics(t, "after the waits", map[string]string{
		`snakes_http_request_duration_seconds_count{method="GET",path="/{key}"}`: "0",
	})
	a.call(t, "GET /k?wait=2h").want("400 ...wait must be...")
	a.call(t, "PUT /k?wait=1s x").want("400 ...GET /KEY?wait=60s...")
}

func TestAWaitingReadKeepsWaitingIfItsClientKnowsOfTheDelete(t *testing.T) {
	t.Parallel()
	n := run(t, Config{AnyKeys: true})
	n.createDatabase(t, head.Settings{})
	for _, db := range []string{"5", "9"} {
		path := "/" + db + "/k"
		for _, removal := range []string{`["DEL","k"]`, `["FLUSHDB"]`, `["PEXPIRE","k",1]`} {
			for _, query := range []string{"?wait=1h", "?wait=1h&r=1"} {
				ofValue := n.call(t, "PUT "+path+" old").want("201").Get("ETag")
				n.post(t, db+" "+removal).want("200 ...")
				n.call(t, "GET "+path+query, "If-None-Match", "*").want("404 ...")
				if got := n.call(t, "GET "+path+query, "If-None-Match", ofValue).want("404 ...").Get("ETag"); got == ofValue {
					t.Errorf("after %s, the 404 of %s has the ETag of the value", removal, path+query)
				}
			}
		}
		n.call(t, "PUT "+path+" old").want("201")
		ofDelete := n.call(t, "DELETE "+path).want("204").Get("ETag")
		awaitTrue(t, "the tombstone", func() bool { return n.call(t, "GET "+path).want("404 ...").Get("ETag") != "" })
		var waiters []*httpCall
		for _, tag := range []string{`""`, ofDelete, "W/" + ofDelete} {
			began := time.Now()
			n.call(t, "GET "+path+"?wait=100ms", "If-None-Match", tag).want("404 ...")
			if time.Since(began) < 100*time.Millisecond {
				t.Fatalf("%s with %s did not wait", path, tag)
			}
			waiters = append(waiters, n.call(t, "GET "+path+"?wait=1h", "If-None-Match", tag))
		}
		n.call(t, "PUT "+path+" new").want("201")
		for _, waiter := range waiters {
			waiter.want("200 new")
		}
	}
}

func TestWaitingReadsMissNoConcurrentChange(t *testing.T) {
	t.Parallel()
	nodes := runCluster(t, Config{}, "a", "b", "c")
	nodes[0].createDatabase(t, head.Settings{})
	for _, path := range []string{"/k", "/9/k"} {
		tag := ""
		for i := range 20 {
			write := nodes[i%3].call(t, fmt.Sprint("PUT ", path, " ", i))
			tag = nodes[i/3%3].call(t, "GET "+path+"?wait=1h", "If-None-Match", tag).want(fmt.Sprint("200 ", i)).Get("ETag")
			write.want("201")
		}
	}
}

func TestAWaitingReadEndsWithItsToken(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens)
	waiter := n.call(t, "GET /1/k?wait=1h", "Authorization", "Bearer "+shopToken)
	n.awaitWatchSlots(t, 1)
	n.reload(t, "admin "+adminToken+"\n")
	waiter.want("503 ...token was withdrawn...")
}

func TestAWaitingReadEndsWhenItsNodeStops(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	waiter := n.startWait(t, "/k")
	n.end()
	waiter.want("503 ...another member...")
}

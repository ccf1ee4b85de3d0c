package node

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// pausedKeys are the keys that the writes below use. The first two start with the value 1.
var pausedKeys = []string{"k1", "k2", "k3"}

func httpRequest(line, body string, headers ...string) string {
	headers = append(headers, "Host: localhost", fmt.Sprint("Content-Length: ", len(body)))
	return line + " HTTP/1.1\r\n" + strings.Join(headers, "\r\n") + "\r\n\r\n" + body
}

func redisRequest(commands ...string) string { return strings.Join(commands, "\r\n") + "\r\n" }

// backupOf returns a backup in which each key has the value 2.
func backupOf(t *testing.T, keys ...string) string {
	var file bytes.Buffer
	writer, err := backup.NewWriter(&file, backup.Header{Cluster: "other", Time: time.Now()}, new(seen.Set))
	for i, key := range keys {
		v := version.Version{Wall: 1, Origin: 9, Counter: uint64(i + 1)}
		err = errors.Join(err, writer.Write(replication.Record{Key: key, Version: v, ContentType: "text/plain", Value: []byte("2")}))
	}
	if _, closed := writer.Close(new(seen.Set)); err != nil || closed != nil {
		t.Fatal(err, closed)
	}
	return file.String()
}

// TestNoPausedWriteTakesEffectLate pauses a node for ten seconds at each step of each kind of write. The
// client disconnects, and eight seconds into the pause another client overwrites or deletes the keys through
// another node. Nothing that the first node does afterwards may change them.
func TestNoPausedWriteTakesEffectLate(t *testing.T) {
	t.Parallel()
	const setIfMissing = `"if redis.call('get', KEYS[1]) ~= '1' then redis.call('set', KEYS[1], 2) end"`
	for _, test := range []struct {
		name, request string
		// want is the values of pausedKeys after the request if there is no pause, with - for none.
		want string
	}{
		{"PUT", httpRequest("PUT /k1", "2"), "2 1 -"},
		{"PUT with TTL", httpRequest("PUT /k1?ttl=1h", "2"), "2 1 -"},
		{"PUT with w=1", httpRequest("PUT /k1?w=1", "2"), "2 1 -"},
		{"PUT if present", httpRequest("PUT /k1", "2", "If-Match: *"), "2 1 -"},
		{"PUT if absent", httpRequest("PUT /k1", "2", "If-None-Match: *"), "1 1 -"},
		{"PUT that keeps the TTL", httpRequest("PUT /k1?ttl=keep", "2"), "2 1 -"},
		{"renewal", httpRequest("PUT /k1?ttl=5s&value=keep", ""), "- 1 -"},
		{"DELETE", httpRequest("DELETE /k1", ""), "- 1 -"},
		{"DELETE if present", httpRequest("DELETE /k1", "", "If-Match: *"), "- 1 -"},
		{"counter", httpRequest("POST /k1?add=1", ""), "2 1 -"},
		{
			"batch",
			httpRequest("POST /-/batch", `[{"put":"k1","value":"3"},{"delete":"k1"},{"put":"k1","value":"2"},{"delete":"k2"}]`),
			"2 - -",
		},
		{"prefix delete", httpRequest("DELETE /-/keys?prefix=k", ""), "- - -"},
		{"restore as new", httpRequest("POST /-/restore?as-new=1", backupOf(t, "k1", "k2")), "2 2 -"},

		{"SET", redisRequest("SET k1 2"), "2 1 -"},
		{"MSET", redisRequest("MSET k1 2 k2 2"), "2 2 -"},
		{"SET NX", redisRequest("SET k1 2 NX"), "1 1 -"},
		{"SET XX", redisRequest("SET k1 2 XX"), "2 1 -"},
		{"INCR", redisRequest("INCR k1"), "2 1 -"},
		{"DEL", redisRequest("DEL k1 k2"), "- - -"},
		{"DEL of a missing key", redisRequest("DEL k3"), "1 1 -"},
		{"EXPIRE", redisRequest("EXPIRE k1 5"), "- 1 -"},
		{"GETDEL", redisRequest("GETDEL k1"), "- 1 -"},
		{"EVAL", redisRequest(`EVAL "return redis.call('set', KEYS[1], 2)" 1 k1`), "2 1 -"},
		{"EVAL that starts as a no-op", redisRequest("EVAL " + setIfMissing + " 1 k1"), "1 1 -"},
		{
			"EVAL on several keys",
			redisRequest(`EVAL "redis.call('incr', 'k1') redis.call('set', 'k2', 2) redis.call('del', 'k1')" 0`),
			"- 2 -",
		},
		{
			"EVAL that scans",
			redisRequest(`EVAL "for _, key in ipairs(redis.call('scan', 0)[2]) do redis.call('del', key) end" 0`),
			"- - -",
		},
		{"COPY", redisRequest("SET k1 2", "COPY k1 k2 REPLACE"), "2 2 -"},
		{"COPY to a deleted key", redisRequest("DEL k2", "COPY k1 k2"), "1 1 -"},
		{"SUNIONSTORE", redisRequest("SUNIONSTORE k1 k3"), "- 1 -"},
		{"pipeline", redisRequest("SET k1 2", "GET k2", "INCR k2"), "2 2 -"},
		{"pipeline of updates", redisRequest("INCR k1", "INCR k2"), "2 2 -"},
		{"transaction", redisRequest("MULTI", "INCR k1", "SET k2 2", "INCR k1", "EXEC"), "3 2 -"},
		{"WATCH", redisRequest("WATCH k1", "MULTI", "INCR k1", "EXEC"), "2 1 -"},
		{"RENAME", redisRequest("RENAME k1 k2"), "- 1 -"},
		{"RENAME to a new key", redisRequest("RENAME k1 k3"), "- 1 1"},
		{"RENAMENX", redisRequest("RENAMENX k1 k3"), "- 1 1"},
		{"FLUSHDB", redisRequest("FLUSHDB"), "- - -"},
		{"FLUSHALL", redisRequest("FLUSHALL"), "- - -"},
	} {
		t.Run(test.name, func(t *testing.T) {
			for value, want := range map[string]string{"7": "7 7 7", "-": "- - -"} {
				overwrite := func(t *testing.T, n *pausableNode) { setAll(t, n, test.request, value, pausedKeys...) }
				unpaused := pauseAtEachStep(t, test.request, overwrite, func(step int, got string) {
					if got != want {
						t.Errorf("paused at step %d: got %q, want %q", step, got, want)
					}
				})
				if unpaused != test.want {
					t.Errorf("without a pause: got %q, want %q", unpaused, test.want)
				}
			}
		})
	}
}

// The pause stands for any interruption, including a crash: the check runs while the node is still paused.
func TestInterruptedRenameLeavesTheValueUnderOneName(t *testing.T) {
	t.Parallel()
	checkNames := func(t *testing.T, n *pausableNode) {
		if reply := mustSend(t, n, redisRequest("EXISTS k1 k3")); reply != ":1" {
			t.Errorf("during the pause: %s of the two names exist, want one", reply)
		}
	}
	pauseAtEachStep(t, redisRequest("RENAME k1 k3"), checkNames, func(step int, got string) {
		if got != "1 1 -" && got != "- 1 1" {
			t.Errorf("paused at step %d: got %q, want the value under either k1 or k3", step, got)
		}
	})
}

// isHTTP reports whether a request uses plain keys. The others use database 0.
func isHTTP(request string) bool { return strings.Contains(request, " HTTP/1.1\r\n") }

// setAll sets keys, or deletes them if value is "-", over the protocol of request.
func setAll(t *testing.T, n *pausableNode, request, value string, keys ...string) {
	t.Helper()
	for _, key := range keys {
		switch {
		case isHTTP(request) && value == "-":
			mustSend(t, n, httpRequest("DELETE /"+key, ""))
		case isHTTP(request):
			mustSend(t, n, httpRequest("PUT /"+key, value))
		case value == "-":
			mustSend(t, n, redisRequest("DEL "+key))
		default:
			mustSend(t, n, redisRequest("SET "+key+" "+value))
		}
	}
}

// pauseAtEachStep runs request once for each of its steps, pauses its node at that step, and calls meanwhile
// with another node during the pause. It passes the final values of pausedKeys to check. It returns the
// values after a request that was not paused.
func pauseAtEachStep(
	t *testing.T, request string, meanwhile func(*testing.T, *pausableNode), check func(step int, values string),
) (unpaused string) {
	prefix := "0/"
	if isHTTP(request) {
		prefix = ""
	}
	for step := 1; unpaused == "" && !t.Failed(); step++ {
		synctest.Test(t, func(t *testing.T) {
			cluster := newPausableCluster(t)
			a := cluster["a"]
			b := cluster["b"]
			if !isHTTP(request) {
				createDatabase(t, cluster)
			}
			setAll(t, b, request, "1", "k1", "k2")
			client, hangUp := a.dial()
			time.Sleep(2 * time.Second)
			a.pauseAt(step)
			go func() { _, _ = client.Write([]byte(request)) }() // the node may never read all of it
			time.Sleep(2 * time.Second)
			hangUp()
			if !a.isPaused() {
				a.pauseAt(-1)
				time.Sleep(time.Minute)
				unpaused = finalValues(t, b, prefix)
				return
			}
			resume := sync.OnceFunc(func() { close(a.resumed) })
			defer resume() // if meanwhile fails
			b.setDown("a")
			time.Sleep(6 * time.Second)
			meanwhile(t, b)
			time.Sleep(2 * time.Second)
			b.setDown("")
			resume()
			time.Sleep(time.Minute)
			check(step, finalValues(t, b, prefix))
		})
	}
	return unpaused
}

// mustSend sends a request that must succeed, and returns the first line of the response.
func mustSend(t *testing.T, n *pausableNode, request string) string {
	t.Helper()
	client, _ := n.dial()
	_, err := client.Write([]byte(request))
	reply, _ := bufio.NewReader(client).ReadString('\n')
	if err != nil || reply == "" || reply[0] == '-' || isHTTP(request) && !strings.HasPrefix(reply, "HTTP/1.1 2") {
		t.Fatalf("%q: got %q, %v", request, reply, err)
	}
	return strings.TrimSpace(reply)
}

// finalValues returns the newest values of pausedKeys on any replica, on which anti-entropy would converge.
func finalValues(t *testing.T, n *pausableNode, prefix string) string {
	t.Helper()
	var values []string
	for _, key := range pausedKeys {
		record, _, err := n.router.Get(t.Context(), prefix+key, replication.LevelAll)
		switch {
		case errors.Is(err, replication.ErrNotFound):
			values = append(values, "-")
		case err != nil:
			t.Fatal(err)
		default:
			values = append(values, string(record.Value))
		}
	}
	return strings.Join(values, " ")
}

//go:build system

package overload

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// startCommandNode starts a node with 512 MiB. The test fails if the kernel kills it.
func startCommandNode(t *testing.T) *cluster.Node {
	c := cluster.New(t, cluster.Options{Nodes: 1, Memory: 512 << 20})
	c.Start()
	c.Await(time.Minute, "the database", func() error {
		return c.Node(0).Put("0/escaped", strings.Repeat("\x01", 1<<20)).Expect(http.StatusCreated)
	})
	return c.Node(0)
}

// commandCrowd is many clients that send the same request.
type commandCrowd struct {
	sync.WaitGroup
	mu       sync.Mutex
	statuses map[int]int // 0 is a failed connection
}

func (c *commandCrowd) send(n *cluster.Node, clients int, form, body string) {
	client := n.NewClient()
	for range clients {
		c.Go(func() {
			status := 0
			if r, err := client.Post("http://"+n.Addr()+"/-/redis/0"+form, "", strings.NewReader(body)); err == nil {
				if _, err := io.Copy(io.Discard, r.Body); err == nil {
					status = r.StatusCode
				}
				_ = r.Body.Close()
			}
			client.CloseIdleConnections()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.statuses[status]++
		})
	}
}

func (c *commandCrowd) finished() map[int]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.statuses)
}

func describePeakMemory(t *testing.T, n *cluster.Node) string {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	cluster.Must(t, err)
	return regexp.MustCompile(`VmHWM:.*`).FindString(string(status))
}

func TestANodeSurvivesTheLargestHTTPCommands(t *testing.T) {
	n := startCommandNode(t)
	fill := func(start, element string) string {
		return start + strings.Repeat(element, (16<<20-1000)/len(element)) + "]"
	}
	for _, row := range []struct{ name, form, body string }{
		{"large values", "", fill(`["MSET"`, `,"k","\n`+strings.Repeat("x", 1<<20-1000)+`"`)},
		{"large transactions", "/multi-exec", fill(`[["PING"]`, `,["SET","k","`+strings.Repeat("x", 100_000)+`"]`)},
		{"most arguments", "", `["SADD","s"` + strings.Repeat(",1", 490_000) + "]"},
		{"too many arguments", "", fill(`["SADD","s"`, ",1")},
		{"most commands", "/pipeline", fill(`[["PING"]`, `,["ECHO",1]`)},
		{"escaped replies", "", `["MGET"` + strings.Repeat(`,"escaped"`, 10) + "]"},
	} {
		crowd := commandCrowd{statuses: make(map[int]int)}
		crowd.send(n, 100, row.form, row.body)
		crowd.Wait()
		t.Logf("%s: %v, %s", row.name, crowd.statuses, describePeakMemory(t, n))
		if crowd.statuses[http.StatusOK]+crowd.statuses[http.StatusBadRequest] == 0 {
			t.Errorf("%s: no request was served", row.name)
		}
		cluster.Must(t, n.Retry(http.MethodPut, "/other", "1").Expect(http.StatusCreated))
	}
}

func TestANodeServesOthersWhile5000HTTPWorkersTryToWait(t *testing.T) {
	const workers = 5000
	n := startCommandNode(t)
	limit := readGauge(t, n, `snakes_memory_share_bytes\{use="watches"\}`) / 2 / (64 << 10)
	crowd := commandCrowd{statuses: make(map[int]int)}
	for sent := 1000; sent <= workers; sent += 1000 { // a larger burst could overflow the backlog of connections
		crowd.send(n, 1000, "", `["BLMOVE","jobs","active","RIGHT","LEFT",0]`)
		cluster.Await(t, time.Minute, "the excess workers are rejected", func() error {
			if got := crowd.finished(); got[http.StatusServiceUnavailable] != sent-limit {
				return fmt.Errorf("got %v, want 503 for all but %d of %d", got, limit, sent)
			}
			return nil
		})
		large := strings.Repeat("x", 1<<20)
		cluster.Must(t, n.Put("other", large).Expect(http.StatusCreated))
		cluster.Must(t, n.Do(http.MethodPost, "/-/redis/0", `["SET","k","`+large+`"]`).Expect(http.StatusOK))
		cluster.Must(t, n.Get("missing?wait=10ms").Expect(http.StatusNotFound))
	}
	cluster.Must(t, n.Do(http.MethodPost, "/-/redis/0", `["LPUSH","jobs"`+strings.Repeat(",1", limit)+"]").Expect(http.StatusOK))
	crowd.Wait()
	t.Logf("%v, %s", crowd.statuses, describePeakMemory(t, n))
	if crowd.statuses[http.StatusOK] != limit {
		t.Errorf("got %v, want a job for each of %d workers", crowd.statuses, limit)
	}
}

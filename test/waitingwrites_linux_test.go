//go:build e2e

package test

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// The script occupies a core, so this test does not run in parallel.
func TestHTTPWritesThatWaitForAScriptDoNotBlockOtherKeys(t *testing.T) {
	c := cluster.New(t, cluster.Options{Nodes: 1, Memory: 2_000_000_000})
	c.Start()
	n := c.Node(0)
	c.Await(time.Minute, "the database", func() error { return n.Put("0/key", "1").Expect(http.StatusCreated) })
	worker := connectFrom(t, n, n, "PING")
	_, err := io.WriteString(worker, "EVAL "+slowScript+" 0\r\nQUIT\r\n")
	must(t, err)
	time.Sleep(2 * time.Second) // the script first exceeds the limits of a normal run

	// Each method alone exceeds the initial write limit. These writes may time out.
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for range 80 {
		waiting.Go(func() { n.Put("0/key", "2") })
		waiting.Go(func() { n.Delete("0/key") })
	}
	defer cluster.Repeat(10*time.Millisecond, func() {
		if err := n.Put("plain", "1").Expect(http.StatusCreated); err != nil {
			t.Error(err)
		}
	})()
	if reply, _ := io.ReadAll(worker); !strings.HasPrefix(string(reply), "$-1\r\n") {
		t.Errorf("got %q, want the result of the script", reply)
	}
}

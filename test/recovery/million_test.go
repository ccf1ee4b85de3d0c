//go:build system

package recovery

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// The test fails if the kernel kills the node for exceeding its memory limit.
func TestCheckingAMillionMembersFailsNoRequest(t *testing.T) {
	const members, batch = 1_000_000, 2000
	c := cluster.New(t, cluster.Options{Nodes: 1, Memory: 256 << 20})
	c.Start()
	n := c.Node(0)
	conn, err := dial(t, n)
	cluster.Must(t, err)
	for first := 0; first < members; first += batch {
		args := []string{"zadd", "large"}
		for i := first; i < first+batch; i++ {
			args = append(args, fmt.Sprint(i), fmt.Sprint("member:", i))
		}
		_, err := conn.Do(args...)
		cluster.Must(t, err)
	}

	var requests atomic.Int64
	for range 4 {
		conn, err := dial(t, n)
		cluster.Must(t, err)
		defer cluster.Repeat(time.Millisecond, func() {
			i := requests.Add(1) * 7919 % members
			if _, err := conn.Do("zincrby", "large", "1000", fmt.Sprint("member:", i)); err != nil {
				t.Errorf("a request failed during the check: %v", err)
			}
		})()
	}
	began := time.Now()
	output, err := n.Exec(cluster.Binary(t), "db", "check", "9")
	if err != nil || !strings.Contains(output, "no faults") || requests.Load() == 0 {
		t.Errorf("got %q, %v beside %d requests", output, err, requests.Load())
	}
	t.Logf("%s in %v, beside %d requests", strings.TrimSpace(output), time.Since(began), requests.Load())
}

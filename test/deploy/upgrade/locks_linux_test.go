//go:build system

package upgrade

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/clock"
	"github.com/protocol7/snakes/test/cluster"
)

// beforeLockRoutes is the last release whose clients write all locks themselves.
const beforeLockRoutes = "1.8.0"

func TestLockClientsExcludeEachOtherInAMixedCluster(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Node(2).Binary = build(t, beforeLockRoutes)
	c.Start()
	contendUnderFaults(t, c, "job", 1, func(int) {})
}

func TestLockClientsExcludeEachOtherWithWrongClocks(t *testing.T) {
	t.Parallel()
	program := clock.Build(t)
	for name, key := range map[string]string{"ordinary": "job", "atomic": "9/job"} {
		t.Run(name, func(t *testing.T) {
			c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
			var clocks []*clock.Program
			for i, n := range c.Nodes() {
				clocks = append(clocks, program.Another(t))
				n.Binary = clocks[i].Binary
			}
			c.Start()
			cluster.Must(t, c.Node(0).Retry("PUT", "/-/databases/9?atomic=true", "").Expect(200))
			contendUnderFaults(t, c, key, 3, func(round int) {
				clocks[(round+2)%3].Move(t, 0)
				clocks[round].Move(t, []time.Duration{-2 * time.Hour, 20 * time.Second, 2 * time.Hour}[round])
			})
		})
	}
}

// contendUnderFaults lets three kinds of client compete for a lock. Each round kills, freezes and
// partitions a node. Every holder appends its token to a file before and after its work.
func contendUnderFaults(t *testing.T, c *cluster.Cluster, key string, rounds int, beforeRound func(int)) {
	path := filepath.Join(t.TempDir(), "turns")
	log, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	cluster.Must(t, err)
	defer log.Close()
	programs := map[string]string{"old": build(t, beforeLockRoutes), "new": cluster.Binary(t)}
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for i, n := range c.Nodes() {
		nodes := slices.Concat(c.Nodes()[i:], c.Nodes()[:i])
		servers := nodes[0].Addr() + "," + nodes[1].Addr() + "," + nodes[2].Addr()
		for kind, program := range programs {
			script := fmt.Sprintf(`note() { echo $SNAKES_LOCK_TOKEN %s%d $$ >> %s; }; note; sleep 0.02; note`, kind, i, path)
			clients.Go(func() {
				for ctx.Err() == nil { // a command may time out or lose its lock during a fault
					_, _ = n.Exec(program, "lock", key, "--ttl", "5s", "--timeout", "20s", "--server", servers, "--", "sh", "-c", script)
				}
			})
		}
		clients.Go(func() {
			for ctx.Err() == nil {
				holdOverHTTP(ctx, nodes, key, func(token int64, id string) { fmt.Fprintf(log, "%d curl%d %s\n", token, i, id) })
			}
		})
	}
	var turns map[string]int
	awaitTurns := func() {
		before := countTurns(t, path)
		began := time.Now()
		defer func() { t.Logf("waited %v for a turn of each client", time.Since(began).Round(time.Millisecond)) }()
		c.Await(2*time.Minute, "a turn for each client", func() error {
			turns = countTurns(t, path)
			served := 0
			for client := range turns {
				served += min(1, turns[client]-before[client])
			}
			if served < 9 {
				return fmt.Errorf("got %v after %v", turns, before)
			}
			return nil
		})
	}
	for round := range rounds {
		beforeRound(round)
		awaitTurns()
		c.Node(0).Kill()
		time.Sleep(2 * time.Second) // the duration of the fault, as below
		c.Node(0).Start()
		awaitTurns()
		c.Node(1).Freeze()
		time.Sleep(6 * time.Second)
		c.Node(1).Thaw()
		awaitTurns()
		c.Cut([]int{round}, []int{(round + 1) % 3, (round + 2) % 3})
		time.Sleep(6 * time.Second)
		c.Heal()
		awaitTurns()
	}
	t.Logf("turns: %v", turns)
}

// holdOverHTTP takes one turn as the manual describes it. It calls note only while it holds the lock.
func holdOverHTTP(ctx context.Context, nodes []*cluster.Node, key string, note func(token int64, id string)) {
	id := rand.Text()
	target := "/-/locks/" + key + "?holder=" + id
	began := time.Now()
	for _, method := range []string{"POST", "PUT", "DELETE"} {
		for attempt := 0; ctx.Err() == nil || method == "DELETE" && attempt < len(nodes); attempt++ {
			sent := time.Now()
			query := ""
			if method == "POST" {
				query = fmt.Sprintf("&ttl=5s&wait=10s&waited=%.3f", sent.Sub(began).Seconds())
			}
			r := nodes[attempt%len(nodes)].Do(method, target+query, "")
			var grant struct {
				Token    int64
				ValidFor float64 `json:"valid_for"`
			}
			const margin = 3 // seconds, in case this process is paused
			if json.Unmarshal([]byte(r.Body), &grant) == nil && time.Since(sent).Seconds()+margin < grant.ValidFor {
				note(grant.Token, id)
			}
			time.Sleep(20 * time.Millisecond) // the work, or the pause before a retry
			if r.Status/100 == 2 || r.Status == 409 && method != "POST" {
				break
			}
		}
	}
}

// countTurns returns the number of turns by client. It fails if turns overlap or tokens do not increase.
func countTurns(t *testing.T, path string) map[string]int {
	text, err := os.ReadFile(path)
	cluster.Must(t, err)
	turns := make(map[string]int)
	var last string
	var highest int64
	for line := range strings.Lines(string(text)) {
		if line == last || !strings.HasSuffix(line, "\n") {
			continue
		}
		var token int64
		var client string
		if _, err := fmt.Sscan(line, &token, &client); err != nil || token <= highest {
			t.Fatalf("got %q after %q", line, last)
		}
		turns[client]++
		last, highest = line, token
	}
	return turns
}

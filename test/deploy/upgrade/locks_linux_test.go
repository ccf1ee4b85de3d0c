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

	"github.com/protocol7/snakes/test/support/clock"
	"github.com/protocol7/snakes/test/support/cluster"
)

// beforeLockRoutes is the last release whose clients write all locks themselves.
const beforeLockRoutes = "1.8.0"

func TestLockClientsExcludeEachOtherInAMixedCluster(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
	c.Node(2).Binary = buildPrevious(t)
	c.Start()
	log := openTurnLog(t)
	contendUnderFaults(t, c, "job", log, 0)
	replaceDeadHolder(t, c, "job", log)
}

// In each round, the lock's key expires, and a node with a wrong clock then issues the next token. The last
// node runs the previous release until it is its turn to have the wrong clock.
func TestLockClientsExcludeEachOtherWithWrongClocks(t *testing.T) {
	t.Parallel()
	program := clock.Build(t)
	for name, key := range map[string]string{"plain key": "job", "database": "9/job"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Nodes: 3, Network: cluster.Namespaces})
			var clocks []*clock.Program
			for i, n := range c.Nodes() {
				clocks = append(clocks, program.Another(t))
				n.Binary = clocks[i].Binary
			}
			c.Node(2).Binary = buildPrevious(t)
			c.Start()
			cluster.Must(t, c.Node(0).Retry("PUT", "/-/databases/9?atomic=true", "").Expect(200))
			log := openTurnLog(t)
			for round, wrong := range []time.Duration{-2 * time.Hour, 2 * time.Hour, -5 * time.Minute} {
				n, other := c.Node(round), c.Node((round+1)%3)
				replaceDeadHolder(t, c, key, log)
				c.Await(2*time.Minute, "the key to expire", func() error { return n.Get(key).Expect(404) })

				n.Kill()
				n.Binary = clocks[round].Binary
				clocks[round].Move(t, wrong)
				boot(t, n)
				pollForTurn(t, n, key, log)
				contendUnderFaults(t, c, key, log, round)

				// With a member down, only the correction of the clock can make the time known.
				other.Kill()
				n.Kill()
				clocks[round].Move(t, wrong+time.Hour)
				boot(t, n)
				c.Await(time.Minute, "the warning", func() error {
					if r := n.Do("GET", "/-/members", ""); !strings.Contains(r.Body, "time_unknown") {
						return fmt.Errorf("got %s", r)
					}
					return nil
				})
				clocks[round].Move(t, 0)
				pollForTurn(t, n, key, log)
				other.Start()
			}
		})
	}
}

// boot starts a node as if its machine had rebooted.
func boot(t *testing.T, n *cluster.Node) {
	n.BootID = filepath.Join(t.TempDir(), "boot_id")
	cluster.Must(t, os.WriteFile(n.BootID, []byte(rand.Text()), 0o600))
	n.Start()
}

// openTurnLog creates the file to which every holder appends its token before and after its work.
func openTurnLog(t *testing.T) *os.File {
	log, err := os.OpenFile(filepath.Join(t.TempDir(), "turns"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	cluster.Must(t, err)
	t.Cleanup(func() { log.Close() })
	return log
}

// replaceDeadHolder abandons the lock, and lets a client that polls take the next turn.
func replaceDeadHolder(t *testing.T, c *cluster.Cluster, key string, log *os.File) {
	sent := time.Now()
	cluster.Must(t, c.Node(2).Retry("POST", "/-/locks/"+key+"?ttl=5s&wait=1m&holder="+rand.Text(), "").Expect(200))
	pollForTurn(t, c.Node(0), key, log)
	if took := time.Since(sent); took < 5*time.Second {
		t.Errorf("the holder was replaced after %v", took)
	}
}

// pollForTurn takes one turn through n without waiting, sooner than the key of a held lock can expire.
func pollForTurn(t *testing.T, n *cluster.Node, key string, log *os.File) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
	defer cancel()
	holdOverHTTP(ctx, []*cluster.Node{n}, key, 0, func(token int64, id string) {
		fmt.Fprintf(log, "%d poller %s\n", token, id)
		if off := time.Until(time.UnixMicro(token)); off.Abs() > time.Minute {
			t.Errorf("the token of %s is %v ahead", n, off)
		}
	})
	if ctx.Err() != nil {
		t.Fatalf("polling %s does not get the lock", n)
	}
	countTurns(t, log.Name())
}

// contendUnderFaults lets five kinds of client compete for a lock, while it kills one node, freezes
// another, and partitions the node isolated.
func contendUnderFaults(t *testing.T, c *cluster.Cluster, key string, log *os.File, isolated int) {
	path := log.Name()
	programs := map[string]string{"direct": build(t, beforeLockRoutes), "old": buildPrevious(t), "new": cluster.Binary(t)}
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for i, n := range c.Nodes() {
		nodes := slices.Concat(c.Nodes()[i:], c.Nodes()[:i])
		servers := nodes[0].Addr() + "," + nodes[1].Addr() + "," + nodes[2].Addr()
		for kind, program := range programs {
			if kind != "direct" { // direct clients have no order, so they count as one
				kind += fmt.Sprint(i)
			}
			script := fmt.Sprintf(`note() { echo $SNAKES_LOCK_TOKEN %s $$ >> %s; }; note; sleep 0.02; note`, kind, path)
			clients.Go(func() {
				for ctx.Err() == nil { // a command may time out or lose its lock during a fault
					_, _ = n.Exec(program, "lock", key, "--ttl", "5s", "--timeout", "20s", "--server", servers, "--", "sh", "-c", script)
				}
			})
		}
		for kind, wait := range map[string]time.Duration{fmt.Sprint("curl", i): 10 * time.Second, "poller": 0} {
			clients.Go(func() {
				for ctx.Err() == nil {
					holdOverHTTP(ctx, nodes, key, wait, func(token int64, id string) { fmt.Fprintf(log, "%d %s %s\n", token, kind, id) })
				}
			})
		}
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
				if client != "poller" { // waiters have precedence
					served += min(1, turns[client]-before[client])
				}
			}
			if served < 3*len(c.Nodes())+1 {
				return fmt.Errorf("got %v after %v", turns, before)
			}
			return nil
		})
	}
	awaitTurns()
	c.Node(0).Kill()
	time.Sleep(2 * time.Second) // the duration of the fault, as below
	c.Node(0).Start()
	awaitTurns()
	c.Node(1).Freeze()
	time.Sleep(6 * time.Second)
	c.Node(1).Thaw()
	awaitTurns()
	c.Cut([]int{isolated}, []int{(isolated + 1) % 3, (isolated + 2) % 3})
	time.Sleep(6 * time.Second)
	c.Heal()
	awaitTurns()
	t.Logf("turns: %v", turns)
}

// holdOverHTTP takes one turn as the manual describes it. It calls note only while it holds the lock.
func holdOverHTTP(ctx context.Context, nodes []*cluster.Node, key string, wait time.Duration, note func(token int64, id string)) {
	id := rand.Text()
	target := "/-/locks/" + key + "?holder=" + id
	began := time.Now()
	for _, method := range []string{"POST", "PUT", "DELETE"} {
		for attempt := 0; ctx.Err() == nil || method == "DELETE" && attempt < len(nodes); attempt++ {
			sent := time.Now()
			query := ""
			if method == "POST" {
				query = fmt.Sprintf("&ttl=5s&wait=%v&waited=%.3f", wait, sent.Sub(began).Seconds())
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
			if wait == 0 {
				time.Sleep(200 * time.Millisecond) // the polling interval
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

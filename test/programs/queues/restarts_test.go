//go:build system && linux

package queues

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
)

// tally is what one library has seen of its increments or jobs.
type tally struct {
	Name                  string
	Acknowledged, Applied int
	Errors                []string
}

func TestRestartsCauseNoErrorsAndRepeatNoWrites(t *testing.T) {
	t.Run("SIGTERM", func(t *testing.T) { checkRestarts(t, 10, false) })
	t.Run("after a drain", func(t *testing.T) { checkRestarts(t, 3, true) })
}

func checkRestarts(t *testing.T, rounds int, drains bool) {
	b := startSnakes(t)
	b.startHAProxy()
	finishNode := b.startNodeLibraries()
	dial := b.Node(appMachine).Dial
	finishProxied := b.startCounting("go-redis through HAProxy", redis.NewClient(&redis.Options{
		Addr: "127.0.0.1:6379", Dialer: dial, Password: token, DB: 9, ReadTimeout: 10 * time.Second,
	}))
	finishSentinel := b.startCounting("go-redis through Sentinel", redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "snakes", SentinelAddrs: sentinelAddresses, SentinelPassword: token,
		Dialer: dial, Password: token, DB: 9, ReadTimeout: 10 * time.Second,
	}))
	time.Sleep(3 * time.Second) // the nodes recognize HAProxy by its third health check
	for i := range rounds * servers {
		n := b.Node(i % servers)
		if drains {
			_, err := n.Exec(cluster.Binary(t), "drain", "--token-file", writeFile(t, "admin", adminToken))
			cluster.Must(t, err)
		}
		n.Terminate()
		if code := n.AwaitExit(time.Minute); code != 0 {
			t.Fatalf("%s exited with code %d", n, code)
		}
		n.Start()
		b.Await(patience, "the node is ready", func() error { return n.Do(http.MethodGet, "/-/ready", "").Expect(200) })
	}

	// Without Sentinel, node-redis does not resend a command that has met a closed connection.
	closed := regexp.MustCompile("^Socket closed unexpectedly|ECONNRESET|EPIPE")
	for _, got := range append(finishNode(), finishProxied(), finishSentinel()) {
		t.Logf("%s: %d acknowledged, %d errors", got.Name, got.Acknowledged, len(got.Errors))
		if got.Applied != got.Acknowledged || got.Acknowledged < rounds*servers {
			t.Errorf("%s: %d were applied, and %d acknowledged", got.Name, got.Applied, got.Acknowledged)
		}
		for _, message := range got.Errors {
			if got.Name != "node-redis through HAProxy" || !closed.MatchString(message) {
				t.Errorf("%s: %s", got.Name, message)
			}
		}
	}
}

// startCounting increments a counter until finish is called.
func (b *testbed) startCounting(name string, client *redis.Client) (finish func() tally) {
	result := tally{Name: name}
	stop := sync.OnceFunc(cluster.Repeat(10*time.Millisecond, func() {
		if err := client.Incr(b.t.Context(), name).Err(); err != nil {
			result.Errors = append(result.Errors, err.Error())
		} else {
			result.Acknowledged++
		}
	}))
	b.t.Cleanup(func() {
		stop()
		client.Close()
	})
	return func() tally {
		stop()
		cluster.Must(b.t, client.Get(b.t.Context(), name).Scan(&result.Applied))
		return result
	}
}

// startNodeLibraries runs restarts.mjs until finish is called.
func (b *testbed) startNodeLibraries() (finish func() []tally) {
	t := b.t
	cluster.NeedPrograms(t, "node")
	path := writeFile(t, "restarts.mjs", localize(readFile(t, "testdata/restarts.mjs")))
	installNPM(t, filepath.Dir(path), "bullmq@6.9.14", "ioredis@6.2.0", "redis@6.4.0")
	var output, log bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "node", path)
	cmd.Stdout = &output
	cmd.Stderr = &log
	input, err := cmd.StdinPipe()
	cluster.Must(t, err)
	cluster.Must(t, b.Node(appMachine).Spawn(cmd))
	b.Await(patience, "the last library has started", func() error {
		if reply := b.send(b.Node(0).Addr()+"/9", "exists", "bull:BullMQ through Sentinel:id"); strings.TrimSpace(reply) != "1" {
			return fmt.Errorf("got %q", reply)
		}
		return nil
	})
	return func() (results []tally) {
		cluster.Must(t, input.Close())
		defer time.AfterFunc(patience, func() { _ = cmd.Process.Kill() }).Stop() // Wait reports the kill
		if err := cmd.Wait(); err != nil {
			t.Fatalf("node: %v: %s", err, &log)
		}
		cluster.Must(t, json.Unmarshal(output.Bytes(), &results))
		return results
	}
}

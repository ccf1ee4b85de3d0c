//go:build system

package fairness

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	quietToken = "token-of-the-quiet-application"
	floodToken = "token-of-the-flooding-application"
	tokens     = "admin token-of-the-operators\n" +
		"write " + quietToken + " name=quiet db=1\n" +
		"write " + floodToken + " name=flood db=2\n"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

// node is a cluster of one node with both tokens.
type node struct{ *cluster.Cluster }

func startNode(t testing.TB, env ...string) node {
	var args []string
	for flag, text := range map[string]string{"--token-file": tokens, "--secret-file": "the secret of this cluster\n"} {
		file := filepath.Join(t.TempDir(), "file")
		cluster.Must(t, os.WriteFile(file, []byte(text), 0o600))
		args = append(args, flag, file)
	}
	c := cluster.New(t, cluster.Options{Nodes: 1, Args: args, Env: env})
	c.Node(0).Launch()
	c.Await(time.Minute, "the node is ready", func() error { return c.Node(0).Get("-/ready").Expect(http.StatusOK) })
	return node{c}
}

func (n node) dial(t testing.TB, token string) *redis.Conn {
	tcp, err := n.Node(0).Dial(t.Context(), "tcp", n.Node(0).Addr())
	cluster.Must(t, err)
	t.Cleanup(func() { _ = tcp.Close() })
	cluster.Must(t, tcp.SetDeadline(time.Now().Add(5*time.Minute)))
	conn := redis.NewConn(tcp)
	_, err = conn.Do("auth", token)
	cluster.Must(t, err)
	return conn
}

// expect sends a command, checks its reply, and returns its latency.
func expect(t testing.TB, conn *redis.Conn, want string, args ...string) time.Duration {
	t.Helper()
	started := time.Now()
	if got, err := conn.Do(args...); err != nil || string(got) != want {
		t.Fatalf("%s: got %.50q, %v, want %.50q", args[0], got, err, want)
	}
	return time.Since(started)
}

// quietClient writes a key and reads it back, with a pause before each command.
type quietClient struct {
	conn       *redis.Conn
	sets, gets []time.Duration
}

func (q *quietClient) run(t testing.TB, length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); {
		value := fmt.Sprintf("%0100d", len(q.sets))
		time.Sleep(time.Millisecond)
		q.sets = append(q.sets, expect(t, q.conn, "OK", "set", "key", value))
		time.Sleep(time.Millisecond)
		q.gets = append(q.gets, expect(t, q.conn, value, "get", "key"))
	}
}

func TestAQuietTokenGetsNoErrorsUnderAFlood(t *testing.T) {
	for _, f := range floods {
		t.Run(f.name, func(t *testing.T) {
			n := startNode(t)
			f.start(t, n)
			quiet := quietClient{conn: n.dial(t, quietToken)}
			quiet.run(t, 2*time.Second)
		})
	}
}

func TestAQuietTokenIsServedWhileAnotherHoldsAllRequestMemory(t *testing.T) {
	n := startNode(t, "GOMEMLIMIT=224000000")
	hoarder := n.dial(t, floodToken)
	expect(t, hoarder, "OK", "multi")
	for range 15 {
		expect(t, hoarder, "QUEUED", "set", "key", strings.Repeat("v", 1_000_000))
	}
	value := strings.Repeat("v", 100_000)
	if _, err := n.dial(t, floodToken).Do("set", "key", value); !strings.Contains(fmt.Sprint(err), "TRYAGAIN") {
		t.Fatalf("the token that holds the memory got %v, want TRYAGAIN", err)
	}
	expect(t, n.dial(t, quietToken), "OK", "set", "key", value)
}

// In a single queue, each script of the quiet token would wait for one script of every other connection.
func TestAQuietTokenOvertakesTheQueuedScriptsOfAnother(t *testing.T) {
	n := startNode(t, "GOMAXPROCS=2")
	f := flood{connections: 100, pipeline: 1, command: func(string, int) []string {
		return []string{"eval", "local sum = 0 for i = 1, 100000 do sum = sum + i % 7 end return 1", "0"}
	}}
	quiet := n.dial(t, quietToken)
	succeeded := f.start(t, n)
	var ahead []int64
	for range 11 {
		before := succeeded.Load()
		expect(t, quiet, "1", "eval", "return 1", "0")
		ahead = append(ahead, succeeded.Load()-before)
	}
	slices.Sort(ahead)
	if median := ahead[len(ahead)/2]; median > int64(f.connections/2) {
		t.Errorf("numbers of other scripts that finished during each quiet one: %v", ahead)
	}
}

// BenchmarkQuietToken alternates between periods with and without the quiet token, so that other load
// on the machine affects both alike. The latencies include scheduling delays in this process.
func BenchmarkQuietToken(b *testing.B) {
	const period = time.Second
	p99 := func(all []time.Duration) float64 {
		slices.Sort(all)
		return all[len(all)*99/100].Seconds() * 1000
	}
	for _, f := range floods {
		b.Run(f.name, func(b *testing.B) {
			n := startNode(b)
			quiet := quietClient{conn: n.dial(b, quietToken)}
			succeeded := f.start(b, n)
			rateDuring := func(wait func()) float64 {
				before := succeeded.Load()
				started := time.Now()
				wait()
				return float64(succeeded.Load()-before) / time.Since(started).Seconds()
			}
			var alone, shared float64
			for b.Loop() {
				alone += rateDuring(func() { time.Sleep(period / 2) }) / 2
				shared += rateDuring(func() { quiet.run(b, period) })
				alone += rateDuring(func() { time.Sleep(period / 2) }) / 2
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(shared/float64(b.N), "flood/s")
			b.ReportMetric(100*shared/alone, "%kept")
			b.ReportMetric(p99(quiet.sets), "set-p99-ms")
			b.ReportMetric(p99(quiet.gets), "get-p99-ms")
		})
	}
}

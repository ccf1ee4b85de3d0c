//go:build e2e

package test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

const (
	shopToken    = "token-of-the-shop-app"
	blogToken    = "token-of-the-blog-app"
	monitorToken = "token-of-prometheus"
)

// startApplications starts a node on which the shop has three keys in database 1, two of them with a
// TTL, and the blog has one key in database 10.
func startApplications(t *testing.T) *cluster.Node {
	t.Helper()
	tokens := filepath.Join(t.TempDir(), "tokens.txt")
	must(t, os.WriteFile(tokens, fmt.Appendf(nil, "write %s name=shop db=1 max-size=1MiB\nwrite %s name=blog db=10 evict=true\nmonitor %s name=prometheus\n",
		shopToken, blogToken, monitorToken), 0o600))
	c := cluster.New(t, cluster.Options{Nodes: 1})
	n := c.Node(0)
	giveSecret(t, n, oldSecret)
	n.Start("--token-file", tokens, "--keys", "any")
	c.Await(time.Minute, "the node is ready", func() error { return n.Get("-/ready").Expect(http.StatusOK) })
	for token, commands := range map[string][]string{
		shopToken: {"set secret-a 1 ex 600", "set secret-b 1 ex 600", "set secret-c 1", "get secret-a", "get secret-b", "get missing"},
		blogToken: {"set secret-d 1"},
	} {
		raw, err := net.Dial("tcp", n.Addr())
		must(t, err)
		t.Cleanup(func() { _ = raw.Close() })
		conn := redis.NewConn(raw)
		for _, command := range append([]string{"auth " + token}, commands...) {
			_, err := conn.Do(strings.Fields(command)...)
			must(t, err)
		}
	}
	return n
}

func scrapeAsMonitor(t *testing.T, n *cluster.Node) string {
	t.Helper()
	response := n.Do(http.MethodGet, "/-/metrics", "", "Authorization: Bearer "+monitorToken)
	must(t, response.Expect(http.StatusOK))
	return response.Body
}

// wantSeries fails unless the metrics have all the given lines and reveal no key or token.
func wantSeries(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(text, "\n"+line+"\n") {
			t.Errorf("missing: %s", line)
		}
	}
	if strings.Contains(text, "secret-") || strings.Contains(text, "token-of-") {
		t.Error("the metrics contain a key or a token")
	}
	if t.Failed() {
		t.Log(text)
	}
}

func TestMetricsShowEachApplication(t *testing.T) {
	t.Parallel()
	n := startApplications(t)
	for path, status := range map[string]int{"/10/secret-d": http.StatusOK, "/10/missing": http.StatusNotFound, "/1/secret-a": http.StatusForbidden} {
		must(t, n.Do(http.MethodGet, path, "", "Authorization: Bearer "+blogToken).Expect(status))
	}
	must(t, n.Get("10/secret-d").Expect(http.StatusUnauthorized))
	var text string
	cluster.Await(t, time.Minute, "all requests are counted", func() error { // a request counts after its response
		if text = scrapeAsMonitor(t, n); !strings.Contains(text, `snakes_token_requests_total{protocol="http",token="blog"} 3`) ||
			!strings.Contains(text, `snakes_token_errors_total{protocol="http",token="(none)"} 1`) {
			return fmt.Errorf("got\n%s", text)
		}
		return nil
	})
	wantSeries(t, text,
		`snakes_token_requests_total{protocol="redis",token="shop"} 7`, `snakes_token_errors_total{protocol="http",token="blog"} 1`,
		`snakes_token_keys{token="shop"} 3`, `snakes_token_bytes{token="shop"} 12288`, `snakes_token_max_bytes{token="shop"} 1.048576e+06`,
		`snakes_database_commands_total{db="1"} 6`, `snakes_database_expiring_keys{db="1"} 2`, `snakes_database_keys{db="10"} 1`,
		`snakes_redis_lookups_total{result="hit"} 2`, `snakes_redis_lookups_total{result="miss"} 1`,
	)
}

// startTool starts a program that runs until the end of the test, and returns its standard output.
func startTool(t *testing.T, name string, args ...string) io.Reader {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	output, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the error only reports the kill
	return output
}

func TestRedisExporterReportsCorrectFiguresInFewSeries(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "prometheus-redis-exporter")
	n, address := startApplications(t), cluster.FreeAddress(t)
	startTool(t, "prometheus-redis-exporter", "-redis.addr", "redis://"+n.Addr(), "-redis.password", monitorToken, "-web.listen-address", address)
	var text []byte
	cluster.Await(t, time.Minute, "the exporter responds", func() error {
		response, err := http.Get("http://" + address + "/metrics")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err = io.ReadAll(response.Body)
		return err
	})
	wantSeries(t, string(text), "redis_up 1", `redis_db_keys{db="db0"} 0`, `redis_db_keys{db="db1"} 3`, `redis_db_keys_expiring{db="db1"} 2`,
		`redis_db_keys{db="db10"} 1`, "redis_keyspace_hits_total 2", "redis_keyspace_misses_total 1", "redis_connected_clients 3")
	wantSeries(t, scrapeAsMonitor(t, n), `snakes_token_errors_total{protocol="redis",token="prometheus"} 0`)
	if series := len(regexp.MustCompile(`(?m)^[a-z]`).FindAll(text, -1)); series >= 500 {
		t.Errorf("got %d series, want fewer than 500", series)
	}
}

func TestRedisCLIStatShowsCorrectFigures(t *testing.T) {
	t.Parallel()
	cluster.NeedPrograms(t, "redis-cli", "stdbuf")
	n := startApplications(t)
	output := startTool(t, "stdbuf", "-oL", "redis-cli", "-h", n.Host, "-p", fmt.Sprint(n.Port), "-a", monitorToken, "--stat", "-i", "0.05")
	lines := bufio.NewScanner(output)
	for range 4 { // two headings, and a row without a rate
		lines.Scan()
	}
	must(t, lines.Err())
	// The columns are keys, memory, clients, blocked clients, requests with their increase, and connections.
	if row := lines.Text(); !regexp.MustCompile(`^4 +[\d.]+M +3 +0 +1\d \(\+1\) +3 *$`).MatchString(row) {
		t.Errorf("got %q", row)
	}
}

//go:build system

package redis

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/readme"
)

const frameworkAuth = "0123456789abcdef0123456789abcdef"

// framework is an example in the manual. Its driver in testdata/frameworks has the line SETTINGS in place
// of the example. For each line of its input, the driver stores the line and prints what it reads back.
type framework struct{ heading, section, interpreter, driver string }

var (
	frameworksWithTokens = []framework{
		{"Django", "redis.md#django", "/usr/bin/python3", "django_cache.py"}, // Debian's Python, which has its packages
		{"Rails", "redis.md#rails", "ruby", "rails_cache.rb"},
		{"Express", "libraries.md#node-redis", "node", "express_session.mjs"},
		{"ioredis", "libraries.md#ioredis", "node", "ioredis_client.mjs"},
	}
	frameworksWithoutTokens = []framework{{"Laravel", "libraries.md#predis", "php", "laravel_cache.php"}}
	// frameworkDatabases has the databases in which each driver stores a key. Caches belong in database 2.
	frameworkDatabases = map[string]string{"Django": "12", "Rails": "2", "Laravel": "2", "Express": "1", "ioredis": "1"}
)

func TestSentinelSettingsOfTheManualSurviveAKill(t *testing.T) {
	t.Parallel()
	dir := installFrameworks(t)
	t.Run("with tokens", func(t *testing.T) {
		t.Parallel()
		testFrameworks(t, dir, frameworkAuth, frameworksWithTokens...)
	})
	t.Run("without tokens", func(t *testing.T) {
		t.Parallel()
		testFrameworks(t, t.TempDir(), "", frameworksWithoutTokens...)
	})
}

// installFrameworks returns a directory in which the drivers find their packages.
func installFrameworks(t *testing.T) string {
	cluster.NeedPrograms(t, "/usr/bin/python3", "ruby", "php", "node", "npm")
	dir := t.TempDir()
	install := exec.Command("npm", "install", "--prefix", dir, "--silent", "--no-audit", "--no-fund", "--ignore-scripts",
		"express-session@1.19.0", "connect-redis@11.0.0", "redis@6.4.0", "ioredis@6.2.0")
	if output, err := install.CombinedOutput(); err != nil {
		cluster.SkipMissing(t, "npm install: %v: %s", err, output)
	}
	return dir
}

func testFrameworks(t *testing.T, dir, password string, frameworks ...framework) {
	c := cluster.New(t, cluster.Options{Nodes: 3, ClusterName: "snakes"})
	if password != "" {
		tokens, secret := filepath.Join(dir, "tokens"), filepath.Join(dir, "secret")
		cluster.Must(t, os.WriteFile(tokens, []byte("write "+password+"\n"), 0o600))
		cluster.Must(t, exec.Command(cluster.Binary(t), "secret", secret).Run())
		for _, n := range c.Nodes() {
			n.Args = []string{"--bind", "127.0.0.1", "--token-file", tokens, "--secret-file", secret}
		}
	}
	c.Node(0).Start()
	c.StartAll("--join", c.Node(0).Addr())
	for _, n := range c.Nodes() {
		c.Await(time.Minute, "all nodes are members", func() error {
			if reply, err := ask(n, password, "info", "replication"); !strings.Contains(reply, "connected_slaves:2") {
				return fmt.Errorf("%s: %q, %v", n, reply, err)
			}
			return n.Do("GET", "/-/ready", "").Expect(200)
		})
	}
	// The worst node to lose is the master, if it is also the first Sentinel in the settings.
	nodes := masterFirst(t, c, password)
	var applications []func() error
	for _, f := range frameworks {
		applications = append(applications, f.start(t, dir, nodes, (*exec.Cmd).Start))
	}
	for _, fault := range []func(){func() {}, nodes[0].Kill} {
		fault()
		for i, roundTrip := range applications {
			c.Await(time.Minute, frameworks[i].heading+" writes and reads", roundTrip)
		}
	}
	for _, database := range []string{"1", "2"} {
		want := 0
		for _, f := range frameworks {
			want += strings.Count(frameworkDatabases[f.heading], database)
		}
		conn := connectTo(t, nodes[1])
		doOrRetry(t, conn, "auth", "default", password)
		doOrRetry(t, conn, "select", database)
		if got := doOrRetry(t, conn, "dbsize"); got != strconv.Itoa(want) {
			t.Errorf("database %s has the keys %q, want %d", database, doOrRetry(t, conn, "keys", "*"), want)
		}
	}
}

// ask sends one command on a new connection.
func ask(n *cluster.Node, password string, args ...string) (string, error) {
	conn, err := net.Dial("tcp", n.Addr())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // fails only if conn is closed, which Do reports
	client := redis.NewConn(conn)
	if _, err := client.Do("auth", "default", password); err != nil {
		return "", err
	}
	reply, err := client.Do(args...)
	return string(reply), err
}

func masterFirst(t *testing.T, c *cluster.Cluster, password string) []*cluster.Node {
	master, err := ask(c.Node(0), password, "sentinel", "get-master-addr-by-name", "snakes")
	cluster.Must(t, err)
	nodes := c.Nodes()
	for i, n := range nodes {
		if n.Addr() == strings.Join(strings.Fields(master), ":") {
			nodes[0], nodes[i] = n, nodes[0]
		}
	}
	return nodes
}

// settings returns the example from the manual, with the addresses of the nodes and without TLS.
// Package test/deploy/debian runs the examples with TLS.
func (f framework) settings(t *testing.T, nodes []*cluster.Node) string {
	example, err := readme.Settings("../../node/docs", f.section)
	cluster.Must(t, err)
	text := strings.NewReplacer("CACHE_TOKEN", frameworkAuth, "TOKEN", frameworkAuth).Replace(example)
	text = regexp.MustCompile(`= .* without TLS: (.*)`).ReplaceAllString(text, "= $1")
	for i, n := range nodes {
		address := regexp.MustCompile(`10\.0\.0\.` + strconv.Itoa(i+1) + `(\D+)9000`)
		text = address.ReplaceAllString(text, n.Host+"${1}"+strconv.Itoa(n.Port))
	}
	return text
}

// start starts the driver, and returns a function that makes it write and read a new value.
func (f framework) start(
	t *testing.T, dir string, nodes []*cluster.Node, spawn func(*exec.Cmd) error,
) (roundTrip func() error) {
	driver, err := os.ReadFile(filepath.Join("testdata/frameworks", f.driver))
	cluster.Must(t, err)
	driver = regexp.MustCompile(`(?m)^(#|//) SETTINGS$`).ReplaceAllLiteral(driver, []byte(f.settings(t, nodes)))
	cluster.Must(t, os.WriteFile(filepath.Join(dir, f.driver), driver, 0o600))

	cmd := exec.CommandContext(t.Context(), f.interpreter, filepath.Join(dir, f.driver))
	stdin, err := cmd.StdinPipe()
	cluster.Must(t, err)
	stdout, err := cmd.StdoutPipe()
	cluster.Must(t, err)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	cluster.Must(t, spawn(cmd))
	stop := func() { _ = cmd.Process.Kill() } // it may have exited
	t.Cleanup(func() {
		stop()
		if _ = cmd.Wait(); t.Failed() { // the exit status only reports the kill
			t.Logf("%s: %s", f.driver, &stderr)
		}
	})
	output, count := bufio.NewScanner(stdout), 0
	return func() error {
		defer time.AfterFunc(time.Minute, stop).Stop()
		count++
		value := fmt.Sprint("value", count)
		if _, err := io.WriteString(stdin, value+"\n"); err != nil || !output.Scan() {
			return fmt.Errorf("%s has exited or hangs", f.driver)
		}
		if output.Text() != value {
			return fmt.Errorf("got %q, want %q", output.Text(), value)
		}
		return nil
	}
}

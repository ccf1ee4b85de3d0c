//go:build system && linux

package queues

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// backlog is a cluster with default limits.
type backlog struct {
	*cluster.Cluster
	t *testing.T
}

func startBacklog(t *testing.T, memory int64, args ...string) backlog {
	b := backlog{cluster.New(t, cluster.Options{Nodes: servers, Memory: memory, Args: args}), t}
	b.Start()
	return b
}

// retry runs a command of the CLI until it succeeds.
func (b backlog) retry(n *cluster.Node, args ...string) (output string) {
	b.t.Helper()
	b.Await(patience, "snakes "+strings.Join(args, " "), func() (err error) {
		output, err = n.Snakes(b.t, args...)
		return err
	})
	return output
}

func (b backlog) dial(n *cluster.Node, database string) *redis.Conn {
	b.t.Helper()
	raw, err := net.Dial("tcp", n.Addr())
	cluster.Must(b.t, err)
	b.t.Cleanup(func() { raw.Close() })
	conn := redis.NewConn(raw)
	b.do(conn, "select", database)
	return conn
}

// do retries a command that can be repeated until it succeeds.
func (b backlog) do(conn *redis.Conn, args ...string) string {
	b.t.Helper()
	var reply []byte
	b.Await(patience, args[0], func() (err error) {
		reply, err = conn.Do(args...)
		return err
	})
	return string(reply)
}

// repeat runs a script for the numbers from ARGV[1] to ARGV[2], in steps that cover 1 to count.
func (b backlog) repeat(count int, script string) {
	const step = 500
	conn := b.dial(b.Node(0), "9")
	for first := 1; first <= count; first += step {
		b.do(conn, "eval", script, "0", strconv.Itoa(first), strconv.Itoa(min(count, first+step-1)))
	}
}

// besideOtherClients calls run while each node has clients in a quiet database and in that of the queue. None of
// them may get an error.
func (b backlog) besideOtherClients(run func()) {
	for i, n := range b.Nodes() {
		for _, database := range []string{"8", "9"} {
			conn := b.dial(n, database)
			defer cluster.Repeat(100*time.Millisecond, func() {
				if _, err := conn.Do("incr", fmt.Sprint("counter", i)); err != nil {
					b.t.Errorf("a client of database %s on %s: %v", database, n, err)
				}
			})()
		}
	}
	began := time.Now()
	run()
	b.t.Logf("the worker took %v", time.Since(began))
}

// driver returns a function that runs a program in testdata against the first node, and checks its output.
func (b backlog) driver(interpreter, file string) func(want string, args ...string) {
	cluster.NeedPrograms(b.t, interpreter)
	path := writeFile(b.t, file, readFile(b.t, filepath.Join("testdata", file)))
	if interpreter == "node" {
		installNPM(b.t, filepath.Dir(path), "bullmq@6.9.14", "ioredis@6.2.0")
	}
	return func(want string, args ...string) {
		b.t.Helper()
		args = append([]string{path, strconv.Itoa(b.Node(0).Port)}, args...)
		got, err := exec.CommandContext(b.t.Context(), interpreter, args...).CombinedOutput()
		if err != nil || strings.TrimSpace(string(got)) != want {
			b.t.Fatalf("got %.1000s, %v; want %q", got, err, want)
		}
	}
}

// addDueJobs adds copies of a job that Laravel has written, until there are count.
func (b backlog) addDueJobs(laravel func(string, ...string), count int) {
	laravel("", "later")
	b.repeat(count-1, `
		local job = redis.call('zrange', 'queues:default:delayed', -1, -1)[1]
		assert(#job >= 1200)
		for n = ARGV[1], ARGV[2] do
			local copy = job:gsub('"uuid":"........', string.format('"uuid":"%08d', n))
			redis.call('zadd', 'queues:default:delayed', 1, copy)
		end`)
}

func TestBacklogOfDueJobsInLaravel(t *testing.T) {
	b := startBacklog(t, 2e9)
	laravel := b.driver("php", "laravel_backlog.php")
	b.addDueJobs(laravel, 40_000)
	b.besideOtherClients(func() { laravel("39999 waiting", "pop") })
}

func TestBacklogOnSmallNodesHasAWayOut(t *testing.T) {
	cluster.NeedPrograms(t, "redis-cli")
	b := startBacklog(t, 512e6)
	laravel := b.driver("php", "laravel_backlog.php")
	b.addDueJobs(laravel, 15_000)
	command := regexp.MustCompile("(?s)\n## Backlogs\n.*?```\n(.*?)```").FindStringSubmatch(readFile(t, "../../../node/docs/queues.md"))[1]
	command = strings.Replace(command, "-p 9000", fmt.Sprint("-p ", b.Node(0).Port), 1)
	b.Await(patience, "the manual's command has moved all jobs", func() error {
		if output, err := exec.Command("sh", "-c", command).CombinedOutput(); string(output) != "0\n" {
			return fmt.Errorf("got %s, %v", output, err)
		}
		return nil
	})
	laravel("14999 waiting", "pop")
}

func TestBacklogOfFinishedJobsInBullMQ(t *testing.T) {
	b := startBacklog(t, 2e9)
	bullMQ := b.driver("node", "bullmq_backlog.mjs")
	bullMQ("1 run, 10 bytes, 1 completed", "mail", "10", "1000")
	b.repeat(100_000, `
		local job = redis.call('hgetall', 'bull:mail:1')
		for n = ARGV[1], ARGV[2] do
			redis.call('hset', 'bull:mail:old' .. n, unpack(job))
			redis.call('zadd', 'bull:mail:completed', n, 'old' .. n)
		end`)
	b.besideOtherClients(func() { bullMQ("1 run, 10 bytes, 1000 completed", "mail", "10", "1000") })
}

func TestLargeValuesSurviveEveryWayOfCopying(t *testing.T) {
	const size = 8 << 20
	b := startBacklog(t, 1e9)
	first := b.Node(0)
	b.retry(first, "db", "create", "9")
	late := b.Node(2)
	late.Stop()
	b.driver("node", "bullmq_backlog.mjs")(fmt.Sprintf("1 run, %d bytes, 1 completed", size), "mail", strconv.Itoa(size), "10")
	value := strings.Repeat("\xff\x00v\"", size/4)
	conn := b.dial(first, "9")
	b.do(conn, "set", "string", value)
	b.do(conn, "hset", "hash", "field", value)
	b.do(conn, "zadd", "zset", "1", value)
	wantValues := func(how, database string) {
		t.Helper()
		const same = `local value = redis.call('get', 'string')
			return value == ARGV[1] and redis.call('hget', 'hash', 'field') == value and
				redis.call('zscore', 'zset', value) == '1' and 'same'`
		if got := b.do(b.dial(late, database), "eval", same, "0", value); got != "same" {
			t.Errorf("after %s: the values differ", how)
		}
	}

	late.Start()
	b.AwaitConverged(patience)
	wantValues("the catch-up", "9")

	backup := filepath.Join(t.TempDir(), "backup")
	b.retry(first, "backup", backup, "--yes")
	b.do(conn, "flushdb")
	b.retry(first, "restore", backup, "--db", "9", "--replace", "--yes")
	wantValues("the restore", "9")

	b.retry(first, "import", "redis://"+first.Addr()+"/9", "--database", "8")
	wantValues("the live import", "8")
	b.do(conn, "flushdb")
	b.retry(first, "export", "redis://"+first.Addr()+"/9", "--database", "8")
	wantValues("the live export", "9")

	file := writeFile(t, "keys.json", b.retry(first, "export", "9/"))
	b.do(conn, "flushdb")
	b.retry(first, "import", file)
	wantValues("the import of an exported file", "9")
}

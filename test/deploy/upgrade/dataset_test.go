//go:build system

package upgrade

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
)

// The numbered databases of a dataset.
const (
	ordinaryDatabase = 5
	createdDatabase  = 9
)

// dataset stores every kind of data that a release has, and checks that another cluster returns it.
type dataset struct {
	t       *testing.T
	version string
	binary  string
	cluster *cluster.Cluster

	isCreated map[int]bool // has the Redis databases in use
	checks    []func(*cluster.Node) error
	renewed   []string // prefixes of the keys that renew changes
}

// redisValue is one key of a dataset. In the commands, KEY stands for its name.
type redisValue struct {
	name          string
	since         string // the first release that stores it
	needsCreation bool
	writes        []string
	read, want    string
}

var (
	// sessionValue is large enough that a renewal does not store it again.
	sessionValue = strings.Repeat("v", 4<<10)
	// manyElements need several pages.
	manyElements = sequence(3000, "element-%060d")
)

var redisValues = []redisValue{
	{name: "string", since: "1.1.0", writes: []string{"set KEY \xff\x00text"}, read: "get KEY", want: "\xff\x00text"},
	{name: "counter", since: "1.1.0", writes: []string{"set KEY 41", "incr KEY"}, read: "get KEY", want: "42"},
	{name: "deleted", since: "1.1.0", writes: []string{"set KEY x", "del KEY"}, read: "exists KEY", want: "0"},
	{name: strings.Repeat("long", 100), since: "1.2.0", writes: []string{"set KEY x"}, read: "get KEY", want: "x"},
	{name: "hash", since: "1.2.0", writes: []string{"hset KEY a 1 b 2"}, read: "hgetall KEY", want: "a 1 b 2"},
	{name: "set", since: "1.2.0", writes: []string{"sadd KEY a b"}, read: "smismember KEY a b c", want: "1 1 0"},
	{
		name: "sorted", since: "1.2.0", writes: []string{"zadd KEY 2.5 a 1 b"},
		read: "zrange KEY 0 -1 withscores", want: "b 1 a 2.5",
	},
	{name: "list", since: "1.2.0", writes: []string{"rpush KEY b a"}, read: "lrange KEY 0 -1", want: "b a"},
	{name: "hyperloglog", since: "1.5.0", writes: []string{"pfadd KEY a b c"}, read: "pfcount KEY", want: "3"},
	{
		name: "paged", since: "1.4.0", needsCreation: true, writes: []string{"rpush KEY " + manyElements},
		read: "lrange KEY 0 -1", want: manyElements,
	},
	{
		name: "stream", since: "1.4.0", needsCreation: true, writes: []string{"xadd KEY 1-1 f v", "xadd KEY 2-1 g w"},
		read: "xrange KEY - +", want: "1-1 f v 2-1 g w",
	},
	{
		name: "group", since: "1.5.0", needsCreation: true,
		writes: []string{"xadd KEY 1-1 f v", "xgroup create KEY g 0", "xreadgroup group g worker streams KEY >"},
		read:   "xpending KEY g", want: "1 1-1 1-1 worker 1",
	},
}

func sequence(count int, format string) string {
	words := make([]string, count)
	for i := range words {
		words[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(words, " ")
}

func (d *dataset) has(first string) bool { return isAtLeast(d.version, first) }

// run runs a command of the old release until it succeeds, because nodes enable some features only after gossip.
func (d *dataset) run(args ...string) (output string) {
	d.t.Helper()
	d.cluster.Await(patience, "snakes "+args[0], func() (err error) {
		output, err = d.cluster.Node(0).Exec(d.binary, args...)
		return err
	})
	return output
}

func (d *dataset) createDatabases(isZeroCreated bool) {
	d.isCreated = make(map[int]bool)
	if d.has("1.1.0") {
		d.isCreated[0] = isZeroCreated
		d.isCreated[ordinaryDatabase] = false
	}
	if d.has("1.4.0") {
		d.isCreated[createdDatabase] = true
	}
	for number, isCreated := range d.isCreated {
		if isCreated {
			d.run("db", "create", strconv.Itoa(number), "--atomic")
		}
	}
}

// write stores each kind of data under names that start with prefix.
func (d *dataset) write(prefix string) {
	d.t.Helper()
	d.writeHTTP(prefix)
	for number, isCreated := range d.isCreated {
		for _, v := range redisValues {
			if d.has(v.since) && (isCreated || !v.needsCreation) {
				d.writeRedis(number, prefix+":"+v.name, v)
			}
		}
		d.writeRedis(number, prefix+":session", redisValue{
			writes: []string{fmt.Sprintf("set KEY %s ex %.0f", sessionValue, firstTTL.Seconds())},
			read:   "get KEY", want: sessionValue,
		})
	}
	if d.has("1.0.0") {
		d.takeLock(prefix + "lock")
	}
	if d.has("1.9.0") {
		d.createToken(prefix)
	}
	d.renewed = append(d.renewed, prefix)
	d.cluster.AwaitConverged(patience)
}

func (d *dataset) send(method, target, body string, status int, headers ...string) {
	d.t.Helper()
	d.cluster.Await(patience, method+" "+target, func() error {
		return d.cluster.Node(0).Do(method, target, body, headers...).Expect(status)
	})
}

func (d *dataset) writeHTTP(prefix string) {
	d.t.Helper()
	values := map[string]string{prefix + "text": "value", prefix + "binary": "\xff\x00\n"}
	if d.has("preview-2") {
		values[prefix+"/user@1"] = "any characters"
		values[prefix+"session?ttl="+firstTTL.String()] = sessionValue
	}
	for target, value := range values {
		d.send(http.MethodPut, "/"+target, value, http.StatusCreated, "Content-Type: application/x-test")
		key, _, _ := strings.Cut(target, "?")
		d.checks = append(d.checks, func(n *cluster.Node) error {
			got := n.Get(key + "?r=all")
			if contentType := got.Header.Get("Content-Type"); got.Status == http.StatusOK && contentType != "application/x-test" {
				return fmt.Errorf("%s has the type %q", key, contentType)
			}
			return got.Expect(http.StatusOK, value)
		})
	}
	d.send(http.MethodPut, "/"+prefix+"deleted", "value", http.StatusCreated)
	d.send(http.MethodDelete, "/"+prefix+"deleted", "", http.StatusNoContent)
	d.checks = append(d.checks, func(n *cluster.Node) error {
		return n.Get(prefix + "deleted?r=all").Expect(http.StatusNotFound)
	})
}

func (d *dataset) writeRedis(database int, key string, v redisValue) {
	d.t.Helper()
	for _, line := range v.writes {
		d.mustRedis(database, strings.ReplaceAll(line, "KEY", key))
	}
	isShortened := database == 0 && !d.isCreated[0] && client.ShortenName(key) != key
	d.checks = append(d.checks, func(n *cluster.Node) error {
		key := key
		if isShortened { // the copy has only the shortened name, as it reports
			key = client.ShortenName(key)
		}
		got, err := doRedis(n, database, strings.ReplaceAll(v.read, "KEY", key))
		if err == nil && got != v.want {
			err = fmt.Errorf("%.40s in database %d: got %.80q, want %.80q", key, database, got, v.want)
		}
		return err
	})
}

// mustRedis repeats a command only while the node reports that it was not executed.
func (d *dataset) mustRedis(database int, line string) {
	d.t.Helper()
	var err error
	d.cluster.Await(patience, "a Redis command", func() error {
		_, err = doRedis(d.cluster.Node(0), database, line)
		if rejection, ok := errors.AsType[redis.ServerError](err); ok && rejection.IsRetryable() {
			return err
		}
		return nil
	})
	if err != nil {
		d.t.Fatalf("%.60s in database %d: %v", line, database, err)
	}
}

// takeLock leaves a lock held, because its command kills "snakes lock". Since 1.16.0, a guardian process
// is between them.
func (d *dataset) takeLock(name string) {
	d.t.Helper()
	output, _ := d.cluster.Node(0).Exec(d.binary, "lock", name, "--ttl", "1h", "--",
		"sh", "-c", `echo token=$SNAKES_LOCK_TOKEN; holder=$PPID
		if grep -qx guardian /proc/$PPID/comm; then holder=$(cut -d ' ' -f 4 /proc/$PPID/stat); fi
		kill -KILL $holder`)
	token := regexp.MustCompile(`token=(\d+)`).FindStringSubmatch(output)
	if token == nil {
		d.t.Fatalf("snakes lock: %s", output)
	}
	d.checks = append(d.checks, func(n *cluster.Node) error {
		if got := n.Do(http.MethodGet, "/-/locks/"+name, ""); !strings.Contains(got.Body, `"token":`+token[1]) {
			return fmt.Errorf("got %s, want the holder of the token %s", got, token[1])
		}
		return n.Do(http.MethodPost, "/-/locks/"+name, "").Expect(http.StatusConflict)
	})
}

func (d *dataset) createToken(prefix string) {
	d.t.Helper()
	output := d.run("token", "create", prefix, "--prefix", prefix)
	authorization := "Authorization: Bearer " + regexp.MustCompile(`snk_\S+`).FindString(output)
	d.checks = append(d.checks, func(n *cluster.Node) error {
		return errors.Join(
			n.Do(http.MethodGet, "/"+prefix+"text", "", authorization).Expect(http.StatusOK, "value"),
			n.Do(http.MethodGet, "/other", "", authorization).Expect(http.StatusForbidden))
	})
}

// renew sets the TTL of the sessions without changing their values. The first renewal after a restart is stored
// whole, and a head omits a value only after all nodes have it, so renew takes several rounds.
func (d *dataset) renew(ttl time.Duration) {
	d.t.Helper()
	if !d.has("1.0.0") {
		return
	}
	for round := range 3 {
		d.cluster.AwaitConverged(patience)
		next := ttl - time.Duration(2-round)*time.Hour
		for _, prefix := range d.renewed {
			d.send(http.MethodPut, "/"+prefix+"session?value=keep&w=all&ttl="+next.String(), "", http.StatusCreated)
			for number := range d.isCreated {
				d.mustRedis(number, fmt.Sprintf("expire %s:session %.0f", prefix, next.Seconds()))
			}
		}
	}
}

// check reads all data through each node of c. ttl is that of the last renewal.
func (d *dataset) check(c *cluster.Cluster, ttl time.Duration) {
	d.t.Helper()
	if !d.has("1.0.0") {
		ttl = firstTTL
	}
	for _, n := range c.Nodes() {
		for _, check := range d.checks {
			c.Await(patience, "the data of "+d.version+" on "+n.Name, func() error { return check(n) })
		}
		for _, prefix := range d.renewed {
			c.Await(patience, "the TTLs of "+d.version+" on "+n.Name, func() error { return d.checkTTLs(n, prefix, ttl) })
		}
	}
}

// copyZero takes the upgrade step for a shared database 0. Numbered databases are converted by their first use.
func (d *dataset) copyZero(c *cluster.Cluster) {
	d.t.Helper()
	if isCreated, isUsed := d.isCreated[0]; isCreated || !isUsed {
		return
	}
	awaitRefusal(d.t, c, c.Node(0))
	output := awaitCommand(c, c.Node(0), cluster.Binary(d.t), "db", "create", "0", "--copy")
	for want, since := range map[string]string{"shortened names of 2 long keys": "1.2.0", "killed, stopped": "1.9.0"} {
		if d.has(since) && !strings.Contains(output, want) {
			d.t.Errorf("the copy does not report %q: %s", want, output)
		}
	}
}

func (d *dataset) checkTTLs(n *cluster.Node, prefix string, want time.Duration) error {
	left := make(map[string]time.Duration)
	if d.has("preview-2") {
		expires, err := http.ParseTime(n.Get(prefix + "session?r=all").Header.Get("Expires"))
		if err != nil {
			return err
		}
		left["HTTP"] = time.Until(expires)
	}
	for number := range d.isCreated {
		seconds, err := doRedis(n, number, "ttl "+prefix+":session")
		if err == nil {
			left[fmt.Sprint("database ", number)], err = time.ParseDuration(seconds + "s")
		}
		if err != nil {
			return err
		}
	}
	for where, got := range left {
		if (got - want).Abs() > 30*time.Minute {
			return fmt.Errorf("%s: the session %s has a TTL of %v, want %v", where, prefix, got, want)
		}
	}
	return nil
}

// doRedis sends one command, whose arguments are separated by spaces. It returns the reply in the same form.
func doRedis(n *cluster.Node, database int, line string) (string, error) {
	conn, err := n.Dial(context.Background(), "tcp", n.Addr())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	lines := []string{fmt.Sprint("select ", database), line}
	if token, config := n.Credentials(); config != nil {
		config.ServerName = n.Host
		conn = tls.Client(conn, config)
		lines = append([]string{"auth " + token}, lines...)
	}
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	replies := redis.NewReader(bufio.NewReader(conn))
	var reply []string
	for _, line := range lines {
		if _, err := conn.Write(redis.AppendCommand(nil, strings.Split(line, " ")...)); err != nil {
			return "", err
		}
		if reply, err = replies.ReadStrings(redis.Limit{Item: 1 << 20, Total: 8 << 20}); err != nil {
			return "", err
		}
	}
	return strings.Join(reply, " "), nil
}

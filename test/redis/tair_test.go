//go:build system

package redis

import (
	"bufio"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/resptest"
)

// tairCommands are the commands on keys, strings, collections, transactions and scripts for which tair's suite has
// cases. The name of a case begins with its command.
var tairCommands = strings.Fields(`
	copy del dump exists expire expireat expiretime keys move persist pexpire pexpireat pexpiretime pttl
	randomkey rename renamenx restore scan sort touch ttl type unlink
	append decr decrby get getdel getex getrange getset incr incrby incrbyfloat lcs mget mset msetnx
	psetex set setex setnx setrange strlen substr bitcount bitpos getbit setbit
	hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hrandfield hscan hset hsetnx hstrlen hvals
	lindex linsert llen lmpop lpop lpos lpush lpushx lrange lrem lset ltrim rpop rpush rpushx
	sadd scard sdiff sinter sintercard sismember smembers smismember spop srandmember srem sscan sunion
	zadd zcard zcount zdiff zincrby zinter zintercard zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange
	zrangebylex zrangebyscore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex
	zrevrangebyscore zrevrank zscan zscore zunion
	dbsize flushall flushdb discard exec multi unwatch watch eval eval_ro evalsha evalsha_ro script`)

// tairCase is an element of the suite's cts.json. Result has the reply to each command.
type tairCase struct {
	Name, Tags string
	Command    []string
	Result     []any
}

func TestTairsCompatibilitySuite(t *testing.T) {
	source := os.Getenv("TAIR_SUITE")
	if source == "" {
		t.Skip("TAIR_SUITE does not name the directory of tair's compatibility-test-suite-for-redis")
	}
	text, err := os.ReadFile(filepath.Join(source, "cts.json"))
	cluster.Must(t, err)
	var cases []tairCase
	cluster.Must(t, json.Unmarshal(text, &cases))
	skipped := readSkipped(t, "testdata/skipped-tair.txt")
	nodes := cluster.New(t, cluster.Options{Nodes: 3})
	nodes.Start()
	ran := 0
	for _, c := range cases {
		command, _, _ := strings.Cut(c.Name, " ")
		if c.Tags == "cluster" || !slices.Contains(tairCommands, command) || slices.Contains(skipped, c.Name) {
			continue
		}
		ran++
		t.Run(c.Name, func(t *testing.T) { c.run(t, nodes.Node(ran%3).Port) })
	}
	if t.Logf("%d cases ran", ran); ran < 200 {
		t.Error("want 200 at least")
	}
}

func (c tairCase) run(t *testing.T, port int) {
	conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	cluster.Must(t, err)
	defer conn.Close()
	cluster.Must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	replies, want := bufio.NewReader(conn), append([]any{"OK"}, c.Result...)
	for i, command := range append([]string{"flushall"}, c.Command...) {
		_, err := conn.Write(redis.AppendCommand(nil, splitWords(command)...))
		cluster.Must(t, err)
		r, err := resptest.Read(replies)
		cluster.Must(t, err)
		if got := jsonValue(t, r); !cmp.Equal(got, want[i]) {
			t.Fatalf("%s: got %#v, want %#v", command, got, want[i])
		}
	}
}

// splitWords splits a command at the spaces that are not between double quotes.
func splitWords(command string) (words []string) {
	for i, part := range strings.Split(command, `"`) {
		if i%2 == 1 {
			words = append(words, part)
		} else {
			words = append(words, strings.Fields(part)...)
		}
	}
	return words
}

// jsonValue converts a reply to the form that package json decodes from a case. An error keeps its
// leading "-".
func jsonValue(t *testing.T, r resptest.Reply) any {
	switch {
	case r.Null:
		return nil
	case r.Kind == '-':
		return "-" + r.Text
	case r.Kind == ':':
		n, err := strconv.ParseInt(r.Text, 10, 64)
		cluster.Must(t, err)
		return float64(n)
	case r.Items == nil:
		return r.Text
	}
	elements := make([]any, len(r.Items))
	for i, item := range r.Items {
		elements[i] = jsonValue(t, item)
	}
	return elements
}

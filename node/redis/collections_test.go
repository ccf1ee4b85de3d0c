package redis

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/wire"
	"github.com/protocol7/snakes/replication"
)

// record returns the current record of a key.
func (c *cluster) record(key string) replication.Record {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current(key)
}

// write stores a value as an HTTP client would.
func (c *cluster) write(t *testing.T, key, contentType, value string) {
	t.Helper()
	if _, err := c.put(replication.Record{Key: key, ContentType: contentType, Value: []byte(value)}); err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) wantRecord(t *testing.T, key, contentType, value string) {
	t.Helper()
	if r := c.record(key); r.ContentType != contentType || string(r.Value) != value {
		t.Errorf("%s: got %s as %q, want %s as %q", key, r.Value, r.ContentType, value, contentType)
	}
}

func TestCollectionsAreStoredAsJSON(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want(`hset h name ann raw "\xff"`, "2", "sadd s b a", "2", "zadd z inf a 1.5 b", "2", "rpush l a a", "2")
	client.want("expire h 100000", "1")
	client.want("hincrby h n 1", "1", "persist h", "1")
	c.wantRecord(t, "h", "application/json; redis=hash", `{"name":"ann","raw":"base64:/w==","n":"1"}`)
	c.wantRecord(t, "s", "application/json; redis=set", `["b","a"]`)
	c.wantRecord(t, "z", "application/json; redis=zset", `{"b":1.5,"a":"inf"}`)
	c.wantRecord(t, "l", "application/json; redis=list", `["a","a"]`)
	client.want("scan 0 type HASH", `["0" ["h"]]`, "scan 0 type string", `["0" []]`, "scan 0 type stream", `["0" []]`)

	client.want("set s x keepttl", "OK", "lpop l 2", `["a" "a"]`, "exists l", "0")
	c.wantRecord(t, "s", wire.PlainText, "x")
	client.want("set s y", "OK", "del s", "1", "sadd s a", "1") // one blind write
	c.wantRecord(t, "s", "application/json; redis=set", `["a"]`)
}

func TestCollectionsWrittenOverHTTP(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.write(t, "h", "application/json;charset=UTF-8;redis=hash", "{\n  \"n\": 1,\n  \"n\": 2\n}\n")
	client.want("hlen h", "1", "hincrby h n 1", "3")
	c.wantRecord(t, "h", "application/json; redis=hash", `{"n":"3"}`)

	c.write(t, "empty", "application/json; redis=list", "[]")
	client.want("type empty", "list", "llen empty", "0", "lpop empty", "nil", "rpoplpush empty empty", "nil", "rpush empty a", "1")

	for _, repair := range []string{"del bad", `set bad "" xx`} {
		c.write(t, "bad", "application/json; redis=set", "")
		const problem = "-WRONGTYPE the key holds invalid JSON for a Redis set at byte 1: expected '['. Replace or delete the key."
		client.want("smembers bad", problem, "sadd bad a", problem, "type bad", "set", repair, "...", "strlen bad", "0")
	}
}

func TestCollectionSizeLimit(t *testing.T) {
	c := newCluster()
	n := c.start(t, func(c *Config) { c.MaxValue = int64(len(`["aa","bb"]`)) })
	client := n.dial()
	client.want("sadd s aa bb", "2", "sadd s c", "-TOOLARGE the set would exceed the maximum value size of 11 bytes...", "sadd s aa", "0")
	client.want("rpush l a b c", "-TOOLARGE...", "exists l", "0")
	client.want("multi", "OK", "srem s aa", "QUEUED", "sadd s ccc", "QUEUED", "sadd s cc", "QUEUED", "exec", "[1 -TOOLARGE...")
	c.wantRecord(t, "s", "application/json; redis=set", `["bb","cc"]`)

	c.write(t, "large", "application/json; redis=list", `["a","b","c","d","e"]`)
	client.want("lpop large", `"a"`, "lset large 0 x", "OK", "lset large 0 xx", "-TOOLARGE...")
	if got := n.rejections.Recent(); len(got) != 3 {
		t.Errorf("got the rejections %v, want those of SADD, RPUSH and LSET", got)
	}
}

func TestFailedScriptLeavesTheMembersUnchanged(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want(
		"hset h a 1", "1",
		`eval "redis.call('hset', KEYS[1], 'a', 2, 'b', 2) error('stop')" 1 h`, "-ERR...",
		"hgetall h", `["a" "1"]`,
	)
}

// retrying runs each update twice on the current record, as the coordinator does after a conflict.
type retrying struct{ *cluster }

func (c retrying) Update(
	ctx context.Context, key string, level replication.Level, change func(replication.Record) (replication.Record, bool),
) (replication.Receipt, error) {
	return c.cluster.Update(ctx, key, level, func(current replication.Record) (replication.Record, bool) {
		change(current)
		return change(current)
	})
}

func TestRandomPopRepliesWithWhatItRemoved(t *testing.T) {
	c := newCluster()
	client := c.start(t, func(config *Config) { config.Coordinator = retrying{c} }).dial()
	client.want("sadd s a b c d e f g h i j k l m n o p", "16")
	for range 16 {
		client.send("spop s")
		client.want("sismember s "+client.reply(), "0")
	}
	client.want("exists s", "0")
}

func TestPipelineOnALargeCollectionIsOneUpdate(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.write(t, "h", "application/json; redis=hash", fmt.Sprintf(`{"large":%q}`, strings.Repeat("x", 500<<10)))
	c.ops = nil
	client.want(slices.Repeat([]string{"hincrby h n 1", "..."}, 50)...)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.ops, []string{"update h"}) {
		t.Errorf("got the operations %q", c.ops)
	}
}

func TestDecodedMembersCountAgainstTheMemoryLimit(t *testing.T) {
	t.Parallel()
	c := newCluster()
	n := c.start(t, nil)
	client := n.dial()
	c.write(t, "l", "application/json; redis=list", "["+strings.Repeat(`"",`, 20_000)+`""]`)
	limit := n.decoding
	taken := limit.Size() - 500<<10 // the rest is enough for the JSON, but not for its members
	if err := limit.Acquire(t.Context(), taken); err != nil {
		t.Fatal(err)
	}
	client.want("type l", "list")
	client.want("lpop l", "-TRYAGAIN...")
	limit.Release(taken)
	client.want("llen l", "20001")
	if err := limit.Acquire(t.Context(), limit.Size()); err != nil {
		t.Errorf("not fully released: %v", err)
	}
}

func TestSmallCommandsCannotCauseUnboundedWork(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want("select 1", "OK", "sadd small "+strings.Repeat("a", 1000), "1")
	client.do("sadd", "large", strings.Repeat("a", 500<<10))
	client.want("sscan large 0 match *"+strings.Repeat("a", 1000)+"b", "-TOOLARGE...", "sscan large 0 match *b", `["0" []]`)
	client.want("srandmember small -100001", "-TOOLARGE...", "readonly", "OK")
	client.want("srandmember small -100000", unserved+"the reply would exceed...") // the cache must not bypass the limit
}

func TestATransactionMayHaveManySmallRepliesAboutALargeValue(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.do("rpush", "l", "a", "b", strings.Repeat("c", 500<<10))
	client.do("set", "s", strings.Repeat("a", 500<<10))
	for _, c := range []struct{ repeated, last, want string }{
		{"lindex l 0", "lpop l", `["a" "a" "a"...`},
		{"expire l 100", "lpop l", "[1 1 1..."},
		{"strlen s", "del s", "[512000 512000..."},
	} {
		client.want("multi", "OK")
		for range 200 {
			client.want(c.repeated, "QUEUED")
		}
		client.want(c.last, "QUEUED", "exec", c.want)
	}
	client.want("llen l", "1", "exists s", "0")
}

func TestAnOversizedReplyDoesNotFailTheRestOfAPipeline(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	const tooLarge = unserved + "the reply would exceed 67108864 bytes; request less data at a time"
	client.send("sadd s "+strings.Repeat("a", 1000), "srandmember s -100000", "sadd s b")
	client.send("scard s")
	for i, want := range []string{":1", tooLarge, ":1", ":2"} {
		if got := client.skip(); got != want {
			t.Errorf("reply %d: got %.80s, want %s", i, got, want)
		}
	}
}

// The replies are those of Valkey 9.1.
func TestScoresAtTheLimitsOfFloatingPoint(t *testing.T) {
	newCluster().start(t, nil).dial().want(
		"zadd a 5 m", "1",
		"zadd b inf m 1 n", "2",
		"zcount a 1e-999 6", "1",
		"zinter 2 a b weights 1 0 withscores", `["m" "0"]`,
		"zinter 2 a b weights 1 0 aggregate min withscores", `["m" "5"]`,
		"zinter 2 a b weights -1 0 aggregate max withscores", `["m" "-5"]`,
		"zunion 2 a b weights 1 0 withscores", `["n" "0" "m" "5"]`,
	)
}

// The replies are those of Valkey 9.1. The order of the inputs decides a tie between 0 and -0, and how
// a sum is rounded.
func TestScoresAreAggregatedFromTheSmallestInput(t *testing.T) {
	newCluster().start(t, nil).dial().want(
		"zadd small 0 m", "1",
		"zadd large 0 m 1 n", "2",
		"zunion 1 small weights -1 withscores", `["m" "-0"]`,
		"zinter 2 small large weights -1 1 aggregate max withscores", `["m" "-0"]`,
		"zinter 2 large small weights 1 -1 aggregate max withscores", `["m" "-0"]`,
		"zunion 2 large small weights -1 1 aggregate min withscores", `["n" "-1" "m" "0"]`,
		"zadd x 0.1 m 1 n 1 o", "3",
		"zadd y 0.2 m 1 n", "2",
		"zadd z 0.3 m", "1",
		"zinter 3 x y z withscores", `["m" "0.6"]`,
	)
}

func TestStoreCommandsTurnNegativeZeroIntoZero(t *testing.T) {
	newCluster().start(t, nil).dial().want(
		"zadd z -1 m", "1",
		"zunionstore z 1 z weights 0", "1",
		"zscore z m", `"0"`,
		"zinterstore z 1 z weights -1", "1",
		"zscore z m", `"0"`,
	)
}

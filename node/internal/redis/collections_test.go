package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/wire"
)

func TestCollectionsAreStoredAsJSON(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want(`hset h name ann raw "\xff"`, "2", "sadd s b a", "2", "zadd z inf a 1.5 b", "2", "rpush l a a", "2")
	client.want("expire h 100000", "1")
	client.want("hincrby h n 1", "1", "persist h", "1")
	c.wantRecord("h", "application/json; redis=hash", `{"name":"ann","raw":"base64:/w==","n":"1"}`)
	c.wantRecord("s", "application/json; redis=set", `["b","a"]`)
	c.wantRecord("z", "application/json; redis=zset", `{"b":1.5,"a":"inf"}`)
	c.wantRecord("l", "application/json; redis=list", `["a","a"]`)
	client.want("scan 0 type HASH", `["0" ["h"]]`, "scan 0 type string", `["0" []]`, "scan 0 type stream", `["0" []]`)

	client.want("set s x keepttl", "OK", "lpop l 2", `["a" "a"]`, "exists l", "0")
	c.wantRecord("s", wire.PlainText, "x")
	client.want("set s y", "OK", "del s", "1", "sadd s a", "1")
	c.wantRecord("s", "application/json; redis=set", `["a"]`)
}

func TestCollectionsWrittenOverHTTP(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.write("h", "application/json;charset=UTF-8;redis=hash", "{\n  \"n\": 1,\n  \"n\": 2\n}\n")
	client.want("hlen h", "1", "hincrby h n 1", "3")
	c.wantRecord("h", "application/json; redis=hash", `{"n":"3"}`)

	c.write("empty", "application/json; redis=list", "[]")
	client.want("type empty", "list", "llen empty", "0", "lpop empty", "nil", "rpoplpush empty empty", "nil", "rpush empty a", "1")

	for _, repair := range []string{"del bad", `set bad "" xx`} {
		c.write("bad", "application/json; redis=set", "")
		const problem = "-WRONGTYPE the key holds invalid JSON for a Redis set at byte 1: expected '['. Replace or delete the key."
		client.want("smembers bad", problem, "sadd bad a", problem, "type bad", "set", repair, "...", "strlen bad", "0")
	}
}

func TestTheValueSizeLimitsMembersButNotCollections(t *testing.T) {
	n := newCluster().start(t, func(c *Config) { c.MaxValue = 100 << 10 })
	client := n.dial()
	member := strings.Repeat("m", 60<<10)
	client.want("rpush l "+member, "1", "rpush l "+member, "2", "setrange s 102399 x", "102400")
	client.want(`eval "redis.call('rpush', 'l', 'a') redis.call('rpush', 'l', redis.call('get', 's') .. 'x')" 0`, "-TOOLARGE...")
	client.want("llen l", "2")
}

func TestRandomPopRepliesWithWhatItRemoved(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want("sadd s a b c d e f g h i j k l m n o p", "16")
	for range 16 {
		client.send("spop s")
		client.want("sismember s "+client.reply(), "0")
	}
	client.want("exists s", "0")
}

func TestAPipelineOnALargeCollectionSharesItsCommit(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.write("h", "application/json; redis=hash", fmt.Sprintf(`{"large":%q}`, strings.Repeat("x", 500<<10)))
	got := c.countCommits(func() { client.want(slices.Repeat([]string{"hincrby h n 1", "..."}, 50)...) })
	if got > 10 { // maintenance commits too
		t.Errorf("got %d commits", got)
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

package redis

import (
	"slices"
	"strings"
	"testing"
)

func TestScriptsUseAnyKeysInTheOrderOfTheirPipeline(t *testing.T) {
	newCluster().start(t, nil).dial().want(
		`eval "return redis.call('incrby', KEYS[1], KEYS[2])" 2 count 5`, "5",
		`eval "return redis.call('incrby', ARGV[1], 2)" 0 count`, "7",
		"incr count", "8",
		`eval "return redis.call('incr', ARGV[1])" 1 unused count`, "9",
		`eval "redis.call('incr', 'count') return redis.call('incr', 'other')" 0`, "1",
		`eval_ro "return redis.call('get', KEYS[2])" 2 unused count`, `"10"`,
		"copy other c", "1", "incr c", "2",
		`eval "redis.call('rename', 'c', 'd') return redis.call('scan', 0)" 0`, `["0" ["count" "d" "other"]]`,
		`eval_ro "redis.call('mget', 'a', 'b') return redis.call('del', 'a')" 0`, "-ERR Write commands are not allowed...",
		`eval "redis.call('dbsize') return redis.call('select', 1)" 0`, "-UNSUPPORTED...",
		"rpush l x", "1", `eval "return redis.call('rpoplpush', 'l', 'm')" 0`, `"x"`,
		"watch count", "OK", "multi", "OK", `eval "return redis.call('incr', 'other')" 1 count`, "QUEUED", "exec", "[2]",
	)
}

func TestAFailedScriptKeepsItsEarlierWrites(t *testing.T) {
	newCluster().start(t, nil).dial().want(
		"hset h a 1", "1",
		`eval "redis.call('hset', KEYS[1], 'a', 2, 'b', 2) error('stop')" 1 h`, "-ERR...",
		"hgetall h", `["a" "2" "b" "2"]`,
	)
}

func TestScriptThatFailsWithUnsupportedIsUndone(t *testing.T) {
	const expire = "('hexpire', 'h', 1, 'fields', 1, 'f')"
	script := func(end string) string {
		return `eval "redis.call('hset', 'h', 'f', 1) redis.call('publish', 'news', 'written') ` + end + `" 0`
	}
	n := newCluster().start(t, nil)
	client, subscriber := n.dial(), n.dial()
	subscriber.want("subscribe news", `["subscribe" "news" 1]`)
	for end, reply := range map[string]string{
		"redis.call" + expire:                   "-UNSUPPORTED unknown command 'hexpire'...",
		"return redis.pcall" + expire:           "-UNSUPPORTED unknown command 'hexpire'...",
		"error(redis.pcall" + expire + ".err)":  unserved + "user_script:1: UNSUPPORTED...",
		"redis.call('flushdb')":                 "-UNSUPPORTED FLUSHDB...",
		"redis.call('delex', 'k', 'ifdeq', 12)": "-UNSUPPORTED DELEX...",
	} {
		client.want("set before 1", "OK", script(end), reply, "del before h", "1")
		client.want("multi", "OK", "set a 1", "QUEUED", script(end), "QUEUED", "exec", reply, "exists a h", "0")
	}
	client.want("publish news last", "1")
	subscriber.wantReplies(`["message" "news" "last"]`)

	// A script can fall back to other commands, and its own errors undo nothing.
	for end, reply := range map[string]string{
		"if redis.pcall" + expire + ".err then return redis.call('expire', 'h', 9) end": "1",
		"redis.pcall" + expire + " error('stop')":                                       "-ERR user_script:1: stop...",
		"return redis.error_reply('UNSUPPORTED currency')":                              "-UNSUPPORTED currency",
	} {
		client.want(script(end), reply, "del h", "1")
	}
	client.want("hset h f 1", "1", "hexpire h 1 fields 1 f", "-UNSUPPORTED...", "del h", "1")
}

func TestCommandsCannotReachAnotherDatabase(t *testing.T) {
	newCluster().start(t, nil).dial().want(
		"set a 1", "OK", "copy a b db 0", "1", "copy a a db 0", "-ERR source and destination...",
		"copy a a db 2", "-CROSSSLOT...", "move a 2", "-UNSUPPORTED...", "swapdb 0 2", "-UNSUPPORTED...",
		"multi", "OK", "select 2", "QUEUED", "set a 2", "QUEUED", "exec", "-CROSSSLOT...",
		"select 2", "OK", "dbsize", "0",
	)
}

// The replies of a script's calls are not sent, so together they may exceed the limit for replies.
func TestLongScriptHoldsNoReplyMemory(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want("setrange big 1000000 x", "1000001")
	copies := slices.Repeat([]string{"redis.call('copy', 'big', 'copy', 'replace')"}, 80)
	client.want(`eval "`+strings.Join(copies, " ")+` return 1" 0`, "1")
}

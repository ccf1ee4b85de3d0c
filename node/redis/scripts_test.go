package redis

import "testing"

func TestScriptIsBoundToTheFirstKeyThatItUses(t *testing.T) {
	newCluster().start(t, nil).dial().want(
		`eval "return redis.call('incrby', KEYS[1], KEYS[2])" 2 count 5`, "5",
		`eval "return redis.call('incrby', ARGV[1], 2)" 0 count`, "7",
		// The pipeline stays in order, although KEYS names another key.
		"incr count", "8",
		`eval "return redis.call('incr', ARGV[1])" 1 unused count`, "9",
		"incr count", "10",
		`eval_ro "return redis.call('get', KEYS[2])" 2 unused count`, `"10"`,
		`eval "redis.call('incr', KEYS[1]) redis.pcall('incr', KEYS[2])" 2 count other`, "-CROSSSLOT...",
		`eval "redis.call('incr', 'count') redis.call('incr', 'other')" 0`, "-CROSSSLOT...",
		"mget count other unused", `["10" nil nil]`,

		"watch count", "OK",
		"multi", "OK", `eval "return redis.call('incr', 'count')" 1 other`, "QUEUED", "exec", "[11]",
		"watch count", "OK",
		"multi", "OK", `eval "return redis.call('incr', 'other')" 1 count`, "QUEUED", "exec", "-CROSSSLOT...",
	)
}

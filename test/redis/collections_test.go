//go:build e2e

package redis

import (
	"maps"
	"slices"
	"strings"
)

// These templates have the format of commandSyntax. <same> repeats the first key. Random commands get counts
// for which the result is not random.
var (
	hashSyntax = []string{
		"HSET|HSET|HMSET|HSETNX <key> <member> <value>", "HSET|HMSET <key> <member> <value> <member> <integer> <member> <value>",
		"HGET|HEXISTS|HSTRLEN <key> <member>", "HMGET|HDEL <key> <member> <member>|_ <member>|_",
		"HGETALL|HKEYS|HVALS|HLEN <key>", "HGETDEL <key> FIELDS 2|2|2|1|0|x <member> <member>",
		"HINCRBY <key> <member> <integer>", "HINCRBYFLOAT <key> <member> <fieldFloat>",
		"HRANDFIELD <key> <all> WITHVALUES|WITHSCORES|_", "HSCAN <key> 0|0|0|x <scanOption> <scanOption>",
	}
	setSyntax = []string{
		"SADD <key> <member> <member>|_ <member>|_", "SADD <key> <index> <index>",
		"SREM|SMISMEMBER <key> <member> <member>|_", "SISMEMBER <key> <member>", "SMEMBERS|SCARD <key>",
		"SRANDMEMBER|SRANDMEMBER|SPOP <key> <all>", "SSCAN <key> 0|0|0|x <scanOption> <scanOption>",
		"SUNION|SINTER|SDIFF <key> <key>|_ <key>|_", "SINTERCARD 2|2|2|1|0|9|x <key> <key> <countLimit>",
		"SMOVE <key> <same> <member>",
	}
	sortedSetSyntax = []string{
		"ZADD <key> <score> <member> <score> <member>", "ZADD <key> 1|2|3 <member> 1|2|3 <member> 1|2|3 <member>",
		"ZADD <key> NX|XX|_ GT|LT|_ CH|_ INCR|_ <score> <member>", "ZADD <key> NX|XX|GT|LT CH|GT|_ <score> <member> <score> <member>",
		"ZINCRBY <key> <score> <member>", "ZSCORE <key> <member>", "ZMSCORE|ZREM <key> <member> <member>|_", "ZCARD <key>",
		"ZRANK|ZREVRANK <key> <member> WITHSCORE|X|_|_", "ZCOUNT|ZCOUNT|ZREMRANGEBYSCORE <key> <scoreBound> <scoreBound>",
		"ZRANGE|ZREVRANGE <key> <index> <index> WITHSCORES|_ REV|_|_|<limit>", "ZREMRANGEBYRANK <key> <index> <index>",
		"ZRANGE <key> <scoreBound> <scoreBound> BYSCORE REV|_ <limit>|_ WITHSCORES|_",
		"ZRANGEBYSCORE|ZREVRANGEBYSCORE <key> <scoreBound> <scoreBound> WITHSCORES|_ <limit>|_",
		"ZPOPMIN|ZPOPMAX <key> <count>|_", "ZMPOP 1|1|1|0|x <key> MIN|MAX|MIN|MAX|X <popCount>",
		"ZRANDMEMBER <key> <all> WITHSCORES|WITHVALUES|_", "ZSCAN <key> 0|0|0|x <scanOption> <scanOption>",
		"ZUNION|ZINTER 2 <key> <key> <weights>|_ <aggregate>|_ WITHSCORES|_", "ZDIFF 2 <key> <key> WITHSCORES|_",
		"ZINTERCARD 2 <key> <key> <countLimit>",
	}
	// Ranges of names are defined only if all scores are equal.
	lexSyntax = []string{
		"ZADD <key> 0 <member> 0 <member> 0 <member>", "ZLEXCOUNT|ZLEXCOUNT|ZREMRANGEBYLEX <key> <lexBound> <lexBound>",
		"ZRANGEBYLEX|ZREVRANGEBYLEX <key> <lexBound> <lexBound> <limit>|_",
		"ZRANGE <key> <lexBound> <lexBound> BYLEX REV|_ <limit>|_ WITHSCORES|_|_|_",
	}
	listSyntax = []string{
		"LPUSH|RPUSH <key> <member> <member> <member>|_", "LPUSH|RPUSH|LPUSHX|RPUSHX <key> <member> <member>|_",
		"LPOP|RPOP <key> <count>|_", "LMPOP 1|1|1|0|x <key> LEFT|RIGHT|LEFT|RIGHT|X <popCount>", "LLEN <key>",
		"LRANGE|LRANGE|LTRIM <key> <index> <index>", "LINDEX <key> <index>", "LSET|LREM <key> <index> <member>",
		"LINSERT <key> BEFORE|AFTER|X <member> <member>", "LPOS <key> <member> <search>|_ <search>|_",
		"LMOVE <key> <same> LEFT|RIGHT LEFT|RIGHT|X", "RPOPLPUSH <key> <same>",
	}
	keySyntax = []string{
		"DEL|TYPE|EXISTS|PERSIST <key>", "DEL <key> <key>", "PEXPIREAT <key> <unixMilliseconds>", "RENAME|RENAMENX <key> <key>",
	}
	storeSyntax = []string{
		"SUNIONSTORE|SINTERSTORE|SDIFFSTORE <key> <key> <key>|_", "COPY <key> <key> REPLACE|REPLACE|_|X",
		"ZUNIONSTORE|ZINTERSTORE <key> 2 <key> <key> <weights>|_ <aggregate>|_ _|_|_|_|WITHSCORES",
		"ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE <key> 1|1|2|0|x <key> <key>|_", "ZDIFFSTORE <key> 2 <key> <key>",
		"ZRANGESTORE <key> <key> <index> <index> REV|_|_|WITHSCORES|<limit>",
		"ZRANGESTORE <key> <key> <scoreBound> <scoreBound> BYSCORE REV|_ <limit>|_", "COPY <key> <key> DB -1|x",
	}
	lexStoreSyntax = []string{"ZRANGESTORE <key> <key> <lexBound> <lexBound> BYLEX REV|_ <limit>|_"}
	moveSyntax     = []string{
		"SMOVE <key> <key> <member>", "RPOPLPUSH <key> <key>", "LMOVE <key> <key> LEFT|RIGHT LEFT|RIGHT|X",
		"LMPOP 2 <key> <key> LEFT|RIGHT <popCount>", "ZMPOP 2 <key> <key> MIN|MAX <popCount>",
		"MSETNX|MSET <key> 1 <key> 2", "MGET|EXISTS <key> <key>", "DBSIZE", "INCR <key>",
	}
	// fillSyntax gives the commands on several keys something to work on.
	fillSyntax = []string{
		"SADD <key> <member> <member> <member>", "SADD <key> <member> <member>", "RPUSH <key> <member> <member>",
		"ZADD <key> 1|2|3 <member> 1|2|3 <member> <score> <member>", "ZADD <key> 1|2|3 <member> 1|2|3 <member>",
		"DEL <key>", "DEL <key> <key>", "PEXPIREAT <key> <unixMilliseconds>", "ZRANGE <key> 0 -1 WITHSCORES", "SCARD <key>",
	}
	// allSyntax mixes the types, which mostly compares the errors for the wrong type.
	allSyntax = slices.Concat(commandSyntax, hashSyntax, setSyntax, sortedSetSyntax, listSyntax, keySyntax, keySyntax, keySyntax)
)

func init() {
	maps.Copy(argumentSyntax, map[string][]string{
		"scanOption": {"_", "_", "MATCH a*|*|?|[bc]", "COUNT 1|100|0|x", "NOVALUES|NOSCORES|X"},
		"limit":      {"LIMIT 0|0|1|2|9|-1 1|2|9|-1|0|x"},
		"countLimit": {"_", "LIMIT 0|1|5|-1|x"},
		"popCount":   {"_", "COUNT <count>"},
		"weights":    {"WEIGHTS 1|2|-1|0.5|0 1|3|-0.25|0"},
		"aggregate":  {"AGGREGATE SUM|MIN|MAX"},
		"search":     {"RANK 1|2|-1|-2|0|x|-9223372036854775808", "COUNT <count>", "MAXLEN <count>"},
	})
	maps.Copy(argumentValues, map[string][]string{
		"member":     {"a", "a", "b", "b", "c", "ab", "", "1", "é\"\\\n", "\xff\x00", "base64:YQ=="},
		"count":      {"0", "1", "1", "2", "3", "100", "-1", "x"},
		"all":        {"0", "100", "100", "9223372036854775807", "-9223372036854775808", "x"},
		"fieldFloat": {"1", "-1", "0.5", "-0.25", "1e3", "inf", "x", ""},
		"score": {
			"0", "-0", "1", "1", "2", "-1", "1.5", "0.1", "-0.25", "+3", "1e3", "1e30", "1.5e-9", "1700000000.123456",
			"9007199254740993", "inf", "-inf", "+Infinity", "nan", "1e999", "", " 1", "x",
		},
		"scoreBound": {"-inf", "-inf", "+inf", "+inf", "0", "1", "(1", "2", "(2", "(3", "1.5", "(-inf", "(inf", "1e999", "1e-999", "nan", "x"},
		"lexBound":   {"-", "-", "+", "+", "[a", "(a", "[b", "(b", "[c", "[", "(", "[\xff", "a", "", "+a"},
	})
}

// isUnordered reports whether Redis leaves the order of the elements in the reply unspecified.
func isUnordered(r request) bool {
	return slices.Contains([]string{
		"KEYS", "SMEMBERS", "SSCAN", "SPOP", "SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER", "SUNION", "SINTER", "SDIFF",
	}, strings.ToUpper(r[0]))
}

// readCollection returns the commands that read a key if it holds a collection.
func readCollection(key string) []request {
	return []request{
		{"TYPE", key}, {"HGETALL", key}, {"SMEMBERS", key}, {"ZRANGE", key, "0", "-1", "WITHSCORES"}, {"LRANGE", key, "0", "-1"},
	}
}

// using returns a workload that sends commands from the given templates, alone and in pipelines,
// transactions and scripts.
func using(syntax ...[]string) func(*generator) []request {
	templates := slices.Concat(syntax...)
	return func(g *generator) []request {
		if g.syntax = templates; g.oneIn(8) {
			return g.pipeline()
		}
		return []request{g.command()}
	}
}

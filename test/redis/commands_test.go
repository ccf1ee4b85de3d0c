//go:build e2e

package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// generator produces random requests. It avoids the cases listed in testdata/differences.txt.
type generator struct {
	*rand.Rand
	// expiries counts the expiry times generated so far.
	expiries int64
	// syntax holds the templates of the commands to generate.
	syntax []string
}

var keys = []string{"a", "b", "user:1", "sp ace/é%20\x01"}

// commandSyntax has a template for each form of a command. A word in capitals is a keyword,
// <name> is an argument of that kind, and a|b is a choice in which _ stands for nothing.
var commandSyntax = []string{
	"GET <key>", "GETDEL <key>", "STRLEN <key>", "TYPE <key>", "PERSIST <key>",
	"SET <key> <value>", "SET <key> <integer>", "SET <key> <value> <expiry>",
	"SET <key> <value> NX|XX|_ GET|_ <expiry>|KEEPTTL|_",
	"SET <key> <value> IFEQ <value> GET|_",
	"SET <key> <value> NX|XX|GET|KEEPTTL|<expiry> NX|XX|GET|KEEPTTL|PERSIST|<expiry>",
	"SETNX|GETSET|APPEND|DELIFEQ <key> <value>",
	"SETEX <key> <seconds> <value>", "PSETEX <key> <milliseconds> <value>",
	"GETEX <key> <expiry>|PERSIST|_ PERSIST|_|_|_",
	"GETRANGE|SUBSTR <key> <index> <index>", "SETRANGE <key> <index> <value>",
	"INCR|DECR <key>", "INCRBY|DECRBY <key> <integer>", "INCRBYFLOAT <key> <float>",
	"GETBIT <key> <index>", "SETBIT <key> <index> 0|1|1|2",
	"BITCOUNT <key> <index>|_", "BITCOUNT <key> <index> <index> BIT|BYTE|X|_",
	"BITPOS <key> 0|1|2 <index>|_", "BITPOS <key> 0|1 <index> <index> BIT|BYTE|X|_",
	"BITFIELD <key> <bitOperation> <bitOperation>|_ <bitOperation>|_", "BITFIELD <key> <bitOperation>|_",
	"BITFIELD_RO <key> GET <field> <bitOperation>|_|_",
	"EXPIRE <key> <seconds> <condition>", "PEXPIRE <key> <milliseconds> <condition>",
	"EXPIREAT <key> <unixSeconds> <condition>", "PEXPIREAT <key> <unixMilliseconds> <condition>",
	"TTL|PTTL|EXPIRETIME|PEXPIRETIME <key>",
	"DEL|UNLINK|EXISTS|TOUCH|MGET <key> <key>|_ <key>|_",
	"MSET <key> <value> <key> <value>", "MSETNX <key> <value>",
	"PING <value>|_", "ECHO <value>",
}

// argumentSyntax has the templates of compound arguments.
var argumentSyntax = map[string][]string{
	"expiry": {"EX <seconds>", "PX <milliseconds>", "EXAT <unixSeconds>", "PXAT <unixMilliseconds>"},
	"bitOperation": {
		"GET <field>", "SET <field> <fieldValue>", "INCRBY <field> <integer>",
		"OVERFLOW WRAP|SAT|SAT|FAIL|FAIL|X INCRBY <field> <integer>",
		"OVERFLOW SAT|FAIL SET <field> <fieldValue>",
	},
	"field":     {"<fieldType> <fieldOffset>"},
	"condition": {"_", "NX|XX|GT|LT", "NX|XX|GT|LT NX|XX|GT|LT|X"},
}

// argumentValues has the values of simple arguments, including edge cases and invalid values.
var argumentValues = map[string][]string{
	"value": {"", "x", "hello world", "0", "1", "-1", "10", "3.5", "007", " 1", "\xff\x00\r\n", "9223372036854775807"},
	"integer": {
		"0", "1", "2", "-1", "-7", "100", "127", "-128", "255", "65536", "9223372036854775807",
		"-9223372036854775808", "9223372036854775808", "1.0", "+1", "-0", "", "x",
	},
	"index":       {"0", "0", "1", "2", "3", "7", "8", "15", "40", "300", "-1", "-1", "-2", "-9", "-100", "x", "01"},
	"fieldType":   {"u1", "i1", "u4", "i5", "u8", "i8", "u8", "i8", "u16", "i32", "u63", "i63", "i64", "i64", "u64", "i0", "x8"},
	"fieldValue":  {"0", "1", "-1", "15", "127", "128", "-129", "65536", "9223372036854775807", "-4611686018427387904", "x"},
	"fieldOffset": {"0", "0", "0", "1", "7", "8", "13", "100", "#0", "#1", "#3", "-1", "#x"},
	// These sums are exact in binary, so the results do not depend on the size of C's long double.
	"float": {"1", "-1", "0.5", "-0.25", "1e3", "1.", ".5", "+2", "0", "-0", "inf", "nan", "x", "", " 1", "1e"},
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

// oneIn returns true once in n calls on average.
func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// expand instantiates a template with keys from the given list.
func (g *generator) expand(template string, keys []string) (r request) {
	for word := range strings.FieldsSeq(template) {
		word = g.pick(strings.Split(word, "|")...)
		kind, isArgument := strings.CutPrefix(strings.TrimSuffix(word, ">"), "<")
		switch {
		case word == "_":
		case !isArgument && g.oneIn(4):
			r = append(r, strings.ToLower(word))
		case !isArgument:
			r = append(r, word)
		case kind == "key":
			r = append(r, g.pick(keys...))
		case kind == "same":
			r = append(r, r[1])
		case argumentSyntax[kind] != nil:
			r = append(r, g.expand(g.pick(argumentSyntax[kind]...), keys)...)
		case argumentValues[kind] != nil:
			r = append(r, g.pick(argumentValues[kind]...))
		default:
			r = append(r, g.expiry(kind))
		}
	}
	return r
}

// No result may depend on when a request is executed. A generated expiry time is therefore either in
// the past, or decades away and at least expirySpacing from all others. Replies that contain such a
// time may differ by up to expiryTolerance.
const (
	expirySpacing   = 3 * time.Hour
	expiryTolerance = time.Hour
	minTTL          = 20 * 365 * 24 * time.Hour
)

// expiry returns an argument of the kind seconds, milliseconds, unixSeconds or unixMilliseconds.
func (g *generator) expiry(kind string) string {
	if g.oneIn(6) {
		return g.pick("0", "-1", "x", "1.5", "-9223372036854775808")
	}
	// Multiplying by a number that is coprime to the modulus shuffles the sequence without repeats.
	g.expiries++
	ttl := minTTL + time.Duration(g.expiries*7919%100_003)*expirySpacing
	year2200 := time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)
	if strings.HasPrefix(kind, "unix") && g.oneIn(6) {
		return "1000" // in 1970
	}
	n, ok := map[string]int64{
		"seconds": int64(ttl / time.Second), "milliseconds": ttl.Milliseconds(),
		"unixSeconds": year2200.Add(ttl).Unix(), "unixMilliseconds": year2200.Add(ttl).UnixMilli(),
	}[kind]
	if !ok {
		panic("unknown kind of argument: " + kind)
	}
	return strconv.FormatInt(n, 10)
}

// readsExpiry reports whether the reply to a request is a TTL or an expiry time.
func readsExpiry(r request) bool {
	return slices.Contains([]string{"TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME"}, strings.ToUpper(r[0]))
}

// isSameExpiry reports whether two replies are the same TTL or expiry time, read at different moments.
func isSameExpiry(r request, got, want reply) bool {
	a, errA := strconv.ParseInt(got.Text, 10, 64)
	b, errB := strconv.ParseInt(want.Text, 10, 64)
	unit := time.Second
	if r[0][0]|0x20 == 'p' {
		unit = time.Millisecond
	}
	return readsExpiry(r) && got.Kind == want.Kind && errA == nil && errB == nil &&
		min(a, b) > 0 && max(a-b, b-a) < int64(expiryTolerance/unit)
}

// commandOn returns a command on the given keys. A few commands have a missing or extra argument.
func (g *generator) commandOn(keys []string) request {
	r := g.expand(g.pick(g.syntax...), keys)
	if g.oneIn(25) && !isUnordered(r) { // without its count, the reply of SPOP is random
		return r[:max(len(r)-1, 1)]
	}
	if g.oneIn(25) {
		return append(r, g.pick(keys...))
	}
	return r
}

func (g *generator) command() request { return g.commandOn(keys) }

// nestedCommand returns a command whose reply can be compared exactly inside another reply.
func (g *generator) nestedCommand(keys []string) request {
	for {
		if r := g.commandOn(keys); !readsExpiry(r) && !isUnordered(r) {
			return r
		}
	}
}

func (g *generator) pipeline() (pipeline []request) {
	for range 2 + g.IntN(20) {
		switch g.IntN(20) {
		case 0:
			pipeline = append(pipeline, g.transaction()...)
		case 1:
			pipeline = append(pipeline, g.scriptWithCommands()...)
		case 2:
			pipeline = append(pipeline, g.expand(g.pick("DBSIZE", "KEYS *|a|[ab]|user:?|*e*", "FLUSHDB|DBSIZE"), keys))
		default:
			pipeline = append(pipeline, g.command())
		}
	}
	return pipeline
}

// transaction returns MULTI ... EXEC on any keys, or on one key after WATCH.
func (g *generator) transaction() (pipeline []request) {
	keys := keys
	if g.oneIn(2) {
		keys = []string{g.pick(keys...)}
		pipeline = append(pipeline, request{"WATCH", keys[0]})
		for range g.IntN(3) {
			r := g.commandOn(keys)
			if !slices.ContainsFunc(r, func(arg string) bool { return strings.EqualFold(arg, "FAIL") }) {
				pipeline = append(pipeline, r)
			}
		}
		if g.oneIn(10) {
			pipeline = append(pipeline, request{"UNWATCH"})
		}
	}
	pipeline = append(pipeline, request{"MULTI"})
	for range g.IntN(6) {
		if g.oneIn(10) {
			pipeline = append(pipeline, g.scriptOn(g.pick(keys...)))
		} else {
			pipeline = append(pipeline, g.nestedCommand(keys))
		}
	}
	return append(pipeline, request{g.pick("EXEC", "EXEC", "EXEC", "EXEC", "EXEC", "DISCARD")})
}

func (g *generator) scriptWithCommands() []request { return []request{g.scriptOn(g.pick(keys...))} }

func (g *generator) scriptOnSeveralKeys() []request {
	g.syntax = slices.Concat(storeSyntax, moveSyntax, fillSyntax, fillSyntax)
	return []request{g.scriptOn(keys...)}
}

// scriptOn returns a script that runs commands on the given keys and returns their replies. It catches all
// errors, so that it compares the reply to every command.
func (g *generator) scriptOn(keys ...string) request {
	key := keys[0]
	source := "local out = {}\n" + g.pick("", "", "redis.setresp(3)\n")
	for range 1 + g.IntN(4) {
		var args []string
		r := g.nestedCommand(keys)
		if len(keys) > 1 && g.oneIn(10) {
			r = g.expand("RENAME|RENAMENX <key> <key>", keys)
		}
		isMap := slices.Contains([]string{"HGETALL", "XINFO", "XREAD", "XREADGROUP"}, strings.ToUpper(r[0]))
		if isMap && strings.Contains(source, "setresp") {
			continue // the reply would be a table, whose order Lua does not specify
		}
		for _, arg := range r {
			n, err := strconv.ParseInt(arg, 10, 48)
			switch {
			case arg == key:
				args = append(args, "KEYS[1]")
			case err == nil && strconv.FormatInt(n, 10) == arg && g.oneIn(2):
				args = append(args, arg)
			default:
				args = append(args, luaString(arg))
			}
		}
		call := g.pick("redis.pcall(", "select(2, pcall(redis.call, ")
		call += strings.Join(args, ", ") + strings.Repeat(")", strings.Count(call, "("))
		source += fmt.Sprintf("do local r = %s out[#out + 1] = {type(r), r} end\n", call)
	}
	return request{g.pick("EVAL", "EVAL", "EVAL", "EVAL_RO"), source + "return out", "1", key}
}

// luaString returns a Lua string literal.
func luaString(s string) string {
	literal := []byte{'"'}
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			literal = fmt.Appendf(literal, `\%03d`, c)
		} else {
			literal = append(literal, c)
		}
	}
	return string(literal) + `"`
}

package script

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

// run runs a script with the key k. All keys refer to entry.
func run(t testing.TB, e *Engine, entry *command.Entry, source string, args ...string) resp.Reply {
	t.Helper()
	line := [][]byte{[]byte("eval"), []byte(source), []byte("1"), []byte("k")}
	for _, arg := range args {
		line = append(line, []byte(arg))
	}
	call, reply := e.Parse(context.Background(), line, new(Misses))
	if call == nil {
		return reply
	}
	return runOn(call, entry.MaxValue, func([]byte) *command.Entry { return entry })
}

// Unbounded recursion would overflow the Go stack, which terminates the process.
func TestDeepScripts(t *testing.T) {
	e := New(Config{Time: time.Minute})
	nested := func(before, after string) string { return strings.Repeat(before, 1e4) + after }
	for source, want := range map[string]string{
		"local function f() return 1 + f() end return f()":                      "stack overflow",
		"local function f() return (pcall(f)) end return f()":                   "(integer) 1",
		"local t = {} t.x = t return cjson.encode(t)":                           "excessive nesting",
		"local t = {} t[1] = t return t":                                        "contains itself",
		"return cjson.decode(string.rep('[', 1e5))":                             "too many nested",
		"return string.find(string.rep('a', 1e4), string.rep('a?', 1e4))":       "too complex",
		"return " + nested("not ", "1"):                                         "too many syntax levels",
		"return " + nested("1 + ", "1"):                                         "(integer) 10001",
		"return " + strings.Repeat("1+", 1e5) + "1":                             "stack overflow",
		"return " + nested("2^", "1"):                                           "too many syntax levels",
		"return " + nested("{", "") + strings.Repeat("}", 1e4):                  "too many syntax levels",
		nested("do ", "") + strings.Repeat("end ", 1e4):                         "too many syntax levels",
		"local t = setmetatable({}, {}) getmetatable(t).__index = t return t.x": "loop in gettable",
	} {
		if got := valkeytest.Show(run(t, e, &command.Entry{}, source)); !strings.Contains(got, want) {
			t.Errorf("%.80s: got %s, want %s", source, got, want)
		}
	}
}

// panickingLogger panics on the lines of redis.log, which the interpreter writes.
type panickingLogger struct{ hclog.Logger }

func (panickingLogger) Log(hclog.Level, string, ...any) { panic("in the interpreter") }

func TestAPanicOfTheInterpreterIsLoggedAndCounted(t *testing.T) {
	var log strings.Builder
	panics := 0
	e := New(Config{
		Log:     panickingLogger{hclog.New(&hclog.LoggerOptions{Output: &log, JSONFormat: true})},
		OnPanic: func() { panics++ },
	})
	reply := run(t, e, &command.Entry{}, "redis.call('get', KEYS[1]) redis.log(redis.LOG_WARNING, 'text')")
	if got := valkeytest.Show(reply); !strings.Contains(got, "internal error in the Lua interpreter") {
		t.Errorf("got %s, want an internal error", got)
	}
	var line map[string]string
	err := json.Unmarshal([]byte(log.String()), &line)
	if err != nil || line["@level"] != "error" || !strings.Contains(line["panic"], "in the interpreter") {
		t.Errorf("got the log %s (%v), want one error with the panic", &log, err)
	}
	if panics != 1 {
		t.Errorf("%d panics were counted, want 1", panics)
	}
}

// A transaction runs again after a conflict.
func TestARepeatedRunMakesTheSameChoicesAndLogsOnce(t *testing.T) {
	var log strings.Builder
	e := New(Config{Log: hclog.New(&hclog.LoggerOptions{Output: &log})})
	call, _ := e.Parse(context.Background(), valkeytest.Split(t, `eval "redis.log(redis.LOG_WARNING, 'before')
		if redis.call('incr', 'k') > 1 then redis.log(redis.LOG_WARNING, 'after') end
		return math.random(1e9)" 0`), new(Misses))
	entry := new(command.Entry)
	entryOf := func([]byte) *command.Entry { return entry }
	if first, second := runOn(call, 0, entryOf), runOn(call, 0, entryOf); first.Integer == 0 || first.Integer != second.Integer {
		t.Errorf("got %s and then %s", valkeytest.Show(first), valkeytest.Show(second))
	}
	if strings.Count(log.String(), "before") != 1 || strings.Count(log.String(), "after") != 1 {
		t.Errorf("want each line once, got\n%s", &log)
	}
}

func TestScriptsCallOnlyCommandsOnKeys(t *testing.T) {
	e := New(Config{})
	for line, want := range map[string]string{
		`eval "return redis.call('incr', 'other')" 1 k`:           "(integer) 1",
		`eval "return redis.call('incr', '')" 0`:                  "(integer) 1",
		`eval "return 1" 2 k other`:                               "(integer) 1",
		`eval "return #KEYS" 2 k k`:                               "(integer) 2",
		`eval "return redis.call('del', KEYS[1], KEYS[2])" 2 k k`: "(integer) 0",
		`eval "return redis.call('xdelex', KEYS[1], 1)" 1 k`:      "UNSUPPORTED unknown command 'xdelex'",
		`eval "return redis.call('flushdb')" 0`:                   "UNSUPPORTED FLUSHDB cannot be called from a script",
	} {
		got := valkeytest.Show(execute(t, e, map[string]*command.Entry{}, valkeytest.Split(t, line)))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestScriptCommand(t *testing.T) {
	e := New(Config{})
	send := func(line string) string {
		return valkeytest.Show(execute(t, e, map[string]*command.Entry{}, valkeytest.Split(t, line)))
	}
	hash := strings.Trim(send(`script load "return 7"`), `"`)
	for _, step := range [][2]string{
		{"evalsha " + hash + " 0", "(integer) 7"},
		{"evalsha " + strings.ToUpper(hash) + " 0", "(integer) 7"},
		{"evalsha_ro " + hash + " 0", "(integer) 7"},
		{"script exists " + hash + " nosuch", "1) (integer) 1\n2) (integer) 0"},
		{"script show " + hash, `"return 7"`},
		{"script flush", "OK"},
		{"script exists " + hash, "1) (integer) 0"},
		{"evalsha " + hash + " 0", "(error) NOSCRIPT No matching script. Please use EVAL."},
		{`eval "return 7" 0`, "(integer) 7"},
		{"evalsha " + hash + " 0", "(integer) 7"},
	} {
		if got := send(step[0]); got != step[1] {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
}

// Applications that interpolate values into their scripts send a new script with every EVAL.
func TestEvalDoesNotEvictLoadedScripts(t *testing.T) {
	e, keys := New(Config{}), map[string]*command.Entry{}
	loaded := execute(t, e, keys, valkeytest.Split(t, `script load "return 7"`)).Text
	const scripts, size = 500, 2 * maxEvaluatedBytes / 500
	for i := range scripts {
		run(t, e, &command.Entry{}, fmt.Sprintf("return %d --%s", i, strings.Repeat("x", size)))
	}
	if c := &e.evaluated; c.bytes > maxEvaluatedBytes || c.order.Len() >= scripts || len(c.byHash) != c.order.Len() {
		t.Errorf("the cache holds %d scripts in %d bytes", c.order.Len(), c.bytes)
	}
	if e.find(string(loaded)) == nil {
		t.Error("the loaded script was evicted")
	}
}

func TestLoadedScriptsOutliveTheirCompiledCode(t *testing.T) {
	e, keys := New(Config{Time: time.Minute}), map[string]*command.Entry{}
	var hashes [][]byte
	for i := range 200 {
		source := fmt.Sprintf("local n = 0 %s return %d", strings.Repeat("n = n + 1 ", 200), i)
		hashes = append(hashes, e.Script(context.Background(), [][]byte{[]byte("script"), []byte("load"), []byte(source)}).Text)
	}
	if e.compiled.bytes > maxCompiledBytes || e.compiled.get(string(hashes[0])) != nil {
		t.Fatalf("no compiled code was evicted; the cache holds %d bytes", e.compiled.bytes)
	}
	for i, hash := range hashes {
		reply := execute(t, e, keys, [][]byte{[]byte("evalsha"), hash, []byte("0")})
		if reply.Kind != resp.Integer || reply.Integer != int64(i) {
			t.Fatalf("script %d returned %s", i, valkeytest.Show(reply))
		}
	}
}

// The expected replies are those of Valkey 9.1.
func TestLuaSemanticsMatchValkey(t *testing.T) {
	e := New(Config{Time: time.Minute})
	for source, want := range map[string]string{
		"redis.call('set', 'k', 5) local t = {old = redis.call('get', 'k'), redis.call('incr', 'k')} return t.old": `"5"`,
		"local function f() return 1, 2, 3 end return #{f(), x = 1}":                                               "(integer) 1",
		"local t = {[1] = 'a', 'b'} return t[1]":                                                                   `"b"`,
		"return redis.sha1hex(redis.call('get', KEYS[1]))":                                                         `"da39a3ee5e6b4b0d3255bfef95601890afd80709"`,
		"return redis.REDIS_VERSION_NUM == 0x070204":                                                               "(integer) 1",
		"#!lua flags=\nreturn 1":                                                                                   "(integer) 1",
		"return tostring({}) ~= tostring({})":                                                                      "(integer) 1",
		"local t = {goto = 1} return t.goto":                                                                       "(integer) 1",
		"return _G.KEYS[1] .. loadstring('return KEYS[1]')()":                                                      `"kk"`,
		"local function f(n) if n == 0 then return 0 end return f(n - 1) end return f(100000)":                     "(integer) 0",
		"local function f(...) return arg.n end return f(1, 2)":                                                    "(integer) 2",
		"return table.foreach({x = 4}, function(k, v) return k .. v end)":                                          `"x4"`,
		"return math.floor(math.log10(1e15))":                                                                      "(integer) 15",
		"return {double = 0.1}":                                                                                    `"0.1"`,
		"return select(2, pcall(error, 'x'))":                                                                      `"x"`,
		"return bit.tohex(1, -2^63)":                                                                               `""`,
		"return 1 --[= x":                                                                                          "(integer) 1",
		"local a a, a = 1, 2 return a":                                                                             "(integer) 1",
		"local t, n = {x = 1}, 0 t.y = 1 t[2] = 2 t.z = 1 t[1] = 1 for k in pairs(t) do t[k] = nil n = n + 1 end return n": "(integer) 5",
	} {
		if got := valkeytest.Show(run(t, e, &command.Entry{}, source)); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

// BenchmarkScripts runs scripts like those of lock and rate limit libraries.
func BenchmarkScripts(b *testing.B) {
	for name, source := range map[string]string{
		"one":    "return 1",
		"unlock": "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end",
		"limit": `local current = redis.call('INCR', KEYS[1])
			if tonumber(current) == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
			return {current, redis.call('PTTL', KEYS[1])}`,
		"loop": "local n = 0 for i = 1, 10000 do n = n + i % 7 end return n",
	} {
		b.Run(name, func(b *testing.B) {
			e, entry := New(Config{}), command.Entry{Exists: true, Value: []byte("5")}
			b.ReportAllocs()
			for b.Loop() {
				entry := entry
				run(b, e, &entry, source, "5", "1000")
			}
		})
	}
}

package script

import (
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/cputime"
	"github.com/protocol7/snakes/node/internal/redis/lua"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

const (
	testTime   = 20 * time.Millisecond
	testMemory = 4 << 20
	// testMaxValue is the default of --max-value.
	testMaxValue = 1 << 20
)

// endlessScripts never finish. Each exercises one way to use CPU time, and must hit a limit.
var endlessScripts = []string{
	"while true do end",
	"repeat until false",
	"for i = 1, 1e300 do end",
	"for i = 1, 1, 0 do end",
	"for _ in math.abs, 1 do end",
	"local function f() return f() end f()",
	"local function f() return pcall(f) end while true do f() end",
	"local function f() return 1 + f() end while true do pcall(f) end",
	"while true do pcall(error) end",
	"while true do pcall(function() while true do end end) end",
	"local n = 1 while true do " + strings.Repeat("n = n ^ 1.1 ", 3000) + "end",

	// Numbers
	"local s = ('1'):rep(5e5) while true do local n = s + 1 end",
	"local s = (' '):rep(2e6) while true do tonumber(s) end",
	"local s = ('0'):rep(2e6) while true do tonumber(s, 2) end",
	"while true do tonumber('2.4703282292062327e-324') end",
	"local function f(...) while true do math.max(...) end end f(('x'):rep(5e4):byte(1, -1))",
	"local function f(...) while true do bit.bor(...) end end f(('x'):rep(5e4):byte(1, -1))",
	"while true do math.fmod(1e308, 3e-308) end",
	"while true do string.format('%.99f', 1e-308) end",

	// Strings and patterns
	"local a, b = ('x'):rep(15e5), ('x'):rep(15e5) while a == b do end",
	"local a, b = ('x'):rep(15e5), ('x'):rep(15e5) while a <= b do end",
	"local a, b = ('x'):rep(15e5), ('x'):rep(15e5) while rawequal(a, b) do end",
	"local s = ('a'):rep(1e5) return s:find('.-.-.-.-.-.-b')",
	"local s = ('a'):rep(1e5) return s:gsub('a*a*a*a*b', '')",
	"local s = ('('):rep(1e5) while true do s:find('%b()') end",
	"local s = ('a'):rep(1e6) while true do s:find('(a*)%1b') end",
	"local p = '[' .. ('a'):rep(1e6) .. ']' while true do (''):find(p) end",
	"local p = ('a'):rep(2e6) while true do (''):find(p) end",
	"local u = 'ab' .. ('c'):rep(15) local s, p = u:rep(1e5), u:rep(5e4) .. 'x' while true do s:find(p, 1, true) end",
	"local s, r = ('a'):rep(1e4), ('%0'):rep(1e5) while true do s:gsub('', r) end",
	"local f = ('%.0s'):rep(5000) local function g(...) while true do f:format(...) end end g(f:byte(1, 5000))",

	// Tables
	"local s, t = ('x'):rep(3e6), {} for i = 1, 20 do t['k' .. i] = i end while true do local v = t[s] end",
	"local s, t = ('x'):rep(3e6), {} for i = 1, 20 do t['k' .. i] = i end while true do t[s] = rawget(t, s) end",
	"local s, t = ('x'):rep(3e6), {} for i = 1, 20 do t[s:sub(i)] = i end for i = 1, 1e9 do t[-i] = 1 t[-i] = nil end",
	"local t = {('x'):rep(5e4):byte(1, -1)} for i = 1, #t - 1 do t[i] = nil end while true do next(t) end",
	"local t = {} for i = 1, 1e4 do t[-i] = i end while true do table.maxn(t) end",
	"local t = {} while true do table.insert(t, 1, 'x') end",
	"table.insert({}, -2^53, 'x')",
	"local t = {('x'):rep(5e4):byte(1, -1)} while true do table.sort(t) end",
	"local t = {} for i = 1, 5000 do t[i] = '' end while true do table.concat(t) end",
	"local t = {} for i = 1, 99 do t = setmetatable({}, {__index = t}) end while true do local v = t.x end",

	// MessagePack and struct
	"local s = ('\\145'):rep(999) while true do pcall(cmsgpack.unpack, s) end",
	"local s = '\\222\\255\\255' .. ('\\1\\192'):rep(65535) while true do cmsgpack.unpack(s) end",
	"local t = {} for i = 1, 1e4 do t[-i] = i end for i = 1, 1e4 do t[-i] = nil end while true do cmsgpack.pack(t) end",
	"local f = (' '):rep(2e6) while true do struct.pack(f) end",
	"local f = 'c' .. ('0'):rep(2e6) .. '1' while true do struct.size(f) end",
	"local f = 'y' .. (' '):rep(3e6) while true do pcall(struct.unpack, f, '') end",
	"local s = ('x'):rep(3e6) while true do pcall(struct.unpack, 's', s) end",
	"local s = ('x'):rep(1e6) .. '\\0' while true do struct.unpack('s', s) end",

	// JSON, compilation and commands
	"local s = (' '):rep(2e6) .. '1' while true do cjson.decode(s) end",
	"local s = ('1'):rep(5e5) while true do cjson.decode(s) end",
	"local t = {} for i = 1, 1e4 do t[-i] = i end for i = 1, 1e4 do t[-i] = nil end while true do cjson.encode(t) end",
	"while true do loadstring('return 1') end",
	"local s = '--' .. (' '):rep(2e6) while true do loadstring(s) end",
	"redis.call('setbit', 'k', 8e6, 1) while true do redis.call('bitcount', 'k') end",
	"redis.call('setbit', 'k', 8e6, 1) while true do redis.call('setrange', 'k', 0, 'x') end",
	"local s = ('\\255'):rep(1e6) while true do redis.pcall('set', 'k', 'v', s) redis.pcall(s) end",
	"while true do redis.pcall('incrbyfloat', 'k', '1e-4900') end",
	"while true do redis.log(redis.LOG_DEBUG, 'x') end",
}

// greedyScripts each exercise one way to hold memory, and must hit the memory limit.
var greedyScripts = []string{
	"local s = 'x' while true do s = s .. s end",
	"local s = ('x'):rep(1e6) return s .. s .. s .. s .. s .. s",
	"return ('x'):rep(1e9)",
	"return ('x'):rep(1e5):rep(2^62)",
	"return ('x'):rep(1e6):byte(1, -1)",
	"local s = ('x'):rep(1e5) return s:gsub('.', s)",
	"return ('%q'):format(('\\0'):rep(3e6))",
	"local s, t = ('x'):rep(1e6), {} for i = 1, 100 do t[i] = s end return table.concat(t)",
	"local t = {1} for i = 1, 40 do t = {t, t} end return cjson.encode(t)",
	"return cjson.decode('[' .. ('{},'):rep(5e5) .. '1]')",
	"local t = {1} for i = 1, 15 do t = {t, t, t, t} end return cmsgpack.pack(t)",
	"return cmsgpack.unpack(('\\1'):rep(2e6))",
	"return cmsgpack.unpack('\\221\\255\\255\\255\\255' .. ('\\144'):rep(2e6))",
	"local s = ('x'):rep(1e6) return struct.pack('ssssss', s, s, s, s, s, s)",
	"local s = ('b'):rep(1e6) return struct.unpack(s, s)",
	keep("cmsgpack.pack(s)"),
	keep("cmsgpack.unpack('\\129\\1\\144')"),
	keep("struct.pack('I32', i)"),
	"return loadstring(('x = y.z '):rep(1e5))",
	"local t = {} for i = 1, 1e9 do t[-i] = i end",
	keep("i"),
	keep("{x = i}"),
	keep("{a = i, b = i, c = i, d = i, e = i, f = i, g = i, h = i, i = i}"),
	keep("tostring(i / 7)"),
	keep("tostring(function() end)"),
	keep("function() return i, s, t end"),
	keep("s:gmatch('x')"),
	keep("s:upper()"),
	keep("getmetatable('')"),
	keep("loadstring('')"),
	keep("redis.error_reply(s)"),
	keep("redis.status_reply('x')"),
	keep("redis.sha1hex('')"),
	keep("redis.call('echo', s)"),
	keep("redis.call('time')"),
	keep("redis.pcall('x')"),
	keep("select(2, pcall(function() error(s) end))"),
	keep("select(2, pcall(assert, false, s))"),
	keep("select(2, pcall(function() return _G[s] end))"),
	"redis.call('setbit', 'k', 8e6, 1) local t = {} for i = 1, 60 do t[i] = 'k' end redis.call('mget', unpack(t))",

	// Arguments and frames on the stack
	"local o = {} function o:f(...) o:f(...) end o:f(('x'):rep(2e4):byte(1, -1))",
	"local o = setmetatable({}, {__call = function(o, ...) o(...) end}) o(('x'):rep(2e4):byte(1, -1))",
	"local function f(...) f(select(2, pcall(assert, ...))) end f(('x'):rep(2e4):byte(1, -1))",
	"local function f(...) f(" + strings.Repeat("1, ", 5000) + "1) end f()",
	"local function f() local " + strings.Repeat("a, ", 5000) + "a f() end f()",
	"local function f() return f()" + strings.Repeat(" + 1", 2000) + " end f()",

	// Replies
	"local t = {1} for i = 1, 40 do t = {t, t} end return t",
	replyWith("s"),
	replyWith("{ok = s}"),
	replyWith("{err = s}"),
	replyWith("{big_number = s}"),
	replyWith("{verbatim_string = {format = 'txt', string = s}}"),
	replyWith("{map = {[s] = s}}"),
}

// keep returns a script that stores the value of an expression again and again.
func keep(expression string) string {
	return fmt.Sprintf("local s, t = ('x'):rep(1e5), {} for i = 1, 1e9 do t[i] = %s end", expression)
}

// replyWith returns a script whose reply repeats a value that contains a long string.
func replyWith(expression string) string {
	return fmt.Sprintf("local s, t = ('x'):rep(1e6), {} local v = %s for i = 1, 100 do t[i] = v end return t", expression)
}

// usage is what a script actually consumed. Other processes affect none of the figures.
type usage struct {
	// cpu is the total CPU time, and unchecked the longest part of it without a clock check.
	cpu, unchecked time.Duration
	// peak is an upper bound on the live heap and stack, in bytes.
	peak int64
}

// samplingSlack is how much a script may allocate before measure collects garbage.
const samplingSlack = testMemory / 4

// measure runs a script and samples its usage at every clock check. The live heap is at most what
// survived the last collection plus everything allocated since.
func measure(t *testing.T, limit time.Duration, entry *command.Entry, source string) (reply resp.Reply, u usage) {
	e := New(Config{Time: limit / runTimeFactor, Memory: testMemory})
	var stats runtime.MemStats
	collect := func() (live, allocated int64) {
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc + stats.StackInuse), int64(stats.TotalAlloc)
	}
	baseline, allocated := collect()
	live := baseline
	stopwatch, resumed := cputime.Start(), time.Duration(0)
	defer stopwatch.Stop()
	e.elapsed = func(cputime.Stopwatch) time.Duration {
		part := stopwatch.Elapsed() - resumed
		u.cpu, u.unchecked = u.cpu+part, max(u.unchecked, part)
		runtime.ReadMemStats(&stats)
		since := int64(stats.TotalAlloc) - allocated
		if u.peak = max(u.peak, live+since-baseline); since > samplingSlack {
			live, allocated = collect()
		}
		resumed = stopwatch.Elapsed() // Sampling does not count.
		return u.cpu
	}
	reply = run(t, e, entry, source, "arg")
	e.elapsed(stopwatch)
	return reply, u
}

// runWithinLimits runs a script and fails the test if it uses more CPU time or memory than package
// lua promises.
func runWithinLimits(t *testing.T, limit time.Duration, entry *command.Entry, source string) resp.Reply {
	t.Helper()
	overrun := 25 * time.Millisecond
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		overrun *= 20
	} else if isFuzzing() { // The code is instrumented for coverage.
		overrun *= 8
	}
	isLate := func(u usage) bool { return u.cpu > limit+overrun || u.unchecked > overrun }
	before := *entry
	reply, u := measure(t, limit, entry, source)
	// A virtual machine can count stolen time as CPU time. Unlike a missing charge, that does not repeat.
	for retries := 0; isLate(u) && retries < 3; retries++ {
		*entry = before
		reply, u = measure(t, limit, entry, source)
	}
	if isLate(u) {
		t.Errorf("%.200s: used %v of CPU time with a limit of %v, and %v without a clock check", source, u.cpu, limit, u.unchecked)
	}
	if u.peak > 2*testMemory+samplingSlack+testMaxValue {
		t.Errorf("%.200s: held up to %d bytes with a limit of %d", source, u.peak, testMemory)
	}
	if reply.Kind == resp.Error && strings.Contains(string(reply.Text), lua.ErrInternal.Error()) {
		t.Errorf("%.200s: %s", source, reply.Text)
	}
	return reply
}

func TestScriptsEndAtTheirLimits(t *testing.T) {
	check := func(source string, limit time.Duration, want string) {
		entry := &command.Entry{Exists: true, Value: []byte("before"), MaxValue: testMaxValue}
		reply := runWithinLimits(t, limit, entry, "redis.call('set', KEYS[1], 1) "+source)
		if got := valkeytest.Show(reply); !strings.HasPrefix(got, "(error) ERR the script exceeded its "+want) {
			t.Errorf("%.200s: got %.200s, want it to exceed its %slimit", source, got, want)
		}
	}
	for _, source := range endlessScripts {
		check(source, testTime, "")
	}
	for _, source := range greedyScripts {
		check(source, time.Minute, "memory ")
	}
}

// Each source stresses one part of the compiler: name resolution, deep nesting or
// long chains.
func TestCompilationStaysWithinTheLimits(t *testing.T) {
	for _, source := range []string{
		strings.Repeat("local a ", 6000) + strings.Repeat("x() ", 12000),
		strings.Repeat("local function f() ", 90) + strings.Repeat("x() ", 50000) + strings.Repeat("end ", 90),
		"return " + strings.Repeat("(", maxSource-10),
		"return x" + strings.Repeat(".y", maxSource/2-10),
		"return x" + strings.Repeat("''", maxSource/2-10),
		"return [" + strings.Repeat("=", maxSource/2-10) + "[" + strings.Repeat("]=", maxSource/4),
	} {
		if reply := runWithinLimits(t, testTime, &command.Entry{}, source); reply.Kind != resp.Error {
			t.Errorf("%.100s: got %.100s, want an error", source, valkeytest.Show(reply))
		}
	}
}

// FuzzLimits checks the measured CPU time and memory of arbitrary scripts against the limits.
func FuzzLimits(f *testing.F) {
	for _, source := range []string{
		"return redis.call('get', KEYS[1])",
		"local t = {1, 2, n = 3} for k, v in pairs(t) do t[k] = nil end return #t",
		"local function f(...) return select(2, ...) end return {f(1, 2, 3)}",
	} {
		f.Add(source)
	}
	if isFuzzing() { // TestScriptsEndAtTheirLimits covers these in an ordinary run.
		for _, source := range slices.Concat(endlessScripts, greedyScripts) {
			f.Add(source)
		}
	}
	f.Fuzz(func(t *testing.T, source string) {
		runWithinLimits(t, testTime, &command.Entry{Exists: true, Value: []byte("5"), MaxValue: testMaxValue}, source)
	})
}

func isFuzzing() bool { return flag.Lookup("test.fuzz").Value.String() != "" }

func TestCommandArgumentsAreLimitedAsForClients(t *testing.T) {
	entry := &command.Entry{MaxValue: testMaxValue}
	reply := run(t, New(Config{}), entry, "return redis.call('set', 'k', 'v', ('x'):rep(2e6))")
	if got := valkeytest.Show(reply); !strings.HasPrefix(got, "(error) "+command.CodeTooLarge) {
		t.Errorf("got %.100s, want %s", got, command.CodeTooLarge)
	}
}

// A blocked log writer stands in for a machine that does not schedule the script for a while.
func TestWaitingDoesNotCountAgainstTheTimeLimit(t *testing.T) {
	const limit = 100 * time.Millisecond
	log := hclog.New(&hclog.LoggerOptions{Output: slowWriter(2 * limit)})
	e := New(Config{Time: limit / runTimeFactor, Log: log})
	reply := run(t, e, &command.Entry{}, "redis.log(redis.LOG_WARNING, 'x') for i = 1, 1e4 do end return 1")
	if got := valkeytest.Show(reply); got != "(integer) 1" {
		t.Errorf("got %s, want 1", got)
	}
}

type slowWriter time.Duration

func (w slowWriter) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(w))
	return len(p), nil
}

func TestScriptsQueueWhileAllCPUsAreInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{})
		for range e.active.Size() {
			_ = e.active.Acquire(t.Context(), 1)
		}
		if got := valkeytest.Show(run(t, e, &command.Entry{}, "return 1")); !strings.Contains(got, "busy with other scripts") {
			t.Errorf("without a turn: got %s, want an error", got)
		}
		time.AfterFunc(10*defaultTime, func() { e.active.Release(1) })
		if got := valkeytest.Show(run(t, e, &command.Entry{}, "return 1")); got != "(integer) 1" {
			t.Errorf("with a turn after a second: got %s, want 1", got)
		}
	})
}

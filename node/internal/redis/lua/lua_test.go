package lua

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

// run returns the results of a program, separated by spaces. Its clock advances by a millisecond at
// every check, which makes the time limit deterministic.
func run(source string, limits Limits) (string, error) {
	globals := NewGlobals()
	globals.Freeze()
	var now time.Duration
	limits.Clock = func() time.Duration {
		now += time.Millisecond
		return now
	}
	m := NewMachine(context.Background(), globals, limits)
	p, err := m.Compile(source)
	if err != nil {
		return "", err
	}
	results, err := m.Run(p)
	texts := make([]string, len(results))
	for i, v := range results {
		switch text, ok := Text(v); {
		case ok:
			texts[i] = text
		case v == nil || v == true || v == false:
			texts[i] = map[Value]string{nil: "nil", true: "true", false: "false"}[v]
		default:
			texts[i] = TypeName(v)
		}
	}
	return strings.Join(texts, " "), err
}

// The rows follow the sections of the Lua 5.1 reference manual. C Lua gives the same results.
func TestProgramsFollowTheReferenceManual(t *testing.T) {
	for _, row := range []struct{ section, source, want string }{
		{"2.1 lexical conventions", `return 'a\65\10b' == "aA\nb", [[
x]], [==[]]]==], 0xff, 314.16e-2, '\z' --[[ none ]]`, "true x ]] 255 3.1416 z"},
		{"2.2.1 coercion", `return '10' + 1, 10 .. 20, '0x10' * 1, pcall(function() return 'a' + 1 end)`, "11 1020 16 false user_script:1: attempt to perform arithmetic on a string value"},
		{"2.3 variables", `local x = 1 do local x = x + 1 end return x`, "1"},
		{"2.4.3 assignment", `local i, a = 3, {} i, a[i] = i + 1, 20 return i, a[3], a[4]`, "4 20 nil"},
		{"2.4.3 assignment", `local a, b, c = (function() return 1, 2 end)() a, b = b, a return a, b, c`, "2 1 nil"},
		{"2.4.4 control structures", `local n = 0 while true do n = n + 1 if n > 5 then break end end return n`, "6"},
		{"2.4.4 control structures", `local n = 0 repeat local done = n == 3 n = n + 1 until done return n`, "4"},
		{"2.4.4 control structures", `if nil then return 1 elseif 0 then return 2 else return 3 end`, "2"},
		{"2.4.5 for", `local s = '' for i = 10, 1, -3 do s = s .. i .. ' ' i = 0 end return s`, "10 7 4 1 "},
		{"2.4.5 for", `local s = '' for i = 1, 0 do s = 'x' end for i = 1, 2, 0.5 do s = s .. i .. ' ' end return s`, "1 1.5 2 "},
		{"2.4.5 for", `local f = {} for i = 1, 3 do f[i] = function() i = i + 1 return i end end return f[1](), f[1](), f[2]()`, "2 3 3"},
		{"2.4.5 for", `local function upTo(n, i) if i < n then return i + 1, i * i end end local s = 0 for i, square in upTo, 4, 0 do s = s + square end return s`, "14"},
		{"2.5.1 arithmetic", `return 7 % 3, -7 % 3, 7 % -3, 5.5 % 2, 2 ^ 3 ^ 2, -2 ^ 2, 1 / 0, -1 / 0`, "1 2 -2 1.5 512 -4 inf -inf"},
		{"2.5.2 relations", `return 1 == '1', 'a' < 'b', 'Z' < 'a', 'a' < 'ab', {} == {}, 0 == -0, 0 / 0 == 0 / 0`, "false true true true false true false"},
		{"2.5.2 relations", `return pcall(function() return 1 < '2' end)`, "false user_script:1: attempt to compare number with string"},
		{"2.5.3 logic", `return 10 or error(), nil or 'a', nil and 10, false and error(), false or nil, 10 and 20, not 0`, "10 a nil false nil 20 false"},
		{"2.5.5 length", `return #'a\0b', #{1, 2, 3, nil}, #{n = 1}, #{}`, "3 3 0 0"},
		{"2.5.6 precedence", `return 2 + 3 * 4 .. 5, not 1 == 2, -3 ^ 2, 1 .. 2 == '12', #'ab' + 1`, "145 false -9 true 3"},
		{"2.5.7 tables", `local g = 'k' local t = {[9] = 'b', 'a', [g] = 'x', y = 'z', 'c'; 45} return t[1], t[2], t[3], t.k, t.y, t[9]`, "a c 45 x z b"},
		{"2.5.7 tables", `local function f() return 1, 2 end return #{f(), f()}, #{f(), (f())}, #{(f())}`, "3 2 1"},
		{"2.5.8 calls", `local t = {n = 5} function t:add(x) return self.n + x end return t:add(1), t.add({n = 1}, 1), ('x'):rep(3), #'x'`, "6 2 xxx 1"},
		{"2.5.8 calls", `local function f(...) return select('#', ...), ... end return f(f(1, nil))`, "3 2 1 nil"},
		{"2.5.9 functions", `local function f(a, b, ...) return a, b, ... end return f(1), f(1, 2, 3, 4)`, "1 1 2 3 4"},
		{"2.5.9 functions", `local function f(n) if n == 0 then return 'end' end return f(n - 1) end return f(1000)`, "end"},
		{"2.6 visibility", `local a = {} local x = 20 for i = 1, 3 do local y = 0 a[i] = function() y = y + 1 x = x + 1 return x + y end end return a[1](), a[1](), a[2](), x`, "22 24 24 23"},
		{"2.7 errors", `local ok, e = pcall(error, {code = 7}) return ok, e.code, pcall(error, 'plain', 0)`, "false 7 false plain"},
		{"2.7 errors", `return pcall(function() local t t.x = 1 end)`, "false user_script:1: attempt to index local 't' (a nil value)"},
		{"2.7 errors", "local t = {}\nreturn select(2, pcall(function()\nt.x.y()\nend))", "user_script:3: attempt to index field 'x' (a nil value)"},
		{"2.8 metatables", `local v = setmetatable({1}, {__add = function(a, b) return (type(a) == 'table' and a[1] or a) + (type(b) == 'table' and b[1] or b) end}) return v + 1, 2 + v, v + v`, "2 3 2"},
		{"2.8 metatables", `local t = setmetatable({}, {__index = function(_, k) return k .. '!' end, __newindex = function(t, k, v) rawset(t, k, v * 2) end}) t.a = 4 return t.a, t.b, rawget(t, 'b')`, "8 b! nil"},
		{"2.8 metatables", `local m = {} m.__index, m.__call = {x = 1}, function(self, a, b) return self.x + a + b end return setmetatable({}, m)(2, 3)`, "6"},
		{"2.8 metatables", `local m = {__lt = function(a, b) return a.n < b.n end, __le = function(a, b) return a.n <= b.n end, __eq = function() return true end, __unm = function(a) return -a.n end, __concat = function(a, b) return 'joined' end}
local a, b = setmetatable({n = 1}, m), setmetatable({n = 2}, m) return a < b, a > b, a <= b, a == b, a ~= b, -a, a .. 'x', 1 .. b`, "true false true true false -1 joined joined"},
		{"5.1 basic functions", `return type(nil), type(type), tostring(1e15), tostring(0.1), tostring(1e100), tonumber('  12  '), tonumber('z', 36), tonumber('1x'), tonumber('')`, "nil function 1e+15 0.1 1e+100 12 35 nil nil"},
		{"5.1 basic functions", `return pcall(next, {1, 2}, 7)`, "false invalid key to 'next'"},
		{"5.1 basic functions", `return select(2, 'a', 'b', 'c')`, "b c"},
		{"5.1 basic functions", `return select(-1, 'a', 'b'), unpack({1, 2, 3}, 2)`, "b 2 3"},
		{"5.1 basic functions", `local t, keys = {1, 2, nil, 4, x = 5}, 0 for k in pairs(t) do t[k] = nil keys = keys + 1 end return keys, next(t), next({}, nil)`, "4 nil nil"},
		{"5.1 basic functions", `local s = '' for i, v in ipairs({'a', 'b', nil, 'd'}) do s = s .. i .. v end return s`, "1a2b"},
		{"5.1 basic functions", `return assert(1, 'unused'), pcall(function() assert(nil) end)`, "1 false user_script:1: assertion failed!"},
		{"5.1 basic functions", `return xpcall(function() error('x', 0) end, function(e) return e .. '!' end)`, "false x!"},
		{"5.1 basic functions", `return loadstring('return ...')(1, 2), loadstring('return'), (loadstring('return )'))`, "1 function nil"},
		{"5.1 basic functions", `return getmetatable(setmetatable({}, {__metatable = 'mine'})), pcall(function() setmetatable(setmetatable({}, {__metatable = 1}), {}) end)`, "mine false user_script:1: cannot change a protected metatable"},
		{"5.4 strings", `return ('hello'):sub(2, -2), ('hello'):sub(-3), ('hello'):sub(4, 2), ('hello'):sub(0), ('hello'):byte(-1), string.char(72, 105), ('Ab'):upper(), ('Ab'):lower(), ('abc'):reverse()`, "ell llo  hello 111 Hi AB ab cba"},
		{"5.4 strings", `return ('a.b'):find('.', 1, true), ('a.b'):find('b', -1), ('abc'):find('c', 10), (''):find('')`, "2 3 nil 1 0"},
		{"5.4 strings", `return string.format('%5d|%-5d|%05.1f|%x|%c|%q|%s|%%|%.3s|%g|%e', 42, 42, 3.14159, 255, 65, 'a"b', 'x', 'abcdef', 1e20, 12345.678)`, `   42|42   |003.1|ff|A|"a\"b"|x|%|abc|1e+20|1.234568e+04`},
		{"5.4.1 patterns", `return ('key = value'):match('^(%w+)%s*=%s*(%w+)$')`, "key value"},
		{"5.4.1 patterns", `return ('THE (quick) fox'):find('%((%a+)%)'), ('f(a(b)c)d'):match('%b()'), ('hello'):match('()ll()')`, "5 (a(b)c) 3 5"},
		{"5.4.1 patterns", `return ('aXb'):gsub('%u', '%0%0'), ('abc'):gsub('', '-'), ('abc abc'):gsub('%w+', '%0 %0', 1)`, "aXXb -a-b-c- abc abc abc 1"},
		{"5.4.1 patterns", `return ('$name is $age'):gsub('%$(%w+)', {name = 'Ann'}), (('x y'):gsub('%w', function(c) if c == 'x' then return c:byte() end end))`, "Ann is $age 120 y"},
		{"5.4.1 patterns", `local s = '' for k, v in ('a=1, b=2'):gmatch('(%w+)=(%w+)') do s = s .. k .. v end return s, ('[x]'):match('[%]]'), ('a-b'):match('[a%-]+'), ('x^'):match('[x^]+'), ('abc'):match('[^a-b]')`, "a1b2 ] a- x^ c"},
		{"5.4.1 patterns", `return ('aaa'):match('a-'), ('aaab'):match('a-b'), ('aaa'):match('a?a?a?a?'), ('"x" y'):match('(["\'])(.-)%1')`, ` aaab aaa " x`},
		{"5.5 tables", `local t = {3, 1, 2} table.sort(t) table.insert(t, 4) table.insert(t, 1, 0) return table.concat(t, ','), table.remove(t), table.remove(t, 1), table.concat(t, ',', 2, 3)`, "0,1,2,3,4 4 0 2,3"},
		{"5.5 tables", `local t = {'bb', 'a', 'ccc'} table.sort(t, function(a, b) return #a > #b end) return table.concat(t, ' '), table.maxn({[7] = 1}), table.remove({})`, "ccc bb a 7"},
		{"5.6 mathematics", `return math.floor(-1.5), math.ceil(-1.5), math.max(1, 3, 2), math.min(2, 1), math.fmod(-7, 3), math.abs(-1), math.sqrt(16), math.huge, math.modf(-3.5)`, "-2 -1 3 1 -1 1 4 inf -3 -0.5"},
		{"5.6 mathematics", `math.randomseed(1) local r = math.random(3, 5) return r >= 3 and r <= 5 and r % 1 == 0, pcall(function() return math.random(0) end)`, "true false user_script:1: bad argument #1 to 'random' (interval is empty)"},
	} {
		if got, err := run(row.source, Limits{Time: time.Minute, Memory: 4 << 20}); err != nil || got != row.want {
			t.Errorf("%s: %s\ngot  %q, %v\nwant %q", row.section, row.source, got, err, row.want)
		}
	}
}

func TestSyntaxErrorsMatchCLua(t *testing.T) {
	for source, want := range map[string]string{
		"return (": "1: unexpected symbol near '<eof>'",
		"local a, b do for i = 1, 2 do f(function() i end) end end": "1: '=' expected near 'end'",
		`x = 1 "a\33"`:                     `1: unexpected symbol near '"a!"'`,
		"x y":                              "1: '=' expected near 'y'",
		"if x then\n\nreturn":              "3: 'end' expected (to close 'if' at line 1) near '<eof>'",
		"return 1 return 2":                "1: '<eof>' expected near 'return'",
		"break":                            "1: no loop to break near '<eof>'",
		"return 1..2":                      "1: malformed number near '1..2'",
		"return 'a\nb'":                    "1: unfinished string near ''a'",
		"--[[\r\n":                         "2: unfinished long comment near '<eof>'",
		"for i do end":                     "1: '=' or 'in' expected near 'do'",
		"(x) = 1":                          "1: syntax error near '='",
		"local x = f\n(g)()":               "2: ambiguous syntax (function call x new statement) near '('",
		"return function() return ... end": "1: cannot use '...' outside a vararg function near '...'",
	} {
		if _, err := run(source, Limits{Time: time.Minute, Memory: 1 << 20}); err == nil || err.Error() != Source+":"+want {
			t.Errorf("%q: got %v, want %s", source, err, want)
		}
	}
}

func TestLimitsCannotBeCaught(t *testing.T) {
	short, small := Limits{Time: 50 * time.Millisecond, Memory: 1 << 20}, Limits{Time: time.Hour, Memory: 20_000}
	for _, row := range []struct {
		source, want string
		limits       Limits
	}{
		{"while true do end", "time limit of 50ms", short},
		{"return pcall(function() while true do end end)", "time limit of 50ms", short},
		{"return xpcall(error, function() while true do end end)", "time limit of 50ms", short},
		{"return ('a'):rep(200):find(('.-'):rep(9) .. 'b')", "time limit of 50ms", short},
		{"return pcall(string.rep, 'x', 1e5)", "memory limit of 20000 bytes", small},
		{"return loadstring(('x = 1 '):rep(1000))", "memory limit of 20000 bytes", small},
		{"local t = {} for i = 1, 1000 do t[i] = i end", "memory limit of 20000 bytes", small},
		{"for i = 1, 1000 do local t = {} end", "memory limit of 20000 bytes", small},
	} {
		_, err := run(row.source, row.limits)
		if _, isLimit := errors.AsType[*LimitError](err); !isLimit || !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s: got %v, want %s", row.source, err, row.want)
		}
	}
	if got, err := run("local n = 0 for i = 1, 100000 do n = n + math.abs(i) end return n", small); err != nil || got != "5000050000" {
		t.Errorf("within the limits: got %s, %v", got, err)
	}
}

// FuzzProgram checks that no source text triggers an internal error.
func FuzzProgram(f *testing.F) {
	for _, source := range []string{
		"local t = setmetatable({}, {__index = function(t, k) return k end}) return t.x .. #t", "return ('a(b)c'):gsub('%b()', '%0%1')",
		"for i = 1, 3 do local f = function(...) return select(i, ...) end f(1, 2, 3) end", "return string.format('%-5.2f%q', 1e300, '\\0')",
		"local t = {3, 1, 2} table.sort(t, function(a, b) return true end) return unpack(t)", "return cjson.decode(cjson.encode({{}, 1.5, 'x'}))",
	} {
		f.Add(source)
	}
	f.Fuzz(func(t *testing.T, source string) {
		if _, err := run(source, Limits{Time: 100 * time.Millisecond, Memory: 1 << 20}); errors.Is(err, ErrInternal) {
			t.Error(err)
		}
	})
}

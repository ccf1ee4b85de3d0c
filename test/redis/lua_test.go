//go:build e2e

package redis

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// luaPrelude defines the helpers of generated scripts. log records values in a form that does not
// depend on table order, addresses or the sign of NaN. num maps NaN and -0 to 0, and tick makes the
// order of evaluation visible.
const luaPrelude = `local out, ticks = {}, 0
local function show(v, depth)
  if type(v) == 'number' then return v ~= v and 'nan' or v == 0 and '0' or tostring(v) end
  if type(v) == 'string' then return v:find('^%a+: 0x') and 'address' or '"' .. v .. '"' end
  if type(v) ~= 'table' or depth > 4 then return type(v) == 'boolean' and tostring(v) or type(v) end
  local parts = {}
  for k, e in pairs(v) do parts[#parts + 1] = show(k, depth + 1) .. '=' .. show(e, depth + 1) end
  table.sort(parts)
  return '{' .. table.concat(parts, ',') .. '}'
end
local function log(...)
  local parts = {}
  for i = 1, select('#', ...) do parts[i] = show(select(i, ...), 0) end
  out[#out + 1] = table.concat(parts, ' ')
end
local function num(x) return (x ~= x or x == 0) and 0 or x end
local function id(...) return ... end
local function tick() ticks = ticks + 1 return ticks end
`

// luaGrammar maps a symbol to its productions. In a production, $name expands another symbol, and
// @name is a variable of that type. The first production of a symbol ends the recursion.
//
// Programs are well typed, so that they run to the end, and avoid what Lua leaves unspecified: table
// order, the length of tables with holes, and changing a variable while an expression uses it.
var luaGrammar = map[string][]string{
	"small": {"1", "0", "2", "3", "5", "-1", "-2", "10"},
	"number": {
		"$small", "@number", "@number", "0.5", "1e15", "0x1F", "3.25e-2", "123456789", "tick()", "#@list", "#($string)",
		"num(id($number) + $number)", "num(id($number) - $number * @number)", "num(id($number) / $number)",
		"num(id($number) % $number)", "num(- id($number))", "num(id($small) ^ 2 ^ 1)", "num(-@number ^ 1)",
		"math.floor(@number)", "math.max($number, $number)", "num('10' * $number)", "select('#', $values)",
		"($boolean and $number or $number)", "(@function($values))", "(@object + $number)", "@object:add($number)",
	},
	"string": {
		"'a'", "''", "@string", "@string", `"Hello,\tWorld\33"`, "[==[x]]y]==]", "'k1=v1;k2=v2'", "tostring($number)",
		"($string .. $string)", "($number .. '' .. $number)", "@string:sub($small, $small)", "@string:upper()",
		"@string:rep(2)", "@string:reverse()", "table.concat(@list, '-')", "type(($any))", "(@string:gsub('%w', '%0.'))",
		"string.format('%s|%5.2f', $string, $number)", "@object.missing", "(@object .. $string)",
	},
	"boolean": {
		"true", "false", "$number < $number", "$number >= $number", "$string <= $string", "$string > $string",
		"(($any) == ($any))", "(($any) ~= ($any))", "(not ($any))", "($boolean and $boolean or $boolean)",
		"@object <= @object", "@object == @object",
	},
	"list":   {"{}", "{$number}", "{$number, $number; $number,}", "{$number, id($number, $number)}", "{unpack(@list)}"},
	"table":  {"{}", "{$field}", "{$field, $field, $field}", "{$field; $field, $values}"},
	"field":  {"tick()", "$any", "x = $any", "y = tick()", "[$small] = tick()", "[ $string ] = $any", "id(tick(), tick())"},
	"any":    {"nil", "$number", "$string", "$boolean", "$table", "@list", "(($any) or ($any))", "(id($values))"},
	"values": {"$any", "$any, $any", "id()", "$any, id($values)", "unpack(@list)", "select(2, 0, $values)"},
	"statement": {
		"log($values)", "log($values)", "log($table)", "$local", "$local",
		"%number = $number", "%string = ($string):sub(1, 30)", "%number, %string = $number, 'x', tick()",
		"%number, %number = $number, $number", "do local t = $table t.x, t[1] = t[1], t.x log(t) end",
		"table.insert(%list, $number)", "table.insert(%list, 1, $number)", "log(table.remove(%list))",
		"do local t = $list table.sort(t, function(a, b) return math.abs(a) > math.abs(b) end) log(t) end",
		"if $boolean then $block end", "if $boolean then $block elseif $any then $block else $block end",
		"for i = $small, 3, 2 do log(i) $block end", "for i = 1, 0, -0.4 do log(i) if $boolean then break end end",
		"for i, v in ipairs({$number, $string}) do log(i, v) $block end",
		"do local n = 0 while n < 2 do n = n + 1 $block end end",
		"do local n = 0 repeat n = n + 1 local done = n > 1 $block until done end",
		"do local fs = {} for i = 1, 2 do fs[i] = function() i = i + $small return i end end log(fs[1](), fs[1](), fs[2]()) end",
		"do local ok, e = pcall(function(...) local a, b = ... log(b, {...}, (...)) error($any, $level) end, $values) log(ok, e) end",
		"log(pcall(function(...) return arg end, $values))",
		"log(xpcall(function() return $fault end, function(e) return e, 1 end))",
		"log(pcall(function() local t, s = {}, 'x' return $fault, t, s end))",
		"-- comment\n", "--[[ long\ncomment ]]",
	},
	"level": {"1", "0", "2"},
	"fault": {
		"@list + 1", "1 - @function", "-@list", "@list .. 'x'", "'x' .. @list.y .. 'z'", "@number.x", "@list.x.y", "@list[9][1]",
		"@string()", "@list.f()", "@list:f()", "#@number", "@number < @string", "@list <= @list", "undefined", "{[@list.k] = 1}",
		"@string:rep()", "@string:bad()", "(@list.x or nil) * 2", "@object < 1",
	},
}

// luaTypes lists the types of variables, each with the production of its initial value.
var luaTypes = [][2]string{
	{"number", "$number"},
	{"string", "($string):sub(1, 30)"},
	{"list", "$list"},
	{"function", "function(...) $body return $number, ... end"},
	{"object", "setmetatable({n = $number}, class)"},
}

// luaVariables declares one variable of each type, so that a reference never lacks a candidate.
const luaVariables = `local class = {
  __add = function(a, b) return num(a.n + b) end, __concat = function(a, b) return b .. '!' end,
  __lt = function(a, b) return a.n < b.n end, __eq = function(a, b) return a.n == b.n end,
  __index = function(_, k) return k == 'add' and function(o, n) return o + n end or k end,
}
local number0, string0, list0, function0, object0 = 7, 'text', {3, 1, 2}, tick, setmetatable({n = 1}, class)
`

// luaWriter expands a grammar.
type luaWriter struct {
	*generator
	grammar map[string][]string
	// variables holds the names in scope. Only those from firstOwn on may be assigned to, because a
	// function that changed an outer variable could do so in the middle of an expression.
	variables []string
	firstOwn  int
	declared  int
}

// expand instantiates a production. In addition to $name and @name, %name is a variable that may be
// modified.
func (w *luaWriter) expand(production string, depth int) string {
	return luaSymbol.ReplaceAllStringFunc(production, func(symbol string) string {
		name := symbol[1:]
		switch {
		case symbol[0] != '$':
			return w.variable(name, symbol[0] == '%')
		case name == "local":
			return w.declare(luaTypes[w.IntN(len(luaTypes))], depth)
		case name == "block" || name == "body":
			return w.block(name == "body", depth-1)
		case depth <= 0 && name != "small":
			return w.expand(w.grammar[name][0], 0)
		}
		return w.expand(w.pick(w.grammar[name]...), depth-1)
	})
}

var luaSymbol = regexp.MustCompile(`[$@][a-z]{3,}|%(number|string|list)`)

func (w *luaWriter) variable(kind string, isModified bool) string {
	candidates := w.variables
	if isModified {
		candidates = candidates[w.firstOwn:]
	}
	return w.pick(slices.DeleteFunc(slices.Clone(candidates), func(v string) bool { return !strings.HasPrefix(v, kind) })...)
}

// declare returns a local declaration. Names repeat, so that variables shadow each other.
func (w *luaWriter) declare(kind [2]string, depth int) string {
	value := w.expand(kind[1], depth)
	w.declared++
	name := fmt.Sprint(kind[0], w.declared%5)
	w.variables = append(w.variables, name)
	return "local " + name + " = " + value
}

// block returns a few statements. The body of a function first declares variables of its own.
func (w *luaWriter) block(isFunction bool, depth int) string {
	visible, firstOwn := len(w.variables), w.firstOwn
	var lines []string
	if isFunction {
		w.firstOwn = visible
		for _, kind := range luaTypes[:3] {
			lines = append(lines, w.declare(kind, 1))
		}
	}
	for range 1 + w.IntN(2) {
		lines = append(lines, w.expand("$statement", depth))
	}
	w.variables, w.firstOwn = w.variables[:visible], firstOwn
	return "do " + strings.Join(lines, "\n") + " end"
}

// luaStatements returns a sequence of random statements.
func (g *generator) luaStatements(count int) string {
	w := &luaWriter{generator: g, grammar: luaGrammar}
	for _, kind := range luaTypes {
		w.variables = append(w.variables, kind[0]+"0")
	}
	var lines []string
	for range count {
		lines = append(lines, w.expand("$statement", 4))
	}
	return strings.Join(lines, "\n")
}

func evalRequest(source string) []request { return []request{{"EVAL", source, "0"}} }

// luaProgram exercises the language: operators, control flow, closures, varargs and metatables.
func (g *generator) luaProgram() []request {
	return evalRequest(luaPrelude + luaVariables + g.luaStatements(10) + "\nreturn out")
}

// luaSyntaxError deletes a word from a program and compiles it. The result is usually invalid.
func (g *generator) luaSyntaxError() []request {
	words := strings.Split(g.luaStatements(2), " ")
	i := g.IntN(len(words))
	return []request{{"SCRIPT", "LOAD", strings.Join(slices.Delete(words, i, i+1), " ")}}
}

// libraryGrammar generates calls of library functions, many of them with invalid arguments.
var libraryGrammar = map[string][]string{
	"call": {
		"$function()", "$function($arg)", "$function($arg, $arg)", "$function($arg, $arg, $arg)",
		"string.find($subject, $pattern, $int)", "string.match($subject, $pattern)", "($subject):find($pattern, 1, true)",
		"string.gsub($subject, $pattern, $replacement)", "($subject):gsub($pattern, $replacement, $int)",
		"(function() for a, b in string.gmatch($subject, $pattern) do log(a, b) end end)()",
		"string.format('<%$flags$size$verb>', $scalar)", "string.format('%s %% %q', $scalar, $subject)",
		"($subject):sub($int, $int)", "($subject):byte($int, $int)", "tonumber($numeral)", "tonumber($numeral, $base)",
		"math.fmod($scalar, $int)", "math.ldexp($scalar, $int)", "error($scalar, $int)", "getmetatable(setmetatable({}, $arg))",
		"id($numeral) + 0", "cjson.decode([=[$json]=])", "cjson.decode([=[ $json$noise$json ]=])", "cjson.encode($data)",
		"cjson.decode(cjson.encode({a = $data, b = $data}))", "bit.tohex($word, $int)", "bit.$bitop($word, $word)",
		"(function(t) table.sort(t, $order) return t end)({$int, $int, $int, $int, $int, $int, $int, $int})",
	},
	"function": strings.Fields(`type tostring tonumber select unpack rawget rawequal rawset next ipairs assert
		setmetatable string.len string.sub string.byte string.char string.rep string.upper
		string.lower string.reverse string.find string.match string.gsub string.format table.concat table.insert
		table.remove table.sort table.getn table.maxn table.foreachi math.abs math.ceil math.floor math.sqrt math.max
		math.min math.modf math.frexp math.log10 math.deg math.rad bit.tobit bit.bnot bit.band
		bit.lshift bit.bswap bit.tohex cjson.encode cjson.decode redis.sha1hex redis.status_reply redis.error_reply`),
	"arg":     {"1", "$int", "$int", "nil", "true", "2.5", "''", "'2'", "'abc'", "'A b'", "{}", "{3, 1, 2}", "{'a', 'b'}", "id"},
	"int":     {"1", "0", "2", "3", "7", "100", "-1", "-2", "-7"},
	"scalar":  {"1", "$int", "0.5", "-3.75", "1e10", "123456.789", "1e-5", "65", "'12'", "'text'"},
	"subject": {"''", "'abc'", "'hello world'", "'a=1, b=22'", "'(a(b)c) [x]'", "'  Tab\\tEnd\\n'", "'aaa'", `'1.5%-"^\255'`},
	"pattern": {"'$item'", "'$item$item'", "'^$item$item'", "'$item$item$item'", "'($item)$item($item)'", "'$item$item' .. '$'"},
	"item":    {"a", "$class", "$class", "$class*", "$class+", "$class-", "$class?", "($class+)", "()", "%b()", "%f[%w]", "%1", "$odd"},
	"class":   {"a", "b", "l", ".", " ", "%a", "%d", "%s", "%w", "%p", "%U", "%x", "%c", "%.", "[a-c]", "[^%s=]", "[%d.]", "[]a]", "[a-]"},
	"odd":     {"(", ")", "[", "]", "^", "*", "-", "%%", "[^"},
	"replacement": {
		"'x'", "''", "'%0%0'", "'<%1>'", "'%2'", "'%%'", "7", "{a = 'A', b = false, [1] = 'one'}", "string.upper", "id",
		"function() end", "function() return {} end",
	},
	"flags": {"", "", "-", "0", "+", " ", "-+"},
	"size":  {"", "", "8", ".3", "10.2", ".0", "100"},
	"verb":  strings.Fields("d i u x X o e E f g G s y"),
	"numeral": {
		"'10'", "' 12 '", "'-0x1f'", "'1e2'", "'1e'", "'.5'", "'5.'", "'0x'", "'0x.8p1'", "'1_0'", "'1 2'", "''", "'z'", "'+7'",
		"'1e999'", "'inf'", "'777'", "'99999999999999999999'", "'- 1'",
	},
	"base": {"10", "2", "8", "16", "36", "37"},
	"json": {
		"1", "-2.5e3", "true", "false", "null", `"a"`, `"\u00e9\ud83d\ude00\n\/"`, `"\ud83d"`, `"\x"`, "[]", "{}", "[$json]",
		"[$json, $json]", `{"k": $json}`, `{"a":$json,"b":$json}`, "0x10", "+1", "01", "-", "nul", `"open`,
	},
	"noise": {",", " ", ":", "}", "[ "},
	"data": {
		"1", "$scalar", "$subject", "true", "cjson.null", "{}", "{$data}", "{$data, $data}", "{k = $data}", "{[3] = $data}",
		"{[20] = 1}", "{[1.5] = 1}", "1e100", "2^53", "id",
	},
	"word":  {"1", "$int", "0xffffffff", "2^31", "2^40 + 5", "-2^33", "1.5", "2.5", "0x12345678", "33"},
	"bitop": strings.Fields("band bor bxor lshift rshift arshift rol ror"),
	"order": {"nil", "function(a, b) return a % 3 < b % 3 end", "function(a, b) return a > b end", "function(a, b) return a <= b end"},

	"binary": {
		"cmsgpack.pack($packable)", "cmsgpack.pack($packable, $packable)", "cmsgpack.unpack(cmsgpack.pack($packable, $packable))",
		"cmsgpack.unpack(cmsgpack.pack({a = $packable, b = $packable}))", "cmsgpack.unpack($bytes)", "cmsgpack.unpack_one($bytes, $int)",
		"cmsgpack.unpack_limit($bytes, $int, $int)", "cmsgpack.unpack(cmsgpack.pack($packable):sub(1, $int))",
		"struct.pack($format, $member, $member, $member)", "struct.pack($format, $member)", "struct.size($format)",
		"struct.unpack($format, $bytes:rep(4))", "struct.unpack($format, $bytes:rep(4), $position)",
		"(function(f) return struct.unpack(f, struct.pack(f, $member, $member, $member)) end)($format)",
		"$codec()", "$codec($arg)", "$codec($arg, $arg)",
	},
	"codec": strings.Fields(`cmsgpack.pack cmsgpack.unpack cmsgpack.unpack_one cmsgpack.unpack_limit struct.pack
		struct.unpack struct.size`),
	"packable": {
		"1", "$data", "$boundary", "$boundary - 1", "-$boundary", "-$boundary - 1", "nil", "false", "1/0", "{$packable}",
		"{k = $packable}", "{[{}] = 1}", "('x'):rep($length)", "{('x'):rep($length % 1000):byte(1, -1)}",
		"(function(t) t[1] = t return t end)({})",
	},
	"boundary": {"32", "128", "256", "32768", "65536", "2^31", "2^32", "2^53", "2^63"},
	"length":   {"15", "16", "31", "32", "255", "256", "65535", "65536"},
	"bytes":    {"('$byte')", "('$byte$byte$byte')", "('$byte$byte$byte$byte$byte$byte$byte$byte$byte')"},
	"byte": strings.Fields(`\001 \000 \000 \002 \127 \128 \129 \144 \145 \146 \161 \192 \193 \194 \195 \196 \202 \203 \204 \205
		\206 \207 \208 \209 \210 \211 \212 \217 \218 \219 \220 \221 \222 \223 \224 \255`),
	"format":   {"'$option'", "'c0$option'", "'$layout$option$option'", "'$layout$option $option$layout$option'"},
	"layout":   {"<", ">", ">", "", "!", "!2", ">!4", "!3"},
	"option":   strings.Fields("b B h H l L T i I i1 I2 i3 I5 i8 I9 I16 i33 f d x s c Bc0 c3 c9999999999 y ?"),
	"member":   {"1", "$int", "$scalar", "$subject", "$boundary", "-$boundary"},
	"position": {"1", "0", "2", "3", "7", "100"},

	"reply": {
		"1", "$scalar", "$subject", "true", "false", "nil", "{}", "{$reply}", "{$reply, $reply, $reply}", "{ok = $text}",
		"{err = $text}", "redis.error_reply($text)", "redis.status_reply($text)", "{double = $double}", "{big_number = '12'}",
		"{map = {k = $reply}}", "{set = {k = true}}", "{verbatim_string = {format = 'txt', string = $text}}", "id", "cjson.null",
		"redis.call('echo', $double)", "{ok = 1, 2}",
	},
	"text":   {"'fine'", "'CODE some text'", "'-CODE text'", "'two\\nlines'", "'X padded\\r\\n'", "''"},
	"double": {"1", "0.1", "-2.5", "1e7", "1e15", "1e17", "1e21", "1e-4", "1.5e-7", "1/3", "1234.5678", "2^63", "1/0"},
}

// luaLibraryCalls exercises the standard libraries and their error messages.
func (g *generator) luaLibraryCalls() []request { return g.luaCalls("$call") }

// luaBinaryCalls exercises cmsgpack and struct.
func (g *generator) luaBinaryCalls() []request { return g.luaCalls("$binary") }

// luaCalls returns a script that logs the results or errors of calls generated from a symbol.
func (g *generator) luaCalls(symbol string) []request {
	w := &luaWriter{generator: g, grammar: libraryGrammar}
	source := luaPrelude
	for range 20 {
		source += w.expand("log(pcall(function() return id("+symbol+") end))\n", 6)
	}
	return evalRequest(source + "return out")
}

// luaReply exercises the conversion of results and of uncaught errors to replies.
func (g *generator) luaReply() []request {
	w := &luaWriter{generator: g, grammar: libraryGrammar}
	production := g.pick("return $reply", "return $reply", "redis.setresp(3) return $reply", "error($text)", "error({err = $text})",
		"error(true)", "error({})")
	return evalRequest("local function id(...) return ... end\n" + w.expand(production, 4))
}

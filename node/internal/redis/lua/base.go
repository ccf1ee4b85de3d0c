package lua

import (
	"fmt"
	"strconv"
)

// NewGlobals returns the standard global variables. The caller may add others, and must then freeze
// the table.
func NewGlobals() *Table {
	g := &Table{}
	for name, f := range map[string]func(Call) []Value{
		"assert": assert, "error": raise, "pcall": pcall, "xpcall": xpcall,
		"type": typeOf, "tostring": toString, "tonumber": toNumber,
		"pairs": pairs, "ipairs": ipairs, "select": selectArgs, "unpack": unpack,
		"rawget": rawGet, "rawset": rawSet, "rawequal": rawEqual,
		"getmetatable": getMetatable, "setmetatable": setMetatable,
		"loadstring": loadString, "collectgarbage": collectGarbage,
	} {
		g.Set(name, Native(f))
	}
	g.Set("next", nextFunction)
	g.Set("_VERSION", "Lua 5.1")
	g.Set("_G", g)
	g.Set("string", library(stringFunctions))
	g.Set("table", library(tableFunctions))
	g.Set("math", mathLibrary())
	g.Set("bit", library(bitFunctions))
	g.Set("cjson", jsonLibrary())
	g.Set("cmsgpack", library(msgpackFunctions))
	g.Set("struct", library(structFunctions))
	g.Set("os", library(map[string]func(Call) []Value{"clock": clock}))
	g.meta = library(map[string]func(Call) []Value{
		"__index": func(c Call) []Value { return one(c.global(c.text(1), c.site)) },
	})
	return g
}

func assert(c Call) []Value {
	if !isTrue(c.required(0)) {
		if c.Arg(1) == nil {
			c.Failf("assertion failed!")
		}
		c.Failf("%s", c.text(1))
	}
	return c.Args
}

// raise implements error(message, level). Level 1 prefixes the message with the position of the call
// of error, level 2 with the position of the call of the enclosing function, and so on.
func raise(c Call) []Value {
	v := c.Arg(0)
	level := c.integerOr(1, 1)
	if text, ok := Text(v); ok && level > 0 {
		c.Alloc(errorBytes + len(text))
		if i := len(c.callers) - level; i >= 0 && c.callers[i] > 0 {
			text = position(c.callers[i]) + text
		}
		v = text
	}
	c.Throw(v)
	return nil
}

// pcall replaces an error table with the text in its field err, as Redis does.
func pcall(c Call) (results []Value) {
	f := c.required(0)
	err := c.protect(func() { results = c.callback(f, c.Args[1:]...) })
	if err == nil {
		return c.join([]Value{true}, results)
	}
	if t, ok := err.Value.(*Table); ok && isText(t.Get("err")) {
		return []Value{false, t.Get("err")}
	}
	return []Value{false, err.Value}
}

func xpcall(c Call) (results []Value) {
	handler := c.required(1)
	err := c.protect(func() { results = c.callback(c.Args[0]) })
	if err == nil {
		return c.join([]Value{true}, results)
	}
	if c.protect(func() { results = c.callback(handler, err.Value) }) != nil {
		return []Value{false, "error in error handling"}
	}
	return []Value{false, first(results)}
}

func typeOf(c Call) []Value { return one(TypeName(c.required(0))) }

func toString(c Call) []Value {
	v := c.required(0)
	if f := metamethod(v, "__tostring"); f != nil {
		return one(first(c.callback(f, v)))
	}
	switch v := v.(type) {
	case nil:
		return one("nil")
	case bool:
		return one(strconv.FormatBool(v))
	case string:
		return one(v)
	case float64:
		c.Alloc(valueBytes)
		return one(formatNumber(v))
	case *Userdata:
		return one(v.name)
	}
	c.Alloc(valueBytes)
	return one(fmt.Sprintf("%s: 0x%012x", TypeName(v), c.address(v)))
}

// address returns a number that identifies a table or function within this run. Real addresses
// would leak the memory layout of the process.
func (m *Machine) address(v Value) int {
	if m.addresses == nil {
		m.addresses = map[Value]int{}
	}
	if m.addresses[v] == 0 {
		m.Alloc(entryBytes)
		m.addresses[v] = len(m.addresses) + 1
	}
	return m.addresses[v]
}

func toNumber(c Call) []Value {
	var n float64
	var ok bool
	if base := c.integerOr(1, 10); base == 10 {
		n, ok = c.toNumber(c.required(0))
	} else {
		text := c.text(0)
		if base < 2 || base > 36 {
			c.failArg(1, "base out of range")
		}
		n, ok = c.parseInBase(text, base)
	}
	if !ok {
		return one(nil)
	}
	return one(n)
}

var nextFunction = Native(func(c Call) []Value {
	key, value, ok := c.Next(c.table(0), c.Arg(1))
	if !ok {
		c.fail(c.inside(), "invalid key to 'next'")
	}
	if key == nil {
		return one(nil)
	}
	return []Value{key, value}
})

func pairs(c Call) []Value { return []Value{nextFunction, c.table(0), nil} }

var nextElement = Native(func(c Call) []Value {
	i := Value(float64(c.integer(1) + 1))
	if v := c.table(0).Get(i); v != nil {
		return []Value{i, v}
	}
	return nil
})

func ipairs(c Call) []Value { return []Value{nextElement, c.table(0), 0.0} }

func selectArgs(c Call) []Value {
	if s, ok := c.Arg(0).(string); ok && s != "" && s[0] == '#' {
		return one(float64(len(c.Args) - 1))
	}
	n := c.integer(0)
	if n < 0 {
		n += len(c.Args)
	}
	if n < 1 {
		c.failArg(0, "index out of range")
	}
	return c.Args[min(n, len(c.Args)):]
}

func unpack(c Call) []Value {
	t := c.table(0)
	from := c.integerOr(1, 1)
	to := c.integerOr(2, t.Len())
	if from > to {
		return nil
	}
	const maxResults = 8000 // as in C Lua
	if to-from >= maxResults || to-from < 0 {
		c.Failf("too many results to unpack")
	}
	c.Alloc((to - from + 1) * valueBytes)
	values := make([]Value, to-from+1)
	for i := range values {
		values[i] = t.Get(float64(from + i))
	}
	return values
}

func rawGet(c Call) []Value {
	c.chargeScan(c.Arg(1))
	return one(c.table(0).Get(c.required(1)))
}

func rawSet(c Call) []Value {
	t := c.table(0)
	c.rawSet(t, c.required(1), c.required(2), c.inside())
	return one(t)
}

func rawEqual(c Call) []Value {
	c.chargeScan(c.Arg(0))
	return one(c.required(0) == c.required(1))
}

func getMetatable(c Call) []Value {
	switch v := c.required(0).(type) {
	case *Table:
		if substitute := metamethod(v, "__metatable"); substitute != nil {
			return one(substitute)
		}
		if v.meta != nil {
			return one(v.meta)
		}
	case string:
		meta := &Table{}
		c.Alloc(tableBytes + meta.Set("__index", c.stringMethods))
		meta.Freeze()
		return one(meta)
	}
	return one(nil)
}

func setMetatable(c Call) []Value {
	t := c.table(0)
	meta, ok := c.Arg(1).(*Table)
	switch {
	case len(c.Args) < 2 || !ok && c.Args[1] != nil:
		c.failArg(1, "nil or table expected")
	case t.frozen:
		c.failFrozen(c.inside())
	case metamethod(t, "__metatable") != nil:
		c.Failf("cannot change a protected metatable")
	}
	t.meta = meta
	return one(t)
}

// loadString compiles source text into a function. It returns nil and a message for a syntax error.
func loadString(c Call) []Value {
	source := c.text(0)
	var main *proto
	if err := c.protect(func() { main = c.compile(source) }); err != nil {
		return []Value{nil, err.Value}
	}
	return one(&Function{proto: main})
}

// collectGarbage does nothing, because memory is never refunded to a script.
func collectGarbage(Call) []Value { return one(0.0) }

// clock implements os.clock, which returns CPU time in seconds.
func clock(c Call) []Value {
	c.Work(slowSteps)
	return one(c.limits.Clock().Seconds())
}

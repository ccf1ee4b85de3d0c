package lua

import "cmp"

// Call is one call of a native function. Its methods number the arguments from 0, and raise a Lua
// error if an argument has the wrong type.
type Call struct {
	*Machine
	// Args must not be modified.
	Args []Value
	site site
}

// Failf raises an error whose message starts with the position of the call.
func (c Call) Failf(format string, args ...any) { c.fail(c.site, format, args...) }

// Throw raises v as an error.
func (c Call) Throw(v Value) { panic(&Error{Value: v, Line: c.site.line}) }

// DiscardsResults reports whether the call is a statement, so that the script cannot see its results.
func (c Call) DiscardsResults() bool { return c.site.isStatement }

// inside returns the site of an operation that the native function itself performs.
func (c Call) inside() site { return site{line: c.site.line, native: true} }

// callback calls a function on behalf of the native function.
func (c Call) callback(f Value, args ...Value) []Value { return c.call(f, args, c.inside()) }

// failArg raises an error about argument i. Like C Lua, it names the function as the caller did.
func (c Call) failArg(i int, problem string) {
	name := cmp.Or(c.site.operand.name, "?")
	if c.site.operand.kind != "method" {
		i++
	} else if i == 0 {
		c.Failf("calling '%s' on bad self (%s)", name, problem)
	}
	c.Failf("bad argument #%d to '%s' (%s)", i, name, problem)
}

func (c Call) failType(i int, want string) {
	got := "no value"
	if i < len(c.Args) {
		got = TypeName(c.Args[i])
	}
	c.failArg(i, want+" expected, got "+got)
}

// Arg returns argument i, or nil if it is missing.
func (c Call) Arg(i int) Value { return nth(c.Args, i) }

// required returns argument i, which may have any type but must be present.
func (c Call) required(i int) Value {
	if i >= len(c.Args) {
		c.failArg(i, "value expected")
	}
	return c.Args[i]
}

// text returns argument i, which must be a string or a number.
func (c Call) text(i int) string {
	text, ok := Text(c.Arg(i))
	if !ok {
		c.failType(i, "string")
	}
	return text
}

// ToNumber converts argument i, a number or a numeric string. It returns false for other values.
func (c Call) ToNumber(i int) (float64, bool) { return c.toNumber(c.Arg(i)) }

// number returns argument i, which must be a number or a numeric string.
func (c Call) number(i int) float64 {
	n, ok := c.ToNumber(i)
	if !ok {
		c.failType(i, "number")
	}
	return n
}

// integer returns argument i, truncated to an integer.
func (c Call) integer(i int) int { return int(Integer(c.number(i))) }

// integerOr is like integer, but returns fallback if the argument is nil or missing.
func (c Call) integerOr(i, fallback int) int {
	if c.Arg(i) == nil {
		return fallback
	}
	return c.integer(i)
}

func (c Call) table(i int) *Table {
	t, ok := c.Arg(i).(*Table)
	if !ok {
		c.failType(i, "table")
	}
	return t
}

func (c Call) function(i int) *Function {
	f, ok := c.Arg(i).(*Function)
	if !ok {
		c.failType(i, "function")
	}
	return f
}

// library returns a frozen table of native functions.
func library(functions map[string]func(Call) []Value) *Table {
	t := &Table{}
	for name, f := range functions {
		t.Set(name, Native(f))
	}
	t.Freeze()
	return t
}

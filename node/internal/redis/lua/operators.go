package lua

import (
	"math"
	"strings"
)

func (c *compiler) unary(operator string, e operand) operand {
	eval := e.eval
	at := c.here(e.name)
	switch operator {
	case "not":
		return compound(e.stack, func(f *frame) Value { return !isTrue(eval(f)) })
	case "#":
		return compound(e.stack, func(f *frame) Value { return f.length(eval(f), at) })
	}
	return compound(e.stack, func(f *frame) Value { return f.negate(eval(f), at) })
}

func (c *compiler) binary(operator string, a, b operand) operand {
	left := a.eval
	right := b.eval
	stack := max(a.stack, b.stack)
	line := c.lastLine
	switch operator {
	case "and", "or":
		shortCircuitsOn := operator == "or"
		return compound(stack, func(f *frame) Value {
			if v := left(f); isTrue(v) == shortCircuitsOn {
				return v
			}
			return right(f)
		})
	case "==", "~=":
		want := operator == "=="
		return compound(stack, func(f *frame) Value { return f.equal(left(f), right(f), site{line: line}) == want })
	case "<", "<=", ">", ">=":
		swap := operator[0] == '>'
		orEqual := len(operator) == 2
		return compound(stack, func(f *frame) Value {
			x := left(f)
			y := right(f)
			if swap {
				x, y = y, x
			}
			return f.less(x, y, orEqual, site{line: line})
		})
	}
	op := &arithmetic{arithmeticOperators[operator], line, a.name, b.name}
	return compound(stack, func(f *frame) Value {
		a := left(f)
		b := right(f)
		x, okX := a.(float64)
		y, okY := b.(float64)
		if okX && okY {
			return op.compute(x, y)
		}
		return op.coerce(f.Machine, a, b)
	})
}

type arithmeticOperator struct {
	event   string
	compute func(x, y float64) float64
}

var arithmeticOperators = map[string]*arithmeticOperator{
	"+": {"__add", func(x, y float64) float64 { return x + y }},
	"-": {"__sub", func(x, y float64) float64 { return x - y }},
	"*": {"__mul", func(x, y float64) float64 { return x * y }},
	"/": {"__div", func(x, y float64) float64 { return x / y }},
	// The conversion prevents a fused multiply-add, which would round differently.
	"%": {"__mod", func(x, y float64) float64 { return x - float64(math.Floor(x/y)*y) }},
	"^": {"__pow", math.Pow},
}

// arithmetic is one use of an arithmetic operator.
type arithmetic struct {
	*arithmeticOperator
	line        int
	left, right variable
}

// coerce applies the operator to operands that are not both numbers.
func (op *arithmetic) coerce(m *Machine, a, b Value) Value {
	x, okX := m.toNumber(a)
	y, okY := m.toNumber(b)
	if okX && okY {
		return op.compute(x, y)
	}
	result, ok := m.callBinary(op.event, a, b, site{line: op.line})
	if !ok && okX {
		m.failOperand(site{line: op.line, operand: op.right}, "perform arithmetic on", b)
	} else if !ok {
		m.failOperand(site{line: op.line, operand: op.left}, "perform arithmetic on", a)
	}
	return result
}

func (m *Machine) negate(v Value, at site) Value {
	if n, ok := m.toNumber(v); ok {
		return -n
	}
	result, ok := m.callBinary("__unm", v, v, at)
	if !ok {
		m.failOperand(at, "perform arithmetic on", v)
	}
	return result
}

func (m *Machine) length(v Value, at site) Value {
	switch v := v.(type) {
	case string:
		return float64(len(v))
	case *Table:
		return float64(v.Len())
	}
	m.failOperand(at, "get length of", v)
	return nil
}

func (m *Machine) equal(a, b Value, at site) bool {
	m.chargeScan(a)
	if a == b {
		return true
	}
	result, _ := m.callComparison("__eq", a, b, at)
	return result
}

// less reports whether a < b, or whether a <= b if orEqual is set.
func (m *Machine) less(a, b Value, orEqual bool, at site) bool {
	switch x := a.(type) {
	case float64:
		if y, ok := b.(float64); ok {
			return x < y || orEqual && x == y
		}
	case string:
		if y, ok := b.(string); ok {
			m.chargeScan(a)
			return x < y || orEqual && x == y
		}
	}
	if orEqual {
		if result, ok := m.callComparison("__le", a, b, at); ok {
			return result
		}
		if result, ok := m.callComparison("__lt", b, a, at); ok { // a <= b means not (b < a).
			return !result
		}
	} else if result, ok := m.callComparison("__lt", a, b, at); ok {
		return result
	}
	if TypeName(a) != TypeName(b) {
		m.fail(at, "attempt to compare %s with %s", TypeName(a), TypeName(b))
	}
	m.fail(at, "attempt to compare two %s values", TypeName(a))
	return false
}

// concatenation compiles a .. b .. c as one operation, so that each part is copied only once.
func (c *compiler) concatenation(e operand, priority int) operand {
	parts := []expression{e.eval}
	names := []variable{e.name}
	stack := e.stack
	for c.accept("..") {
		e = c.subexpression(priority)
		parts = append(parts, e.eval)
		names = append(names, e.name)
		stack = max(stack, e.stack)
	}
	line := c.lastLine
	return compound(stack+len(parts)*valueBytes, func(f *frame) Value {
		return f.concat(f.evalAll(parts), names, line)
	})
}

// concat joins values from the right. It modifies values.
func (m *Machine) concat(values []Value, names []variable, line int) Value {
	for len(values) > 1 {
		last := len(values) - 1
		from := len(values)
		for from > 0 && isText(values[from-1]) {
			from--
		}
		if from < last {
			values[from] = m.concatTexts(values[from:])
			values = values[:from+1]
			continue
		}
		result, ok := m.callBinary("__concat", values[last-1], values[last], site{line: line})
		if !ok {
			if !isText(values[last-1]) {
				last--
			}
			m.failOperand(site{line: line, operand: names[last]}, "concatenate", values[last])
		}
		values[last-1] = result
		values = values[:last]
	}
	return values[0]
}

func (m *Machine) concatTexts(values []Value) string {
	parts := make([]string, len(values))
	for i, v := range values {
		parts[i], _ = Text(v)
		m.Alloc(len(parts[i]))
	}
	m.Alloc(valueBytes)
	return strings.Join(parts, "")
}

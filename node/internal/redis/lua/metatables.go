package lua

import "math"

// maxIndexChain limits the number of __index or __newindex tables that one access follows.
const maxIndexChain = 100

// metamethod returns the handler of v for an event such as "__add", or nil.
func metamethod(v Value, event string) Value {
	if t, ok := v.(*Table); ok && t.meta != nil {
		return t.meta.Get(event)
	}
	return nil
}

// get evaluates v[key].
func (m *Machine) get(v, key Value, at site) Value {
	for range maxIndexChain {
		m.chargeScan(key)
		var handler Value
		switch v := v.(type) {
		case *Table:
			value := v.Get(key)
			if value != nil || v.meta == nil {
				return value
			}
			if handler = v.meta.Get("__index"); handler == nil {
				return nil
			}
		case string:
			return m.stringMethods.Get(key)
		default:
			m.failOperand(at, "index", v)
		}
		m.Work(4)
		at.operand = variable{}
		if f, ok := handler.(*Function); ok {
			return first(m.call(f, []Value{v, key}, at))
		}
		v = handler
	}
	m.fail(at, "loop in gettable")
	return nil
}

// set executes v[key] = value.
func (m *Machine) set(v, key, value Value, at site) {
	for range maxIndexChain {
		t, ok := v.(*Table)
		if !ok {
			m.failOperand(at, "index", v)
		}
		handler := metamethod(t, "__newindex")
		if handler == nil || t.Get(key) != nil {
			m.rawSet(t, key, value, at)
			return
		}
		m.chargeScan(key)
		m.Work(4)
		at.operand = variable{}
		if f, ok := handler.(*Function); ok {
			m.call(f, []Value{v, key, value}, at)
			return
		}
		v = handler
	}
	m.fail(at, "loop in settable")
}

// rawSet stores a value without consulting metamethods.
func (m *Machine) rawSet(t *Table, key, value Value, at site) {
	switch n, isNumber := key.(float64); {
	case t.frozen:
		m.failFrozen(at)
	case key == nil:
		m.fail(at, "table index is nil")
	case isNumber && math.IsNaN(n):
		m.fail(at, "table index is NaN")
	}
	m.chargeScan(key)
	grown := t.Set(key, value)
	m.Alloc(grown)
	if grown == entryBytes {
		m.compact(t)
	}
}

func (m *Machine) failFrozen(at site) { m.fail(at, "Attempt to modify a readonly table") }

// callBinary calls the metamethod of the first operand that has one. It returns false if neither has.
func (m *Machine) callBinary(event string, a, b Value, at site) (Value, bool) {
	handler := metamethod(a, event)
	if handler == nil {
		handler = metamethod(b, event)
	}
	if handler == nil {
		return nil, false
	}
	return first(m.call(handler, []Value{a, b}, site{line: at.line, native: at.native})), true
}

// callComparison calls a comparison metamethod, which both operands must share.
func (m *Machine) callComparison(event string, a, b Value, at site) (result, ok bool) {
	handler := metamethod(a, event)
	m.chargeScan(handler)
	if handler == nil || handler != metamethod(b, event) {
		return false, false
	}
	return isTrue(first(m.call(handler, []Value{a, b}, at))), true
}

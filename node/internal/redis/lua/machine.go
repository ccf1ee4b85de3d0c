package lua

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strconv"
)

// Source is the name of a script in error messages, as in Redis.
const Source = "user_script"

// Machine holds the state of one script execution. It is not safe for concurrent use, and must be
// discarded after it has returned an error.
type Machine struct {
	// Host is available to the native functions that the caller provides.
	Host any
	// OnUndefined, if not nil, is called with the name of an undefined global that the script reads,
	// or of a nil variable or field that it calls, before the error is raised.
	OnUndefined func(name string)
	// Seed determines the results of math.random until the script calls math.randomseed.
	Seed uint64

	globals *Table
	// variables holds the global variables of this run only; see SetGlobal.
	variables Table
	// stringMethods is the string library.
	stringMethods *Table
	// random and addresses are created on first use.
	random    *rand.Rand
	addresses map[Value]int

	limits    Limits
	cancelled <-chan struct{}
	steps     int // remaining until the next clock check
	allocated int
	granted   int  // by limits.Reserve
	aborted   bool // a LimitError or an interruption is unwinding the stack

	// stack estimates the bytes of Go stack in use, and peakStack is the part already charged.
	stack, peakStack int
	// nativeDepth counts the active native functions.
	nativeDepth int
	// callers holds the line of each active call, innermost last, or 0 if the caller is not Lua code.
	callers []int
}

const (
	// maxStack is far below the size at which the Go runtime terminates the process.
	maxStack = 16 << 20
	// nativeStack is the stack charged for a native function.
	nativeStack = 1024
	// maxNativeDepth limits native functions that call back into the script, as in C Lua.
	maxNativeDepth = 200
)

// Error is a Lua error: a syntax error, a failed operation, or a value passed to error().
type Error struct {
	// Value is usually a string, or a table with the field err.
	Value Value
	// Line is the line that raised the error, or 0 if it is unknown.
	Line int
}

// Error implements error.
func (e *Error) Error() string {
	if text, ok := Text(e.Value); ok {
		return text
	}
	if b, ok := e.Value.(bool); ok {
		return strconv.FormatBool(b)
	}
	return TypeName(e.Value)
}

// ErrInternal reports a bug in this package. The error that wraps it includes the stack trace.
var ErrInternal = errors.New("internal error in the Lua interpreter")

// NewMachine returns a machine that aborts its script when ctx is cancelled or a limit is exceeded.
// globals comes from [NewGlobals] and must be frozen.
func NewMachine(ctx context.Context, globals *Table, limits Limits) *Machine {
	m := &Machine{globals: globals, limits: limits, cancelled: ctx.Done(), steps: stepsPerCheck}
	m.stringMethods, _ = globals.Get("string").(*Table)
	return m
}

// SetGlobal defines a global variable for this machine only.
func (m *Machine) SetGlobal(name string, v Value) { m.variables.Set(name, v) }

// global returns a variable defined by SetGlobal, or raises an error.
func (m *Machine) global(name string, at site) Value {
	m.chargeScan(name)
	v := m.variables.Get(name)
	if v == nil {
		m.noteUndefined(name)
		m.fail(at, "Script attempted to access nonexistent global variable '%s'", name)
	}
	return v
}

func (m *Machine) noteUndefined(name string) {
	if m.OnUndefined != nil {
		m.chargeScan(name)
		m.OnUndefined(name)
	}
}

// Run executes a program and returns its results. Errors are as for [Machine.Do].
func (m *Machine) Run(p *Program) (results []Value, err error) {
	err = m.Do(func() { results = m.call(&Function{proto: p.main}, nil, site{native: true}) })
	return results, err
}

// Do calls f, which may charge work and memory to the machine. The error is an [*Error] if f raised
// a Lua error, a [*LimitError] if it exceeded a limit, the argument of [Machine.Interrupt], or wraps
// [ErrInternal].
func (m *Machine) Do(f func()) (err error) {
	defer func() {
		switch e := recover().(type) {
		case nil:
		case *Error:
			err = e
		case *LimitError:
			err = e
		case interruption:
			err = e.cause
		default:
			err = fmt.Errorf("%w: %v\n%s", ErrInternal, e, debug.Stack())
		}
	}()
	f()
	return nil
}

// interruption is the panic value of Interrupt.
type interruption struct{ cause error }

// Interrupt stops the script from within a native function, and does not return. The script cannot
// catch the error.
func (m *Machine) Interrupt(cause error) {
	m.aborted = true
	panic(interruption{cause})
}

// site identifies an operation in a script, for error messages.
type site struct {
	line int
	// operand is the variable that the operation calls or indexes.
	operand variable
	// native is set if a native function performs the operation. Messages then omit the line.
	native bool
	// isStatement is set for a call whose results are discarded.
	isStatement bool
}

// variable names an operand in error messages. The zero value is an unnamed operand.
type variable struct {
	kind string // "local", "upvalue", "global", "field" or "method"
	name string
}

// fail raises a Lua error with a formatted message.
func (m *Machine) fail(at site, format string, args ...any) {
	size := errorBytes
	for _, arg := range args {
		if s, ok := arg.(string); ok {
			size += 2 * len(s) // Sprintf copies its buffer.
		}
	}
	m.Alloc(size)
	if !at.native {
		format = position(at.line) + format
	}
	panic(&Error{Value: fmt.Sprintf(format, args...), Line: at.line})
}

func position(line int) string { return fmt.Sprintf("%s:%d: ", Source, line) }

// failOperand raises an error such as "attempt to index local 'x' (a nil value)".
func (m *Machine) failOperand(at site, action string, v Value) {
	if at.operand.kind == "" {
		m.fail(at, "attempt to %s a %s value", action, TypeName(v))
	}
	m.fail(at, "attempt to %s %s '%s' (a %s value)", action, at.operand.kind, at.operand.name, TypeName(v))
}

// call calls a function, or a table with a __call metamethod.
func (m *Machine) call(callee Value, args []Value, at site) (results []Value) {
	f, args := m.resolve(callee, args, at)
	line := at.line
	if at.native {
		line = 0
	}
	m.callers = append(m.callers, line)
	if f.native != nil {
		results = m.callNative(f, args, at)
	} else {
		results = m.callLua(f, args, at)
	}
	m.callers = m.callers[:len(m.callers)-1]
	return results
}

// resolve returns the function and the arguments that a call of callee stands for.
func (m *Machine) resolve(callee Value, args []Value, at site) (*Function, []Value) {
	if f, ok := callee.(*Function); ok {
		return f, args
	}
	f, ok := metamethod(callee, "__call").(*Function)
	if !ok {
		if callee == nil {
			m.noteUndefined(at.operand.name)
		}
		m.failOperand(at, "call", callee)
	}
	return f, m.join([]Value{callee}, args)
}

func (m *Machine) callNative(f *Function, args []Value, at site) []Value {
	m.Work(10 + len(args))
	if m.nativeDepth++; m.nativeDepth > maxNativeDepth {
		m.fail(at, "C stack overflow")
	}
	m.pushStack(nativeStack, at)
	results := f.native(Call{Machine: m, Args: args, site: at})
	m.stack -= nativeStack
	m.nativeDepth--
	return results
}

// callLua runs a function of the script, followed by its tail calls.
func (m *Machine) callLua(function *Function, args []Value, at site) []Value {
	for {
		p := function.proto
		m.Work(p.steps)
		m.pushStack(p.stack, at)
		f := &frame{Machine: m, upvalues: function.upvalues, slots: make([]Value, p.slots)}
		f.bind(p, args)
		p.body(f)
		m.stack -= p.stack
		if f.tailCall == nil {
			return f.results
		}
		function = f.tailCall
		args = f.results
		m.callers[len(m.callers)-1] = 0
	}
}

func (m *Machine) pushStack(bytes int, at site) {
	m.stack += bytes
	if m.stack <= m.peakStack {
		return
	}
	if m.stack > maxStack {
		m.fail(at, "stack overflow")
	}
	m.Alloc(m.stack - m.peakStack)
	m.peakStack = m.stack
}

// protect calls f and catches the Lua error that it raises.
func (m *Machine) protect(f func()) (err *Error) {
	stack := m.stack
	nativeDepth := m.nativeDepth
	callers := len(m.callers)
	defer func() {
		if m.aborted {
			return
		}
		switch e := recover().(type) {
		case nil:
		case *Error:
			err = e
			m.steps -= slowSteps + (m.stack-stack)/16 // the cost of unwinding
			m.stack = stack
			m.nativeDepth = nativeDepth
			m.callers = m.callers[:callers]
		default:
			panic(e)
		}
	}()
	f()
	return nil
}

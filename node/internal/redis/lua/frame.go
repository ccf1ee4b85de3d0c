package lua

// proto is the compiled code of one function.
type proto struct {
	parameters []*local
	variadic   bool
	// argTable is Lua 5.1's implicit "arg" variable, or nil if the function does not need it.
	argTable *local
	body     statement
	// captures locates the upvalues of a new closure.
	captures []capture
	// slots is the number of local variables that are in scope at the same time.
	slots int
	// stack estimates the bytes of Go stack and temporaries that one call holds.
	stack int
	// steps is the cost of one pass through the body.
	steps int
}

// frame holds the variables of one call.
type frame struct {
	*Machine
	// slots holds the value of each local variable, or its *cell if a closure captures it.
	slots    []Value
	upvalues []*cell
	varargs  []Value
	// results holds the return values, or the arguments of tailCall if that is set.
	results  []Value
	tailCall *Function
}

// bind assigns the arguments of a call to the parameters of p.
func (f *frame) bind(p *proto, args []Value) {
	for i, parameter := range p.parameters {
		parameter.declare(f, nth(args, i))
	}
	if p.variadic && len(args) > len(p.parameters) {
		f.varargs = args[len(p.parameters):]
	}
	if p.argTable != nil {
		f.Alloc(tableBytes + entryBytes + len(f.varargs)*valueBytes)
		t := NewTable(append([]Value(nil), f.varargs...)...)
		t.Set("n", float64(len(f.varargs)))
		p.argTable.declare(f, t)
	}
}

// cell holds a variable that a closure has captured, so that it can outlive its block.
type cell struct{ value Value }

// local describes a local variable.
type local struct {
	name string
	slot int
	// captured is set if the slot holds a *cell. It does not change after compilation.
	captured bool
	// referenced is set if any code names the variable.
	referenced bool
	// shadowed is the variable of the same name that this variable hides, or nil.
	shadowed *local
}

// declare creates a new instance of the variable.
func (l *local) declare(f *frame, v Value) {
	if l.captured {
		v = &cell{v}
	}
	f.slots[l.slot] = v
}

func (l *local) get(f *frame) Value {
	if l.captured {
		return f.slots[l.slot].(*cell).value
	}
	return f.slots[l.slot]
}

func (l *local) set(f *frame, v Value) {
	if l.captured {
		f.slots[l.slot].(*cell).value = v
	} else {
		f.slots[l.slot] = v
	}
}

// capture locates an upvalue in the enclosing function: one of its local variables or, if local is
// nil, one of its own upvalues.
type capture struct {
	local   *local
	upvalue int
}

// closure instantiates p, capturing its upvalues from the frame.
func (f *frame) closure(p *proto) *Function {
	f.Alloc(functionBytes + len(p.captures)*valueBytes)
	upvalues := make([]*cell, len(p.captures))
	for i, c := range p.captures {
		if c.local != nil {
			upvalues[i] = f.slots[c.local.slot].(*cell)
		} else {
			upvalues[i] = f.upvalues[c.upvalue]
		}
	}
	return &Function{proto: p, upvalues: upvalues}
}

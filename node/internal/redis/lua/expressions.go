package lua

type (
	// expression evaluates to exactly one value.
	expression func(*frame) Value
	// list evaluates to any number of values. The caller must not modify the slice.
	list func(*frame) []Value
)

// operand is a compiled expression, with what the enclosing construct needs to know about it.
type operand struct {
	eval expression
	// all returns every value of a call or of "...". It is nil for other expressions.
	all list
	// call is set for a call, and target for an expression that can be assigned to.
	call   *callExpression
	target *target
	// known is the value of the expression if that is known at compile time, and otherwise nil.
	known Value
	name  variable
	// stack estimates the bytes of Go stack and temporaries that the evaluation holds.
	stack int
}

func constant(v Value) operand { return operand{eval: func(*frame) Value { return v }, known: v} }

// compound returns an operand whose evaluation needs childStack bytes for its subexpressions.
func compound(childStack int, eval expression) operand {
	return operand{eval: eval, stack: stackPerLevel + childStack}
}

// unaryPriority is the priority of not, # and unary minus (reference manual, section 2.5.6).
const unaryPriority = 8

// priority returns how tightly a binary operator binds its left and right operand. It returns zeros
// for other tokens.
func priority(operator string) (left, right int) {
	switch operator {
	case "or":
		return 1, 1
	case "and":
		return 2, 2
	case "<", "<=", ">", ">=", "==", "~=":
		return 3, 3
	case "..":
		return 5, 5 // concatenation collects the whole right-associative chain
	case "+", "-":
		return 6, 6
	case "*", "/", "%":
		return 7, 7
	case "^":
		return 10, 9
	}
	return 0, 0
}

func (c *compiler) expression() operand {
	e := c.subexpression(0)
	c.needStack(e.stack)
	return e
}

func (c *compiler) expressions() []operand {
	operands := []operand{c.expression()}
	for c.accept(",") {
		operands = append(operands, c.expression())
	}
	return operands
}

// subexpression compiles an expression whose binary operators all have a priority above limit.
func (c *compiler) subexpression(limit int) (e operand) {
	c.nest()
	if operator := c.token.kind; operator == "not" || operator == "-" || operator == "#" {
		c.advance()
		e = c.unary(operator, c.subexpression(unaryPriority))
	} else {
		e = c.simple()
	}
	for {
		operator := c.token.kind
		left, right := priority(operator)
		switch {
		case left <= limit:
			c.depth--
			return e
		case operator == "..":
			e = c.concatenation(e, right)
		default:
			c.advance()
			e = c.binary(operator, e, c.subexpression(right))
		}
	}
}

func (c *compiler) simple() operand {
	switch c.token.kind {
	case tokenNumber, tokenString, "nil":
		return constant(c.advance().value)
	case "true", "false":
		return constant(c.advance().kind == "true")
	case "...":
		if !c.variadic {
			c.failSyntax("cannot use '...' outside a vararg function")
		}
		c.advance()
		c.usesVarargs = true
		return operand{
			eval: func(f *frame) Value { return first(f.varargs) },
			all:  func(f *frame) []Value { return f.varargs },
		}
	case "{":
		return c.tableConstructor()
	case "function":
		return c.functionBody(c.advance(), false)
	}
	return c.suffixed()
}

// suffixed compiles a name or a parenthesized expression, followed by any indexes and calls.
func (c *compiler) suffixed() (e operand) {
	switch opening := c.token; {
	case opening.kind == tokenName:
		e = c.variable(c.expectName())
	case c.accept("("):
		e = c.expression()
		e.all = nil
		e.call = nil
		e.target = nil
		c.expectClosing(")", opening)
	default:
		c.failSyntax("unexpected symbol")
	}
	for {
		switch kind := c.token.kind; {
		case c.accept("."):
			e = c.index(e, constant(c.expectName()))
		case c.accept("["):
			key := c.expression()
			c.expect("]")
			e = c.index(e, key)
		case c.accept(":"):
			e = c.methodCall(e, c.expectName())
		case kind == "(" || kind == "{" || kind == tokenString:
			e = c.functionCall(e)
		default:
			return e
		}
	}
}

func (c *compiler) variable(name string) operand {
	found, ok := c.lookup(c.scope, name)
	l := found.local
	i := found.upvalue
	switch {
	case !ok:
		return c.globalVariable(name)
	case l != nil:
		store := func(f *frame, _, _, v Value, _ int) { l.set(f, v) }
		return operand{eval: l.get, target: &target{store: store}, name: variable{"local", name}}
	}
	return operand{
		eval:   func(f *frame) Value { return f.upvalues[i].value },
		target: &target{store: func(f *frame, _, _, v Value, _ int) { f.upvalues[i].value = v }},
		name:   variable{"upvalue", name},
	}
}

// globalVariable resolves shared globals at compile time, which is safe because they are frozen.
func (c *compiler) globalVariable(name string) operand {
	e := constant(c.machine.globals.Get(name))
	line := c.lastLine
	if e.known == nil {
		e.eval = func(f *frame) Value { return f.global(name, site{line: line}) }
	}
	e.name = variable{"global", name}
	e.target = &target{store: func(f *frame, _, _, _ Value, line int) { f.failFrozen(site{line: line}) }}
	return e
}

func (c *compiler) index(object, key operand) operand {
	t := &target{object: object.eval, key: key.eval}
	at := new(c.here(object.name))
	t.store = func(f *frame, object, key, v Value, line int) {
		f.set(object, key, v, site{line: line, operand: at.operand})
	}
	e := compound(max(object.stack, key.stack), func(f *frame) Value { return f.get(t.object(f), t.key(f), *at) })
	name, isName := key.known.(string)
	if !isName {
		name = "?"
	} else if library, ok := object.known.(*Table); ok && library.Get(name) != nil {
		e = constant(library.Get(name))
	}
	e.target = t
	e.name = variable{"field", name}
	return e
}

// list compiles an expression list, in which the last operand contributes all its values. It also
// returns the stack that the evaluation needs.
func (c *compiler) list(operands []operand) (values list, stack int) {
	heads := make([]expression, len(operands))
	for i, e := range operands {
		heads[i] = e.eval
		stack = max(stack, e.stack)
	}
	stack += stackPerLevel + len(operands)*valueBytes
	c.needStack(stack)
	last := len(operands) - 1
	if last < 0 || operands[last].all == nil {
		return func(f *frame) []Value { return f.evalAll(heads) }, stack
	}
	heads = heads[:last]
	tail := operands[last].all
	if last == 0 {
		return tail, stack
	}
	return func(f *frame) []Value { return f.join(f.evalAll(heads), tail(f)) }, stack
}

func (f *frame) evalAll(expressions []expression) []Value {
	values := make([]Value, len(expressions))
	for i, e := range expressions {
		values[i] = e(f)
	}
	return values
}

// callExpression is a compiled call.
type callExpression struct {
	// prepare evaluates the callee and the arguments.
	prepare func(*frame) (callee Value, args []Value)
	site    site
}

func (call *callExpression) operand(childStack int) operand {
	all := func(f *frame) []Value {
		callee, args := call.prepare(f)
		return f.call(callee, args, call.site)
	}
	e := compound(stackPerLevel+childStack, func(f *frame) Value { return first(all(f)) })
	e.all = all
	e.call = call
	return e
}

func (c *compiler) functionCall(callee operand) operand {
	call := &callExpression{site: site{line: c.token.line, operand: callee.name}}
	function := callee.eval
	args, stack := c.list(c.arguments())
	call.prepare = func(f *frame) (Value, []Value) { return function(f), args(f) }
	return call.operand(max(callee.stack, stack))
}

func (c *compiler) methodCall(receiver operand, name string) operand {
	call := &callExpression{site: site{line: c.token.line, operand: variable{"method", name}}}
	object := receiver.eval
	key := Value(name)
	at := c.here(receiver.name)
	args, stack := c.list(c.arguments())
	call.prepare = func(f *frame) (Value, []Value) {
		self := object(f)
		method := f.get(self, key, at)
		return method, f.join([]Value{self}, args(f))
	}
	return call.operand(max(receiver.stack, stack))
}

func (c *compiler) arguments() (operands []operand) {
	switch c.token.kind {
	case tokenString, "{":
		return []operand{c.simple()}
	case "(":
		if c.token.line != c.lastLine {
			c.failSyntax("ambiguous syntax (function call x new statement)")
		}
	default:
		c.failSyntax("function arguments expected")
	}
	opening := c.advance()
	if c.token.kind != ")" {
		operands = c.expressions()
	}
	c.expectClosing(")", opening)
	return operands
}

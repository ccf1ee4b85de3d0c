package lua

// statement executes a compiled statement.
type statement func(*frame) flow

// flow is where execution continues after a statement.
type flow int

const (
	flowNext flow = iota
	flowBreak
	flowReturn
)

func (c *compiler) atBlockEnd() bool {
	switch c.token.kind {
	case "else", "elseif", "end", "until", tokenEOF:
		return true
	}
	return false
}

// block compiles statements in a scope of their own.
func (c *compiler) block() statement {
	outer := len(c.locals)
	body := c.statements()
	c.dropLocals(outer)
	return body
}

func (c *compiler) statements() statement {
	c.nest()
	var body []statement
	for isLast := false; !isLast && !c.atBlockEnd(); {
		if !c.accept(";") {
			isLast = c.token.kind == "return" || c.token.kind == "break"
			body = append(body, c.statement())
			c.accept(";")
		}
	}
	c.depth--
	if len(body) == 1 {
		return body[0]
	}
	return func(f *frame) flow {
		for _, s := range body {
			if next := s(f); next != flowNext {
				return next
			}
		}
		return flowNext
	}
}

func (c *compiler) statement() statement {
	switch c.token.kind {
	case "do":
		opening := c.advance()
		body := c.block()
		c.expectClosing("end", opening)
		return body
	case "if":
		return c.ifStatement()
	case "while":
		return c.whileLoop()
	case "repeat":
		return c.repeatLoop()
	case "for":
		return c.forLoop()
	case "function":
		return c.functionStatement()
	case "local":
		return c.localStatement()
	case "return":
		return c.returnStatement()
	case "break":
		if c.advance(); c.loops == 0 {
			c.failSyntax("no loop to break")
		}
		return func(*frame) flow { return flowBreak }
	}
	first := c.suffixed()
	c.needStack(first.stack)
	if first.call == nil {
		return c.assignment(first)
	}
	first.call.site.isStatement = true
	call := first.all
	return func(f *frame) flow {
		call(f)
		return flowNext
	}
}

func (c *compiler) ifStatement() statement {
	type branch struct {
		condition expression
		body      statement
	}
	var branches []branch
	opening := c.advance()
	for more := true; more; more = c.accept("elseif") {
		condition := c.expression().eval
		c.expect("then")
		branches = append(branches, branch{condition, c.block()})
	}
	if c.accept("else") {
		branches = append(branches, branch{constant(true).eval, c.block()})
	}
	c.expectClosing("end", opening)
	return func(f *frame) flow {
		for _, b := range branches {
			if isTrue(b.condition(f)) {
				return b.body(f)
			}
		}
		return flowNext
	}
}

func (c *compiler) returnStatement() statement {
	c.advance()
	var operands []operand
	if !c.atBlockEnd() && c.token.kind != ";" {
		operands = c.expressions()
	}
	if len(operands) == 1 && operands[0].call != nil {
		return tailCall(operands[0].call)
	}
	results, _ := c.list(operands)
	return func(f *frame) flow {
		f.results = results(f)
		return flowReturn
	}
}

// tailCall compiles "return f(...)". A Lua function is left to callLua, which runs it after the
// current frame has been released.
func tailCall(call *callExpression) statement {
	return func(f *frame) flow {
		callee, args := call.prepare(f)
		function, args := f.resolve(callee, args, call.site)
		if function.native != nil {
			f.results = f.call(function, args, call.site)
		} else {
			f.tailCall = function
			f.results = args
		}
		return flowReturn
	}
}

// functionStatement compiles "function a.b:c() ... end".
func (c *compiler) functionStatement() statement {
	opening := c.advance()
	name := c.variable(c.expectName())
	for c.accept(".") {
		name = c.index(name, constant(c.expectName()))
	}
	isMethod := c.accept(":")
	if isMethod {
		name = c.index(name, constant(c.expectName()))
	}
	c.needStack(name.stack)
	return assignOne(name, c.functionBody(opening, isMethod).eval, opening.line)
}

func (c *compiler) localStatement() statement {
	c.advance()
	if opening := c.token; c.accept("function") {
		l := c.declare(c.expectName()) // The function can refer to itself.
		function := c.functionBody(opening, false).eval
		return func(f *frame) flow {
			l.declare(f, nil)
			l.set(f, function(f))
			return flowNext
		}
	}
	names := c.names()
	var operands []operand
	if c.accept("=") {
		operands = c.expressions()
	}
	locals := c.declareAll(names)
	if len(locals) == 1 && len(operands) == 1 {
		l := locals[0]
		value := operands[0].eval
		return func(f *frame) flow {
			l.declare(f, value(f))
			return flowNext
		}
	}
	values, _ := c.list(operands)
	return func(f *frame) flow {
		f.declareAll(locals, values(f))
		return flowNext
	}
}

func (f *frame) declareAll(locals []*local, values []Value) {
	for i, l := range locals {
		l.declare(f, nth(values, i))
	}
}

func (c *compiler) names() []string {
	names := []string{c.expectName()}
	for c.accept(",") {
		names = append(names, c.expectName())
	}
	return names
}

// target is the left side of an assignment.
type target struct {
	// object and key are nil unless the target is a table field.
	object, key expression
	store       func(f *frame, object, key, value Value, line int)
}

// locate evaluates the subexpressions of the target.
func (t *target) locate(f *frame) (object, key Value) {
	if t.object == nil {
		return nil, nil
	}
	return t.object(f), t.key(f)
}

// assignment compiles an assignment whose first target has been parsed. As in C Lua, it evaluates
// all expressions from left to right and then assigns from right to left.
func (c *compiler) assignment(first operand) statement {
	var targets []*target
	for next := first; ; next = c.suffixed() {
		if next.target == nil {
			c.failSyntax("syntax error")
		}
		targets = append(targets, next.target)
		c.needStack(next.stack)
		if !c.accept(",") {
			break
		}
	}
	c.expect("=")
	operands := c.expressions()
	line := c.lastLine
	if len(targets) == 1 && len(operands) == 1 {
		return assignOne(first, operands[0].eval, line)
	}
	list, stack := c.list(operands)
	c.needStack(stack + 2*len(targets)*valueBytes)
	return func(f *frame) flow {
		places := make([][2]Value, len(targets))
		for i, t := range targets {
			places[i][0], places[i][1] = t.locate(f)
		}
		values := list(f)
		for i := len(targets) - 1; i >= 0; i-- {
			targets[i].store(f, places[i][0], places[i][1], nth(values, i), line)
		}
		return flowNext
	}
}

func assignOne(left operand, value expression, line int) statement {
	t := left.target
	return func(f *frame) flow {
		object, key := t.locate(f)
		t.store(f, object, key, value(f), line)
		return flowNext
	}
}

package lua

import "fmt"

// Program is a compiled script. Any number of machines with the same globals may run it concurrently.
type Program struct {
	main *proto
	size int
}

// Size returns the approximate memory of the compiled code in bytes, excluding the source text.
func (p *Program) Size() int { return p.size }

// Compile compiles a script within the machine's limits. Errors are as for [Machine.Do]; a syntax
// error is an [*Error].
func (m *Machine) Compile(source string) (p *Program, err error) {
	err = m.Do(func() {
		before := m.allocated
		main := m.compile(source)
		p = &Program{main: main, size: m.allocated - before}
	})
	return p, err
}

func (m *Machine) compile(source string) *proto {
	c := &compiler{machine: m, rest: source, line: 1}
	c.advance()
	c.openFunction()
	c.variadic = true
	c.body = c.block()
	if c.token.kind != tokenEOF {
		c.failExpected(tokenEOF)
	}
	return c.closeFunction()
}

// compiler is a recursive-descent parser for the grammar in section 8 of the reference manual. It
// produces closures directly, without a syntax tree.
type compiler struct {
	lexer
	*scope
	token token
	// lookahead is the token after token, if peek has scanned it.
	lookahead *token
	// lastLine is the line of the last consumed token, and consumed the number of consumed tokens.
	lastLine, consumed int
	// depth is the current nesting of blocks and expressions.
	depth int
}

// scope is the state of the function that is being compiled.
type scope struct {
	*proto
	outer *scope
	// locals holds the variables in scope, innermost last. visible indexes them by name.
	locals  []*local
	visible map[string]*local
	// upvalues maps a name to its index in proto.captures.
	upvalues map[string]int
	// firstToken and baseDepth are compiler.consumed and compiler.depth at the start of the function.
	firstToken, baseDepth int
	loops                 int // the number of enclosing loops
	usesVarargs           bool
}

const (
	// maxDepth limits the nesting of blocks and expressions, as in C Lua.
	maxDepth = 200
	// stackPerLevel estimates the Go stack that one nested closure uses, and stackPerCall the stack
	// and temporaries of a function call.
	stackPerLevel = 256
	stackPerCall  = 1024
	// scopeBytes estimates the memory of a scope and its proto.
	scopeBytes = 300
)

func (c *compiler) advance() token {
	t := c.token
	c.lastLine = t.line
	c.consumed++
	if c.lookahead != nil {
		c.token = *c.lookahead
		c.lookahead = nil
	} else {
		c.token = c.scan()
	}
	return t
}

// peek returns the kind of the token after the current token.
func (c *compiler) peek() string {
	if c.lookahead == nil {
		c.lookahead = new(c.scan())
	}
	return c.lookahead.kind
}

// accept consumes the current token if it is of the given kind.
func (c *compiler) accept(kind string) bool {
	if c.token.kind != kind {
		return false
	}
	c.advance()
	return true
}

func (c *compiler) expect(kind string) token {
	if c.token.kind != kind {
		c.failExpected(kind)
	}
	return c.advance()
}

func (c *compiler) expectName() string { return c.expect(tokenName).text }

// expectClosing consumes the token that closes the construct started by opening.
func (c *compiler) expectClosing(kind string, opening token) {
	if c.token.kind != kind && opening.line != c.line {
		c.failSyntax(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", kind, opening.kind, opening.line))
	}
	c.expect(kind)
}

func (c *compiler) failExpected(kind string) { c.failSyntax("'" + kind + "' expected") }

// failSyntax raises an error at the current token. Like C Lua, it quotes a string with its escapes decoded.
func (c *compiler) failSyntax(message string) {
	near := c.token.text
	if value, ok := c.token.value.(string); ok && near[0] != '[' {
		near = near[:1] + truncate(value) + near[:1]
	}
	c.fail(message, near)
}

// here returns the site of an operation whose last token was just consumed.
func (c *compiler) here(operand variable) site { return site{line: c.lastLine, operand: operand} }

// nest enters a level of nesting. The caller decrements c.depth to leave it.
func (c *compiler) nest() {
	if c.depth++; c.depth > maxDepth {
		c.machine.fail(site{line: c.line}, "chunk has too many syntax levels")
	}
	c.needStack(0)
}

// needStack records that the function needs bytes of stack at the current nesting level.
func (c *compiler) needStack(bytes int) {
	c.stack = max(c.stack, (c.depth-c.baseDepth)*stackPerLevel+bytes)
}

func (c *compiler) openFunction() {
	c.machine.Alloc(scopeBytes)
	c.scope = &scope{
		proto: &proto{}, outer: c.scope, firstToken: c.consumed, baseDepth: c.depth,
		visible: map[string]*local{}, upvalues: map[string]int{},
	}
}

func (c *compiler) closeFunction() *proto {
	p := c.proto
	p.steps = 10 + c.consumed - c.firstToken
	p.stack += stackPerCall + p.slots*valueBytes
	c.scope = c.outer
	return p
}

// functionBody compiles a parameter list and a body. opening is the keyword "function".
func (c *compiler) functionBody(opening token, isMethod bool) operand {
	c.openFunction()
	if isMethod {
		c.parameters = append(c.parameters, c.declare("self"))
	}
	c.expect("(")
	for more := c.token.kind != ")"; more; more = !c.variadic && c.accept(",") {
		switch {
		case c.token.kind == tokenName:
			c.parameters = append(c.parameters, c.declare(c.expectName()))
		case c.accept("..."):
			c.variadic = true
			c.argTable = c.declare("arg")
		default:
			c.failSyntax("<name> or '...' expected")
		}
	}
	c.expect(")")
	c.body = c.block()
	c.expectClosing("end", opening)
	if arg := c.argTable; arg != nil && (c.usesVarargs || !arg.referenced) {
		// In a function that uses "...", arg is nil.
		body := c.body
		c.argTable = nil
		c.body = func(f *frame) flow {
			arg.declare(f, nil)
			return body(f)
		}
	}
	p := c.closeFunction()
	return operand{eval: func(f *frame) Value { return f.closure(p) }}
}

// declare brings a new local variable into scope.
func (c *compiler) declare(name string) *local {
	c.machine.Alloc(entryBytes)
	l := &local{name: name, slot: len(c.locals), shadowed: c.visible[name]}
	c.locals = append(c.locals, l)
	c.visible[name] = l
	c.slots = max(c.slots, len(c.locals))
	return l
}

func (c *compiler) declareAll(names []string) []*local {
	locals := make([]*local, len(names))
	for i, name := range names {
		locals[i] = c.declare(name)
	}
	return locals
}

// dropLocals takes all local variables except the first keep out of scope.
func (c *compiler) dropLocals(keep int) {
	for i := len(c.locals) - 1; i >= keep; i-- {
		c.visible[c.locals[i].name] = c.locals[i].shadowed
	}
	c.locals = c.locals[:keep]
}

// lookup resolves a name in the function s to a local variable or an upvalue. It returns false for a
// global variable.
func (c *compiler) lookup(s *scope, name string) (capture, bool) {
	if s == nil {
		return capture{}, false
	}
	c.machine.Work(4 + len(name)/bulkBytesPerStep)
	if l := s.visible[name]; l != nil {
		l.referenced = true
		return capture{local: l}, true
	}
	// The enclosing scopes do not change while s is compiled, so an upvalue can be reused by name.
	if i, ok := s.upvalues[name]; ok {
		return capture{upvalue: i}, true
	}
	outer, ok := c.lookup(s.outer, name)
	if !ok {
		return capture{}, false
	}
	if outer.local != nil {
		outer.local.captured = true
	}
	c.machine.Alloc(entryBytes)
	s.upvalues[name] = len(s.captures)
	s.captures = append(s.captures, outer)
	return capture{upvalue: len(s.captures) - 1}, true
}

package lua

// loop runs iteration until it breaks or returns, and charges steps for each pass. The cost of a pass
// is the number of tokens in the loop.
func (f *frame) loop(steps int, iteration statement) flow {
	for {
		f.Work(steps)
		switch iteration(f) {
		case flowBreak:
			return flowNext
		case flowReturn:
			return flowReturn
		}
	}
}

// loopBody compiles "do ... end".
func (c *compiler) loopBody(opening token) statement {
	c.expect("do")
	c.loops++
	body := c.block()
	c.loops--
	c.expectClosing("end", opening)
	return body
}

func (c *compiler) whileLoop() statement {
	start := c.consumed
	opening := c.advance()
	condition := c.expression().eval
	body := c.loopBody(opening)
	steps := c.consumed - start
	return func(f *frame) flow {
		return f.loop(steps, func(f *frame) flow {
			if !isTrue(condition(f)) {
				return flowBreak
			}
			return body(f)
		})
	}
}

// repeatLoop compiles a loop whose condition can see the local variables of the body.
func (c *compiler) repeatLoop() statement {
	outer := len(c.locals)
	start := c.consumed
	opening := c.advance()
	c.loops++
	body := c.statements()
	c.loops--
	c.expectClosing("until", opening)
	condition := c.expression().eval
	c.dropLocals(outer)
	steps := c.consumed - start
	return func(f *frame) flow {
		return f.loop(steps, func(f *frame) flow {
			next := body(f)
			if next == flowNext && isTrue(condition(f)) {
				return flowBreak
			}
			return next
		})
	}
}

func (c *compiler) forLoop() (loop statement) {
	outer := len(c.locals)
	opening := c.advance()
	if c.token.kind == tokenName && c.peek() == "=" {
		loop = c.numericFor(opening)
	} else {
		loop = c.genericFor(opening)
	}
	c.dropLocals(outer)
	return loop
}

func (c *compiler) numericFor(opening token) statement {
	start := c.consumed
	name := c.expectName()
	c.expect("=")
	first := c.expression().eval
	c.expect(",")
	limit := c.expression().eval
	step := constant(1.0).eval
	if c.accept(",") {
		step = c.expression().eval
	}
	at := site{line: c.token.line}
	counter := c.declare(name)
	body := c.loopBody(opening)
	steps := c.consumed - start
	return func(f *frame) flow {
		a := first(f)
		b := limit(f)
		s := step(f)
		i := f.forNumber(a, "initial value", at)
		last := f.forNumber(b, "limit", at)
		by := f.forNumber(s, "step", at)
		i -= by // C Lua does the same, which affects the rounding of fractional steps.
		return f.loop(steps, func(f *frame) flow {
			if i += by; !(by > 0 && i <= last || by <= 0 && i >= last) {
				return flowBreak
			}
			counter.declare(f, i)
			return body(f)
		})
	}
}

func (m *Machine) forNumber(v Value, what string, at site) float64 {
	n, ok := m.toNumber(v)
	if !ok {
		m.fail(at, "'for' %s must be a number", what)
	}
	return n
}

func (c *compiler) genericFor(opening token) statement {
	start := c.consumed
	names := c.names()
	if len(names) == 1 && c.token.kind != "in" {
		c.failSyntax("'=' or 'in' expected")
	}
	c.expect("in")
	at := site{line: c.token.line}
	list, _ := c.list(c.expressions())
	locals := c.declareAll(names)
	body := c.loopBody(opening)
	steps := c.consumed - start
	return func(f *frame) flow {
		values := list(f)
		iterator := nth(values, 0)
		state := nth(values, 1)
		control := nth(values, 2)
		return f.loop(steps, func(f *frame) flow {
			values := f.call(iterator, []Value{state, control}, at)
			if control = first(values); control == nil {
				return flowBreak
			}
			f.declareAll(locals, values)
			return body(f)
		})
	}
}

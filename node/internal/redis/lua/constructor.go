package lua

// field is one field of a table constructor.
type field struct {
	key   expression // nil for a list item
	value expression
	line  int
}

// constructor is a compiled table constructor (reference manual, section 2.5.7).
type constructor struct {
	fields []field
	// items is the number of list items in fields.
	items int
	// tail is the last field if that is a call or "...", which contributes all its values.
	tail list
}

func (c *compiler) tableConstructor() operand {
	opening := c.expect("{")
	var table constructor
	stack := 0
	for more := true; more && c.token.kind != "}"; more = c.accept(",") || c.accept(";") {
		key := c.fieldKey()
		value := c.expression()
		stack = max(stack, key.stack, value.stack)
		table.fields = append(table.fields, field{key.eval, value.eval, c.lastLine})
		table.tail = nil
		if key.eval == nil {
			table.items++
			table.tail = value.all
		}
	}
	c.expectClosing("}", opening)
	if table.tail != nil {
		table.fields = table.fields[:len(table.fields)-1]
		table.items--
	}
	return compound(stack, table.build)
}

// fieldKey compiles "name =" or "[key] =". It returns the zero operand for a list item.
func (c *compiler) fieldKey() (key operand) {
	switch {
	case c.token.kind == tokenName && c.peek() == "=":
		key = constant(c.expectName())
	case c.accept("["):
		key = c.expression()
		c.expect("]")
	default:
		return operand{}
	}
	c.expect("=")
	return key
}

// build evaluates the fields in source order. As in C Lua, the list items are stored last, so they
// override explicit integer keys.
func (c *constructor) build(f *frame) Value {
	f.Alloc(tableBytes + c.items*valueBytes)
	t := &Table{}
	items := make([]Value, 0, c.items)
	for _, field := range c.fields {
		if field.key == nil {
			items = append(items, field.value(f))
		} else {
			f.rawSet(t, field.key(f), field.value(f), site{line: field.line})
		}
	}
	if c.tail != nil {
		more := c.tail(f)
		f.Alloc(len(more) * valueBytes)
		items = append(items, more...)
	}
	t.setList(items)
	return t
}

package lua

import "strings"

// capture returns capture i. If the pattern has no captures, capture 0 is the whole match.
func (m *matcher) capture(i, start, end int) Value {
	if i >= len(m.captures) {
		if i > 0 {
			m.Failf("invalid capture index")
		}
		return m.source[start:end]
	}
	switch c := m.captures[i]; c.end {
	case unclosed:
		m.Failf("unfinished capture")
		return nil
	case positionCapture:
		return float64(c.start + 1)
	default:
		return m.source[c.start:c.end]
	}
}

// allCaptures returns the captures, or the whole match if the pattern has none.
func (m *matcher) allCaptures(start, end int) []Value {
	m.Alloc(max(len(m.captures), 1) * valueBytes)
	values := make([]Value, max(len(m.captures), 1))
	for i := range values {
		values[i] = m.capture(i, start, end)
	}
	return values
}

// searchArguments returns the arguments that string.find and string.match share.
func (c Call) searchArguments() (source, pattern string, from int) {
	source = c.text(0)
	pattern = c.text(1)
	from, _ = sliceBounds(c.integerOr(2, 1), -1, len(source))
	return source, pattern, from
}

func stringFind(c Call) []Value {
	source, pattern, from := c.searchArguments()
	isLiteral := func(b byte) bool { return strings.IndexByte("^$*+?.([%-", b) < 0 }
	if isTrue(c.Arg(3)) || c.countWhile(pattern, isLiteral) == len(pattern) {
		at := c.indexOf(source[from:], pattern)
		if at < 0 {
			return one(nil)
		}
		return []Value{float64(from + at + 1), float64(from + at + len(pattern))}
	}
	m := newMatcher(c, source, pattern)
	start, end := m.search(from)
	if end == noMatch {
		return one(nil)
	}
	found := []Value{float64(start + 1), float64(end)}
	if len(m.captures) > 0 {
		found = append(found, m.allCaptures(start, end)...)
	}
	return found
}

// indexOf is like strings.Index, which cannot be interrupted and is quadratic in the worst case.
func (m *Machine) indexOf(s, substring string) int {
	if substring == "" {
		return 0
	}
	for at := 0; len(s)-at >= len(substring); at++ {
		skip := strings.IndexByte(s[at:], substring[0])
		if skip < 0 {
			m.chargeScan(s[at:])
			break
		}
		m.Work(1 + (skip+len(substring))/bulkBytesPerStep)
		if at += skip; strings.HasPrefix(s[at:], substring) {
			return at
		}
	}
	return -1
}

func stringMatch(c Call) []Value {
	source, pattern, from := c.searchArguments()
	m := newMatcher(c, source, pattern)
	if start, end := m.search(from); end != noMatch {
		return m.allCaptures(start, end)
	}
	return one(nil)
}

func stringGmatch(c Call) []Value {
	source := c.text(0)
	pattern := c.text(1)
	c.Alloc(functionBytes)
	from := 0
	return one(Native(func(c Call) []Value {
		m := &matcher{Call: c, source: source, pattern: pattern} // A leading ^ is not an anchor here.
		start, end := m.search(from)
		if end == noMatch {
			return nil
		}
		from = max(end, start+1)
		return m.allCaptures(start, end)
	}))
}

func stringGsub(c Call) []Value {
	source := c.text(0)
	pattern := c.text(1)
	limit := c.integerOr(3, len(source)+1)
	switch c.Arg(2).(type) {
	case string, float64, *Table, *Function:
	default:
		c.failArg(2, "string/function/table expected")
	}
	m := newMatcher(c, source, pattern)
	out := buffer{machine: c.Machine}
	copied := 0
	count := 0
	for from := 0; count < limit && (count == 0 || !m.anchored); count++ {
		start, end := m.search(from)
		if end == noMatch {
			break
		}
		out.write(source[copied:start])
		m.writeReplacement(&out, start, end)
		copied = end
		from = max(end, start+1)
	}
	out.write(source[copied:])
	return []Value{out.String(), float64(count)}
}

// writeReplacement writes the text that string.gsub substitutes for a match.
func (m *matcher) writeReplacement(out *buffer, start, end int) {
	var v Value
	switch r := m.Args[2].(type) {
	case *Table:
		v = m.get(r, m.capture(0, start, end), m.inside())
	case *Function:
		v = first(m.callback(r, m.allCaptures(start, end)...))
	default:
		m.expand(out, m.text(2), start, end)
		return
	}
	if !isTrue(v) {
		v = m.source[start:end]
	}
	text, ok := Text(v)
	if !ok {
		m.Failf("invalid replacement value (a %s)", TypeName(v))
	}
	out.write(text)
}

// expand writes template with %0 replaced by the match, and %1 to %9 by its captures.
func (m *matcher) expand(out *buffer, template string, start, end int) {
	for {
		text, rest, found := strings.Cut(template, "%")
		if out.write(text); !found {
			return
		}
		switch {
		case rest == "":
			out.write("\x00") // C Lua reads the terminator of the string.
			return
		case rest[0] == '0':
			text = m.source[start:end]
		case isDigit(rest[0]):
			text, _ = Text(m.capture(int(rest[0]-'1'), start, end))
		default:
			text = rest[:1]
		}
		out.write(text)
		template = rest[1:]
	}
}

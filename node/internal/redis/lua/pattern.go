package lua

import "strings"

// matcher matches a string against a Lua pattern (reference manual, section 5.4.1). It backtracks,
// which can take time polynomial in the length of the string, so every step is charged.
type matcher struct {
	Call
	source, pattern string
	// anchored is set if the pattern started with ^, which has been removed.
	anchored bool
	captures []span
	depth    int
}

// span is the part of the source that a capture covers. end may be unclosed or positionCapture.
type span struct{ start, end int }

const (
	// unclosed marks a capture whose closing parenthesis has not been reached.
	unclosed = -1
	// positionCapture marks the empty capture (), which yields its position.
	positionCapture = -2
	// noMatch is the end position of a failed match.
	noMatch = -1
	// maxCaptures and maxPatternDepth are as in C Lua.
	maxCaptures     = 32
	maxPatternDepth = 200
)

func newMatcher(c Call, source, pattern string) *matcher {
	pattern, anchored := strings.CutPrefix(pattern, "^")
	return &matcher{Call: c, source: source, pattern: pattern, anchored: anchored}
}

// search returns the first match that starts at or after from. end is noMatch if there is none.
func (m *matcher) search(from int) (start, end int) {
	for start = from; start <= len(m.source); start++ {
		m.captures = m.captures[:0]
		if end = m.match(start, 0); end != noMatch || m.anchored {
			return start, end
		}
	}
	return 0, noMatch
}

// match matches pattern[p:] at source[s:] and returns the end of the match.
func (m *matcher) match(s, p int) int {
	if m.depth++; m.depth > maxPatternDepth {
		m.Failf("pattern too complex")
	}
	defer func() { m.depth-- }()
	for p < len(m.pattern) {
		m.Work(1)
		switch c := m.pattern[p]; {
		case c == '(':
			return m.openCapture(s, p+1)
		case c == ')':
			return m.closeCapture(s, p+1)
		case c == '$' && p+1 == len(m.pattern):
			if s == len(m.source) {
				return s
			}
			return noMatch
		case c == '%' && p+1 < len(m.pattern) && m.isSpecial(m.pattern[p+1]):
			if s, p = m.special(s, p+1); s == noMatch {
				return noMatch
			}
			continue
		}
		end := m.classEnd(p)
		suffix := byte(0)
		if end < len(m.pattern) {
			suffix = m.pattern[end]
		}
		switch suffix {
		case '*', '+':
			return m.longest(s, p, end, suffix == '+')
		case '-':
			return m.shortest(s, p, end)
		case '?':
			if m.single(s, p, end) {
				if e := m.match(s+1, end+1); e != noMatch {
					return e
				}
			}
			p = end + 1
		default:
			if !m.single(s, p, end) {
				return noMatch
			}
			s++
			p = end
		}
	}
	return s
}

func (m *matcher) isSpecial(c byte) bool { return c == 'b' || c == 'f' || isDigit(c) }

// special matches %b, %f or a back reference, and returns the positions at which to continue.
func (m *matcher) special(s, p int) (nextS, nextP int) {
	switch m.pattern[p] {
	case 'b':
		if p+2 >= len(m.pattern) {
			m.Failf("unbalanced pattern")
		}
		return m.balanced(s, m.pattern[p+1], m.pattern[p+2]), p + 3
	case 'f':
		if p+1 >= len(m.pattern) || m.pattern[p+1] != '[' {
			m.Failf("missing '[' after '%%f' in pattern")
		}
		end := m.classEnd(p + 1)
		var before, after byte
		if s > 0 {
			before = m.source[s-1]
		}
		if s < len(m.source) {
			after = m.source[s]
		}
		if m.inSet(before, p+1, end) || !m.inSet(after, p+1, end) {
			return noMatch, 0
		}
		return s, end
	}
	i := int(m.pattern[p] - '1')
	if i < 0 || i >= len(m.captures) || m.captures[i].end == unclosed {
		m.Failf("invalid capture index")
	}
	if m.captures[i].end == positionCapture {
		return noMatch, 0
	}
	part := m.source[m.captures[i].start:m.captures[i].end]
	m.Work(len(part) / bulkBytesPerStep)
	if !strings.HasPrefix(m.source[s:], part) {
		return noMatch, 0
	}
	return s + len(part), p + 1
}

// balanced matches %bxy, where first is x and last is y.
func (m *matcher) balanced(s int, first, last byte) int {
	if s >= len(m.source) || m.source[s] != first {
		return noMatch
	}
	depth := 1
	for i := s + 1; i < len(m.source); i++ {
		m.Work(1)
		if m.source[i] == last {
			if depth--; depth == 0 {
				return i + 1
			}
		} else if m.source[i] == first {
			depth++
		}
	}
	return noMatch
}

func (m *matcher) openCapture(s, p int) int {
	if len(m.captures) == maxCaptures {
		m.Failf("too many captures")
	}
	end := unclosed
	if p < len(m.pattern) && m.pattern[p] == ')' {
		end = positionCapture
		p++
	}
	m.captures = append(m.captures, span{s, end})
	e := m.match(s, p)
	if e == noMatch {
		m.captures = m.captures[:len(m.captures)-1]
	}
	return e
}

func (m *matcher) closeCapture(s, p int) int {
	for i := len(m.captures) - 1; i >= 0; i-- {
		if m.captures[i].end == unclosed {
			m.captures[i].end = s
			e := m.match(s, p)
			if e == noMatch {
				m.captures[i].end = unclosed
			}
			return e
		}
	}
	m.Failf("invalid pattern capture")
	return noMatch
}

// longest matches a class greedily (* or +), followed by the rest of the pattern.
func (m *matcher) longest(s, p, end int, atLeastOne bool) int {
	n := 0
	for m.single(s+n, p, end) {
		n++
		m.Work(1)
	}
	minimum := 0
	if atLeastOne {
		minimum = 1
	}
	for ; n >= minimum; n-- {
		if e := m.match(s+n, end+1); e != noMatch {
			return e
		}
	}
	return noMatch
}

// shortest matches a class lazily (-), followed by the rest of the pattern.
func (m *matcher) shortest(s, p, end int) int {
	for {
		if e := m.match(s, end+1); e != noMatch {
			return e
		}
		if !m.single(s, p, end) {
			return noMatch
		}
		s++
	}
}

// classEnd returns the end of the character class at p, such as x, %a or [a-z].
func (m *matcher) classEnd(p int) int {
	c := m.pattern[p]
	p++
	if c == '%' {
		if p >= len(m.pattern) {
			m.Failf("malformed pattern (ends with '%%')")
		}
		return p + 1
	}
	if c != '[' {
		return p
	}
	if p < len(m.pattern) && m.pattern[p] == '^' {
		p++
	}
	for first := true; ; first = false {
		m.Work(1)
		if p >= len(m.pattern) {
			m.Failf("malformed pattern (missing ']')")
		}
		c = m.pattern[p]
		p++
		if c == '%' {
			p++
		} else if c == ']' && !first {
			return p
		}
	}
}

// single reports whether source[s] is in the class pattern[p:end].
func (m *matcher) single(s, p, end int) bool {
	if s >= len(m.source) {
		return false
	}
	c := m.source[s]
	switch m.pattern[p] {
	case '.':
		return true
	case '%':
		return inClass(c, m.pattern[p+1])
	case '[':
		return m.inSet(c, p, end)
	}
	return c == m.pattern[p]
}

// inSet reports whether c is in the set pattern[p:end], which includes the brackets.
func (m *matcher) inSet(c byte, p, end int) bool {
	set := m.pattern[p+1 : end-1]
	m.Work(len(set) / 2)
	inside := true
	if strings.HasPrefix(set, "^") {
		inside = false
		set = set[1:]
	}
	for i := 0; i < len(set); i++ {
		switch {
		case set[i] == '%' && i+1 < len(set):
			i++
			if inClass(c, set[i]) {
				return inside
			}
		case i+2 < len(set) && set[i+1] == '-':
			if set[i] <= c && c <= set[i+2] {
				return inside
			}
			i += 2
		case set[i] == c:
			return inside
		}
	}
	return !inside
}

// inClass reports whether c is in a class such as %a. An upper-case letter denotes the complement,
// and any other character matches itself.
func inClass(c, class byte) bool {
	lower := class | 0x20
	var in bool
	switch lower {
	case 'a':
		in = isLetter(c)
	case 'c':
		in = c < ' ' || c == 0x7f
	case 'd':
		in = isDigit(c)
	case 'l':
		in = c >= 'a' && c <= 'z'
	case 'p':
		in = c > ' ' && c < 0x7f && !isLetter(c) && !isDigit(c)
	case 's':
		in = isSpace(c)
	case 'u':
		in = c >= 'A' && c <= 'Z'
	case 'w':
		in = isLetter(c) || isDigit(c)
	case 'x':
		in = isHexDigit(c)
	case 'z':
		in = c == 0
	default:
		return c == class
	}
	return in == (class == lower)
}

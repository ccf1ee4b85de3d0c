package lua

import (
	"strconv"
	"strings"
)

// Token kinds other than keywords and punctuation, whose kind is their text.
const (
	tokenName   = "<name>"
	tokenNumber = "<number>"
	tokenString = "<string>"
	tokenEOF    = "<eof>"
)

// tokenBytes estimates the memory of the code that is compiled from one token.
const tokenBytes = 100

type token struct {
	kind string
	// text is the token as it appears in the source, and value the number or string that it denotes.
	text  string
	value Value
	line  int
}

// lexer splits source text into tokens (reference manual, section 2.1).
type lexer struct {
	machine *Machine
	rest    string // the text that has not been scanned
	line    int
}

func isKeyword(name string) bool {
	switch name {
	case "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in",
		"local", "nil", "not", "or", "repeat", "return", "then", "true", "until", "while":
		return true
	}
	return false
}

func isDigit(c byte) bool    { return c >= '0' && c <= '9' }
func isLetter(c byte) bool   { return c|0x20 >= 'a' && c|0x20 <= 'z' }
func isHexDigit(c byte) bool { return isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f' }
func isNameByte(c byte) bool { return isLetter(c) || isDigit(c) || c == '_' }
func isSpace(c byte) bool    { return c == ' ' || c >= '\t' && c <= '\r' }
func isNewline(c byte) bool  { return c == '\n' || c == '\r' }

// fail raises a syntax error.
func (l *lexer) fail(message, near string) {
	l.machine.fail(site{line: l.line}, "%s near '%s'", message, truncate(near))
}

// truncate limits the source text that a syntax error quotes.
func truncate(text string) string { return text[:min(len(text), 200)] }

// peekByte returns the byte at offset i of the remaining text, or 0 beyond its end.
func (l *lexer) peekByte(i int) byte {
	if i < len(l.rest) {
		return l.rest[i]
	}
	return 0
}

func (l *lexer) take(n int) (text string) {
	text = l.rest[:n]
	l.rest = l.rest[n:]
	return text
}

func (l *lexer) takeWhile(matches func(byte) bool) string {
	return l.take(l.machine.countWhile(l.rest, matches))
}

// takeNewline consumes \n, \r, \n\r or \r\n.
func (l *lexer) takeNewline() {
	if first := l.take(1)[0]; isNewline(l.peekByte(0)) && l.rest[0] != first {
		l.take(1)
	}
	l.line++
}

// scan returns the next token.
func (l *lexer) scan() token {
	l.machine.Alloc(tokenBytes)
	l.machine.Work(slowSteps / 4)
	l.skipSpaceAndComments()
	if l.rest == "" {
		return token{kind: tokenEOF, text: tokenEOF, line: l.line}
	}
	start := l.rest
	var t token
	switch c := l.rest[0]; {
	case isDigit(c) || c == '.' && isDigit(l.peekByte(1)):
		t.kind = tokenNumber
		t.value = l.number()
	case isNameByte(c):
		t.kind = l.takeWhile(isNameByte)
		if !isKeyword(t.kind) {
			t.kind = tokenName
		}
	case c == '"' || c == '\'':
		t.kind = tokenString
		t.value = l.quotedString()
	case l.atLongBracket():
		t.kind = tokenString
		t.value = l.longString("string")
	default:
		t.kind = l.punctuation()
	}
	t.text = start[:len(start)-len(l.rest)]
	t.line = l.line
	return t
}

func (l *lexer) skipSpaceAndComments() {
	for l.rest != "" {
		l.machine.Work(1)
		switch c := l.rest[0]; {
		case isNewline(c):
			l.takeNewline()
		case isSpace(c):
			l.take(1)
		case strings.HasPrefix(l.rest, "--"):
			if l.take(2); l.atLongBracket() {
				l.longString("comment")
			} else {
				l.takeWhile(func(c byte) bool { return !isNewline(c) })
			}
		default:
			return
		}
	}
}

func (l *lexer) punctuation() string {
	for _, p := range [...]string{"...", "..", "==", "~=", "<=", ">="} {
		if strings.HasPrefix(l.rest, p) {
			return l.take(len(p))
		}
	}
	if strings.HasPrefix(l.rest, "[=") {
		l.fail("invalid long string delimiter", "[=")
	}
	return l.take(1)
}

func (l *lexer) number() float64 {
	start := l.rest
	l.takeWhile(func(c byte) bool { return isDigit(c) || c == '.' })
	if l.peekByte(0)|0x20 == 'e' && (l.peekByte(1) == '+' || l.peekByte(1) == '-') {
		l.take(2)
	}
	l.takeWhile(isNameByte)
	text := start[:len(start)-len(l.rest)]
	n, ok := l.machine.parseNumber(text)
	if !ok {
		l.fail("malformed number", text)
	}
	return n
}

func (l *lexer) quotedString() string {
	quote := l.take(1)[0]
	out := buffer{machine: l.machine}
	soFar := func() string { return byteString(quote) + truncate(out.String()) }
	for {
		out.write(l.takeWhile(func(c byte) bool { return c != quote && c != '\\' && !isNewline(c) }))
		switch {
		case l.rest == "" || l.rest == `\`:
			l.fail("unfinished string", tokenEOF)
		case isNewline(l.rest[0]):
			l.fail("unfinished string", soFar())
		case l.take(1)[0] == quote:
			return out.String()
		}
		c, ok := l.escape()
		if !ok {
			l.fail("escape sequence too large", soFar())
		}
		out.write(byteString(c))
	}
}

// escape consumes the text after a backslash and returns the byte that it denotes.
func (l *lexer) escape() (c byte, ok bool) {
	digits := 0
	for digits < 3 && isDigit(l.peekByte(digits)) {
		digits++
	}
	if digits > 0 {
		n, err := strconv.ParseUint(l.take(digits), 10, 8)
		return byte(n), err == nil
	}
	if isNewline(l.rest[0]) {
		l.takeNewline()
		return '\n', true
	}
	c = l.take(1)[0]
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		c = "\a\b\f\n\r\t\v"[i]
	}
	return c, true
}

// bracketLevel returns the number of equals signs in the long bracket, such as [==[ or ]==], that
// starts the remaining text. It returns -1 if there is no such bracket.
func (l *lexer) bracketLevel(bracket byte) int {
	if l.peekByte(0) != bracket {
		return -1
	}
	level := l.machine.countWhile(l.rest[1:], func(c byte) bool { return c == '=' })
	if l.peekByte(1+level) != bracket {
		return -1
	}
	return level
}

func (l *lexer) atLongBracket() bool { return l.bracketLevel('[') >= 0 }

// longString consumes text in long brackets. kind is "string" or "comment".
func (l *lexer) longString(kind string) string {
	level := l.bracketLevel('[')
	if l.take(level + 2); isNewline(l.peekByte(0)) {
		l.takeNewline()
	}
	out := buffer{machine: l.machine}
	for {
		out.write(l.takeWhile(func(c byte) bool { return c != ']' && !isNewline(c) }))
		switch {
		case l.rest == "":
			l.fail("unfinished long "+kind, tokenEOF)
		case isNewline(l.rest[0]):
			l.takeNewline()
			out.write("\n")
		case l.bracketLevel(']') == level:
			l.take(level + 2)
			return out.String()
		default:
			out.write(l.take(1))
		}
	}
}

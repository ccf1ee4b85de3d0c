package glob

import (
	"bytes"
	"math"
)

// LiteralPrefix returns the prefix that all matches of pattern share.
func LiteralPrefix(pattern []byte) string {
	if end := bytes.IndexAny(pattern, `*?[\`); end >= 0 {
		pattern = pattern[:end]
	}
	return string(pattern)
}

// element is a part of a pattern. A value from 0 to 255 matches that byte, and firstSet+i matches
// the bytes of Pattern.sets[i].
type element int32

const (
	anyBytes element = -1
	anyByte  element = -2
	firstSet element = 256
)

// Pattern is a compiled pattern. Matching a text of length n takes at most about n*n/2 steps,
// however long the source of the pattern is.
type Pattern struct {
	elements []element
	sets     []byteSet
}

// Compile parses a pattern like stringmatchlen in Redis: * matches any bytes, ? one byte, [a-z] a
// byte in the set and [^a-z] a byte outside it. A backslash escapes the next byte.
//
// The result is valid only for texts of up to maxText bytes, which bounds its size.
func Compile(source []byte, maxText int) *Pattern {
	p := new(Pattern)
	for needed := 0; len(source) > 0 && needed <= maxText; {
		next := element(source[0])
		width := 1
		switch {
		case source[0] == '*':
			next = anyBytes
			width = len(source) - len(bytes.TrimLeft(source, "*"))
		case source[0] == '?':
			next = anyByte
		case source[0] == '[':
			var set byteSet
			set, width = parseSet(source)
			next = firstSet + element(len(p.sets))
			p.sets = append(p.sets, set)
		case source[0] == '\\' && len(source) > 1:
			next = element(source[1])
			width = 2
		}
		if next != anyBytes {
			needed++
		}
		p.elements = append(p.elements, next)
		source = source[width:]
	}
	return p
}

// Match compiles pattern and reports whether text matches it.
func Match(pattern, text []byte) bool { return Compile(pattern, len(text)).Match(text) }

// Match reports whether text matches the pattern.
func (p *Pattern) Match(text []byte) bool {
	budget := int64(math.MaxInt64)
	return p.MatchWithin(text, &budget)
}

// MatchWithin is like Match, and subtracts its steps from budget. If budget becomes negative, it
// stops and returns false.
func (p *Pattern) MatchWithin(text []byte, budget *int64) bool {
	afterStar := -1 // where to resume in the pattern if the last * must match more
	retry := 0      // and where in the text
	at := 0
	for t := 0; t < len(text); {
		*budget--
		switch {
		case *budget < 0:
			return false
		case at < len(p.elements) && p.elements[at] == anyBytes:
			at++
			afterStar = at
			retry = t
		case at < len(p.elements) && p.matchByte(p.elements[at], text[t]):
			at++
			t++
		case afterStar < 0:
			return false
		default:
			retry++
			at = afterStar
			t = retry
		}
	}
	rest := p.elements[at:]
	return len(rest) == 0 || len(rest) == 1 && rest[0] == anyBytes
}

func (p *Pattern) matchByte(e element, c byte) bool {
	if e >= firstSet {
		return p.sets[e-firstSet].has(c)
	}
	return e == anyByte || e == element(c)
}

// byteSet has one bit for each byte.
type byteSet [4]uint64

func (s *byteSet) has(c byte) bool { return s[c/64]>>(c%64)&1 != 0 }

// addRange adds the bytes from low to high inclusive.
func (s *byteSet) addRange(low, high byte) {
	for word := low / 64; word <= high/64; word++ {
		first := max(low, word*64) % 64
		last := min(high, word*64+63) % 64
		s[word] |= uint64(math.MaxUint64) << first & (uint64(math.MaxUint64) >> (63 - last))
	}
}

// parseSet parses the set at the start of source, and returns its length. An unterminated set
// extends to the end of the pattern.
func parseSet(source []byte) (set byteSet, width int) {
	i := 1
	isNegated := i < len(source) && source[i] == '^'
	if isNegated {
		i++
	}
	for i < len(source) && source[i] != ']' {
		switch {
		case source[i] == '\\' && i+1 < len(source):
			set.addRange(source[i+1], source[i+1])
			i += 2
		case i+2 < len(source) && source[i+1] == '-':
			set.addRange(min(source[i], source[i+2]), max(source[i], source[i+2]))
			i += 3
		default:
			set.addRange(source[i], source[i])
			i++
		}
	}
	if isNegated {
		for word := range set {
			set[word] = ^set[word]
		}
	}
	return set, min(i+1, len(source))
}

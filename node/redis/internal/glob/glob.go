package glob

import "bytes"

// LiteralPrefix returns the prefix that all matches of pattern share.
func LiteralPrefix(pattern []byte) string {
	if end := bytes.IndexAny(pattern, `*?[\`); end >= 0 {
		pattern = pattern[:end]
	}
	return string(pattern)
}

// Match reports whether text matches pattern, like stringmatchlen in Redis: * matches any bytes, ?
// one byte, [a-z] a byte in the set and [^a-z] a byte outside it. A backslash escapes the next byte.
// The running time is at most proportional to the product of the two lengths.
func Match(pattern, text []byte) bool {
	afterStar, retry := -1, 0 // where to resume in pattern and text if the last * must match more
	p := 0
	for t := 0; t < len(text); {
		if p < len(pattern) && pattern[p] == '*' {
			p++
			afterStar = p
			retry = t
			continue
		}
		if width, ok := matchByte(pattern[p:], text[t]); ok {
			p += width
			t++
			continue
		}
		if afterStar < 0 {
			return false
		}
		retry++
		p = afterStar
		t = retry
	}
	return len(bytes.TrimLeft(pattern[p:], "*")) == 0
}

// matchByte reports whether c matches the first element of pattern, and returns that element's length.
func matchByte(pattern []byte, c byte) (width int, ok bool) {
	switch {
	case len(pattern) == 0:
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '[':
		return matchSet(pattern, c)
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == c
	}
	return 1, pattern[0] == c
}

// matchSet is matchByte for a pattern that starts with a bracket. An unterminated set extends to the
// end of the pattern.
func matchSet(pattern []byte, c byte) (width int, ok bool) {
	i := 1
	isNegated := i < len(pattern) && pattern[i] == '^'
	if isNegated {
		i++
	}
	for i < len(pattern) && pattern[i] != ']' {
		switch {
		case pattern[i] == '\\' && i+1 < len(pattern):
			ok = ok || pattern[i+1] == c
			i += 2
		case i+2 < len(pattern) && pattern[i+1] == '-':
			low := min(pattern[i], pattern[i+2])
			high := max(pattern[i], pattern[i+2])
			ok = ok || low <= c && c <= high
			i += 3
		default:
			ok = ok || pattern[i] == c
			i++
		}
	}
	return min(i+1, len(pattern)), ok != isNegated
}

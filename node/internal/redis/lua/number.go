package lua

import (
	"math"
	"strconv"
	"strings"
)

// toNumber converts a number or a numeric string to a number.
func (m *Machine) toNumber(v Value) (float64, bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case string:
		return m.parseNumber(v)
	}
	return 0, false
}

// parseNumber accepts a number with optional white space around it.
func (m *Machine) parseNumber(text string) (float64, bool) {
	text = text[m.countWhile(text, isSpace):]
	n, length := m.scanNumber(text)
	return n, length > 0 && m.isBlank(text[length:])
}

// isBlank reports whether the rest of a numeric string is white space. Like C, it ignores everything
// after a zero byte.
func (m *Machine) isBlank(text string) bool {
	text = text[m.countWhile(text, isSpace):]
	return text == "" || text[0] == 0
}

// scanNumber parses the longest prefix of text that C's strtod accepts: a decimal or hexadecimal
// number, infinity or NaN. The length is 0 if there is no such prefix.
func (m *Machine) scanNumber(text string) (n float64, length int) {
	sign := signLength(text)
	for _, word := range [...]string{"infinity", "inf", "nan"} {
		if hasPrefixFold(text[sign:], word) {
			n, _ = strconv.ParseFloat(word, 64)
			if text[0] == '-' {
				n = -n
			}
			return n, sign + len(word)
		}
	}
	suffix := ""
	if hasPrefixFold(text[sign:], "0x") {
		if length = m.mantissaLength(text[sign+2:], isHexDigit); length > 0 {
			length += sign + 2
			exponent := m.exponentLength(text[length:], "p")
			if length += exponent; exponent == 0 {
				suffix = "p0" // Go requires an exponent.
			}
		}
	}
	if length == 0 {
		if length = m.mantissaLength(text[sign:], isDigit); length == 0 {
			return 0, 0
		}
		length += sign + m.exponentLength(text[sign+length:], "e")
	}
	if length > 100 {
		m.Alloc(2 * length) // The suffix and a range error each copy the text.
	}
	m.Work(slowSteps + length)
	n, _ = strconv.ParseFloat(text[:length]+suffix, 64) // Out of range, the result is infinite, as in C.
	return n, length
}

func signLength(text string) int {
	if text != "" && (text[0] == '+' || text[0] == '-') {
		return 1
	}
	return 0
}

func hasPrefixFold(text, prefix string) bool {
	return len(text) >= len(prefix) && strings.EqualFold(text[:len(prefix)], prefix)
}

// mantissaLength returns the length of the digits, with an optional point, that start text.
func (m *Machine) mantissaLength(text string, isDigit func(byte) bool) int {
	whole := m.countWhile(text, isDigit)
	if !strings.HasPrefix(text[whole:], ".") {
		return whole
	}
	if digits := whole + m.countWhile(text[whole+1:], isDigit); digits > 0 {
		return digits + 1
	}
	return 0
}

// exponentLength returns the length of the exponent, such as "e-5", that starts text.
func (m *Machine) exponentLength(text, letter string) int {
	if !hasPrefixFold(text, letter) {
		return 0
	}
	start := 1 + signLength(text[1:])
	if digits := m.countWhile(text[start:], isDigit); digits > 0 {
		return start + digits
	}
	return 0
}

// parseInBase accepts an integer as C's strtoul does: a negative number wraps around, and a number
// that is too large saturates.
func (m *Machine) parseInBase(text string, base int) (float64, bool) {
	text = text[m.countWhile(text, isSpace):]
	isNegative := strings.HasPrefix(text, "-")
	text = text[signLength(text):]
	if base == 16 && hasPrefixFold(text, "0x") {
		text = text[2:]
	}
	length := m.countWhile(text, func(c byte) bool {
		return isDigit(c) && int(c-'0') < base || isLetter(c) && int(c|0x20-'a')+10 < base
	})
	m.Alloc(length) // A range error copies the text.
	m.Work(length)
	n, err := strconv.ParseUint(text[:length], base, 64)
	if isNegative && err == nil {
		n = -n
	}
	return float64(n), length > 0 && m.isBlank(text[length:])
}

// Integer truncates n. Like C on amd64, it returns the smallest integer for NaN and for numbers out
// of range.
func Integer(n float64) int64 {
	if n > -math.MaxInt64 && n < math.MaxInt64 {
		return int64(n)
	}
	return math.MinInt64
}

// formatNumber formats n with 14 significant digits, as tostring does.
func formatNumber(n float64) string {
	i := int64(n)
	switch {
	case math.IsInf(n, 1):
		return "inf"
	case math.IsInf(n, -1):
		return "-inf"
	case math.IsNaN(n):
		return "nan"
	case float64(i) == n && i > -1e14 && i < 1e14 && (i != 0 || !math.Signbit(n)):
		return strconv.FormatInt(i, 10)
	}
	return strconv.FormatFloat(n, 'g', 14, 64)
}

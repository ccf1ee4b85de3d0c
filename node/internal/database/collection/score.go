package collection

import (
	"bytes"
	"math"
	"strconv"
)

// ParseScore parses a score as Redis does. It accepts decimal numbers, "inf" and "infinity", and
// rejects NaN and numbers that overflow or underflow a float64.
func ParseScore(text []byte) (float64, bool) {
	score, err := strconv.ParseFloat(string(text), 64)
	if err != nil || math.IsNaN(score) || bytes.IndexByte(text, '_') >= 0 {
		return 0, false
	}
	if score == 0 {
		mantissa := text
		if i := bytes.IndexAny(text, "eEpP"); i >= 0 {
			mantissa = text[:i]
		}
		return score, !bytes.ContainsAny(mantissa, "123456789")
	}
	return score, true
}

// AppendScore formats a number as Redis does. Integers are written in full. Other numbers get the
// fewest digits that identify them, in scientific notation only if plain notation would need many
// zeros. The last digits of a few numbers differ from those of Redis, but parse to the same number.
func AppendScore(out []byte, n float64) []byte {
	switch {
	case math.IsNaN(n):
		return append(out, "nan"...)
	case math.IsInf(n, 1):
		return append(out, "inf"...)
	case math.IsInf(n, -1):
		return append(out, "-inf"...)
	case n != 0 && math.Abs(n) <= 1<<62 && n == math.Trunc(n):
		return strconv.AppendInt(out, int64(n), 10)
	}
	var buffer [32]byte
	scientific := strconv.AppendFloat(buffer[:0], n, 'e', -1, 64)
	mantissa, exponent, _ := bytes.Cut(scientific, []byte("e"))
	_, decimals, _ := bytes.Cut(mantissa, []byte("."))
	// The decimal exponents of the first and the last digit.
	first, _ := strconv.Atoi(string(exponent))
	last := first - len(decimals)
	if last >= 0 && last <= 7 || last < 0 && (last > -7 || max(first, -first) < 4) {
		return strconv.AppendFloat(out, n, 'f', -1, 64)
	}
	out = append(out, mantissa...)
	out = append(out, 'e', exponent[0])
	return strconv.AppendInt(out, int64(max(first, -first)), 10)
}

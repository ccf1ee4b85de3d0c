package collection

import (
	"bytes"
	"math"
	"math/big"
	"strconv"
	"sync"
)

// ParseScore parses a score as Redis does. It accepts decimal numbers, "inf" and "infinity", and
// rejects NaN and numbers that overflow or underflow a float64.
func ParseScore(text []byte) (float64, bool) {
	if score, isTiny := parseTiny(text); isTiny {
		return score, score != 0
	}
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

const (
	// The subnormal numbers are the multiples of 2^-subnormalShift. Their decimal exponents are
	// between -maxTinyExponent and -minTinyExponent.
	subnormalShift  = 1074
	minTinyExponent = 308
	maxTinyExponent = 324
	// maxDecimals is the most digits that AppendScore writes after the point.
	maxDecimals = 16
)

// tinyDivisors returns the powers of ten from 10^minTinyExponent upwards.
var tinyDivisors = sync.OnceValue(func() (powers []*big.Int) {
	for n := int64(minTinyExponent); n <= maxTinyExponent+maxDecimals; n++ {
		powers = append(powers, new(big.Int).Exp(big.NewInt(10), big.NewInt(n), nil))
	}
	return powers
})

// parseTiny parses a subnormal number in the form that AppendScore writes, such as -4.94e-321. It
// returns false for any other text. strconv.ParseFloat has no fast path for these numbers and needs
// tens of microseconds for each, and every command on a sorted set parses all of its scores.
func parseTiny(text []byte) (score float64, ok bool) {
	end := len(text) - len("e-308")
	if end < 1 || string(text[end:end+3]) != "e-3" {
		return 0, false
	}
	mantissa, isNegative := bytes.CutPrefix(text[:end], []byte("-"))
	whole, decimals, _ := bytes.Cut(mantissa, []byte("."))
	exponent, err := strconv.Atoi(string(text[end+2:]))
	if err != nil || exponent < minTinyExponent || exponent > maxTinyExponent {
		return 0, false
	}
	digits, err := strconv.ParseUint(string(whole)+string(decimals), 10, 64)
	if err != nil || len(whole) != 1 || len(decimals) > maxDecimals {
		return 0, false
	}
	// The bits of a subnormal number are its value times 2^subnormalShift. Computing one more bit
	// gives the rounding. A tie would need digits to be a multiple of 5^308.
	n := new(big.Int).SetUint64(digits)
	n.Lsh(n, subnormalShift+1)
	n.Quo(n, tinyDivisors()[exponent+len(decimals)-minTinyExponent])
	if n.BitLen() > 53 {
		return 0, false // a normal number
	}
	score = math.Float64frombits((n.Uint64() + 1) / 2)
	if isNegative {
		score = -score
	}
	return score, digits != 0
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

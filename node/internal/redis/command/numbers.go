package command

import (
	"bytes"
	"math/big"
	"strconv"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

var (
	errSyntax     = resp.Errorf("ERR syntax error")
	errNotInteger = resp.Errorf("ERR value is not an integer or out of range")
	errNotFloat   = resp.Errorf("ERR value is not a valid float")
)

// parseInteger parses a signed 64-bit integer in the canonical form that Redis requires: no spaces,
// plus sign or leading zeros.
func parseInteger(text []byte) (int64, bool) {
	const longest = len("-9223372036854775808")
	if len(text) == 0 || len(text) > longest {
		return 0, false
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	var buffer [longest]byte
	return n, err == nil && bytes.Equal(strconv.AppendInt(buffer[:0], n, 10), text)
}

const (
	// mantissa is the precision of INCRBYFLOAT in bits. Redis uses the amd64 long double, in which
	// 0.1 + 0.2 prints as 0.3. With 53 bits it would not.
	mantissa = 64
	// maxExponent is the largest binary exponent of a long double.
	maxExponent = 16384
	// fraction is the number of decimals that Redis prints before it trims trailing zeros.
	fraction = 17
)

// parseFloat parses a decimal number or infinity, like strtold in C.
func parseFloat(text []byte) (*big.Float, bool) {
	if len(text) == 0 || len(text) > 255 {
		return nil, false
	}
	digits := bytes.TrimLeft(text, "+-")
	if len(text)-len(digits) > 1 || len(digits) == 0 {
		return nil, false
	}
	switch string(bytes.ToLower(digits)) {
	case "inf", "infinity":
		return new(big.Float).SetInf(text[0] == '-'), true
	}
	// big.Float also accepts forms such as "0b1", "1_000" and "1p3", so restrict the characters.
	if len(bytes.Trim(digits, "0123456789.eE+-")) > 0 {
		return nil, false
	}
	if _, exponent, found := bytes.Cut(bytes.ToLower(digits), []byte("e")); found {
		if n, err := strconv.Atoi(string(exponent)); err != nil || n > 6000 || n < -6000 {
			return nil, false // big.Float is slow for huge exponents
		}
	}
	f, _, err := big.ParseFloat(string(text), 10, mantissa, big.ToNearestEven)
	if err != nil || f.MantExp(nil) > maxExponent {
		return nil, false
	}
	return f, true
}

// formatFloat formats f like Redis, with up to 17 decimals and no exponent.
func formatFloat(f *big.Float) []byte {
	text := f.Append(nil, 'f', fraction)
	text = bytes.TrimRight(text, "0")
	text = bytes.TrimSuffix(text, []byte("."))
	if string(text) == "-0" {
		return []byte("0")
	}
	return text
}

package script

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// formatArgument formats a number that a script passes to a command. Integers are written in full.
func formatArgument(n float64) []byte {
	const limit = 1 << 62
	if n >= -limit && n <= limit && n == float64(int64(n)) {
		return strconv.AppendInt(nil, int64(n), 10)
	}
	return formatDouble(n)
}

// formatDouble formats n as Redis does: with the fewest digits that identify it, and in scientific
// notation only if plain notation would need many zeros.
func formatDouble(n float64) []byte {
	scientific := strconv.FormatFloat(n, 'e', -1, 64)
	mantissa, exponent, found := strings.Cut(scientific, "e")
	if !found {
		return []byte(strings.ToLower(strings.TrimPrefix(scientific, "+"))) // inf or nan
	}
	// The decimal exponents of the first and the last digit.
	first, _ := strconv.Atoi(exponent)
	last := first + 1 - len(strings.Trim(strings.Replace(mantissa, ".", "", 1), "-"))
	if last >= 0 && last <= 7 || last < 0 && (last > -7 || math.Abs(float64(first)) < 4) {
		return strconv.AppendFloat(nil, n, 'f', -1, 64)
	}
	return fmt.Appendf(nil, "%se%+d", mantissa, first)
}
